//! The routes of topics and their subscriptions.

use axum::http::Method;
use plerion_resources::names::Domain;

use super::{
    backlog, compaction, cursors, life, messages, partitions, permissions, policies, properties, stats, storage,
    subscriptions,
};
use crate::api::Permission::{Consume, TopicAdmin, UseNamespace, UseTopic};
use crate::api::Shape::{Bool, Enum, Int64, Map, Text};
use crate::api::models::{
    ACTIONS, BACKLOG_ANALYSIS, COMPACTION, DOCUMENT, FORCE, GRANTS, INCLUDE_SYSTEM, MESSAGE_ID, NAMES,
    PARTITIONED_TOPIC, PARTITIONS, POSITION, PROPERTIES,
};
use crate::api::{Field, Routes, delete, get, post, put};
use crate::permitted::{Namespace, Permitted};
use crate::query::Parameters;
use crate::unsupported::{GEO_REPLICATION, TIERED_STORAGE, unsupported};

const STATS_OPTIONS: &[Field] = &[
    ("excludePublishers", Bool),
    ("excludeConsumers", Bool),
    ("getEarliestTimeInBacklog", Bool),
    ("subscriptionBacklogSize", Bool),
];

pub(crate) fn routes(domain: Domain) -> Routes {
    let topic = [lifecycle_routes(), inspection_routes(), message_routes(), policies::routes(), unsupported_routes()];
    Routes::new()
        .nest("/{tenant}/{namespace}", listing_routes(domain))
        .nest("/{tenant}/{namespace}/{topic}", topic.into_iter().fold(Routes::new(), Routes::merge))
        .nest("/{tenant}/{namespace}/{topic}/subscription/{subscription}", subscription_routes())
}

fn listing_routes(domain: Domain) -> Routes {
    let all = move |at: Permitted<Namespace>, query: Parameters| async move {
        life::list(&at, domain, query.get("bundle").filter(|range| !range.is_empty()), &query).await
    };
    let partitioned = move |at: Permitted<Namespace>, query: Parameters| partitions::list(at, domain, query);
    let of_bundle = move |at: Permitted<Namespace>, query: Parameters| async move {
        life::list(&at, domain, Some(at.params.get("topic")), &query).await
    };
    let mut routes = vec![
        get("", "List topics and partitions", all).query(&[("bundle", Text), INCLUDE_SYSTEM]),
        get("/partitioned", "List partitioned topics", partitioned).query(&[INCLUDE_SYSTEM]),
    ];
    if domain == Domain::NonPersistent {
        routes.push(get("/{topic}", "List the topics of the bundle whose range is given as `topic`", of_bundle));
    }
    Routes::new().allow(UseNamespace, routes.into_iter().map(|route| route.returns(NAMES)))
}

fn lifecycle_routes() -> Routes {
    let routes = [
        put("", "Create a non-partitioned topic", life::create).body(PROPERTIES),
        delete("", "Delete a non-partitioned topic", life::delete).query(&[FORCE]),
        put("/partitions", "Create a partitioned topic", partitions::create).body(PARTITIONS),
        post("/partitions", "Add partitions", partitions::grow).body(PARTITIONS),
        delete("/partitions", "Delete a partitioned topic", partitions::delete).query(&[FORCE]),
        post("/createMissedPartitions", "Create the partitions that do not exist", partitions::create_missing),
        put("/unload", "Unload a topic", life::unload),
        post("/terminate", "Terminate a non-partitioned topic", life::terminate).returns(MESSAGE_ID),
        post("/terminate/partitions", "Terminate all partitions", life::terminate_partitions).returns(Map(&MESSAGE_ID)),
        post("/trim", "Apply the retention policy now", storage::trim),
        delete("/truncate", "Clear all backlogs and delete the sealed ledgers", storage::truncate),
        get("/compaction", "Get the status of compaction", compaction::read).returns(COMPACTION),
        put("/compaction", "Start compaction", compaction::start),
        get("/permissions", "Get the permissions", permissions::read).returns(GRANTS),
        post("/permissions/{role}", "Grant permissions to a role", permissions::grant).body(ACTIONS),
        delete("/permissions/{role}", "Revoke a role's permissions", permissions::revoke),
        put("/properties", "Add properties", properties::add).body(PROPERTIES),
        delete("/properties", "Remove a property", properties::remove).query(&[("key", Text)]),
    ];
    Routes::new().allow(TopicAdmin, routes)
}

fn inspection_routes() -> Routes {
    let routes = [
        get("/partitions", "Get the number of partitions", partitions::read)
            .query(&[("checkAllowAutoCreation", Bool)])
            .returns(PARTITIONED_TOPIC),
        get("/properties", "Get the properties", properties::read).returns(PROPERTIES),
        get("/stats", "Get the stats", stats::read).query(STATS_OPTIONS).returns(DOCUMENT),
        get("/partitioned-stats", "Get the aggregated stats of all partitions", stats::partitioned)
            .query(STATS_OPTIONS)
            .query(&[("perPartition", Bool)])
            .returns(DOCUMENT),
        get("/internalStats", "Get the storage stats", stats::internal).returns(DOCUMENT),
        get("/partitioned-internalStats", "Get each partition's storage stats", stats::partitioned_internal)
            .returns(DOCUMENT),
        get("/internal-info", "Get the ledgers and cursors", storage::info).returns(DOCUMENT),
    ];
    Routes::new().allow(UseTopic, routes)
}

fn message_routes() -> Routes {
    let routes = [
        get("/lastMessageId", "Get the ID of the last message", messages::last).returns(MESSAGE_ID),
        get("/messageid/{time}", "Find the first message at or after a time", messages::by_time).returns(MESSAGE_ID),
        get("/ledger/{ledger}/entry/{entry}", "Read an entry by ID", messages::entry).returns_bytes(),
        get("/examinemessage", "Read an entry by its distance from one end", messages::examine)
            .query(&[("initialPosition", Enum(&["earliest", "latest"])), ("messagePosition", Int64)])
            .returns_bytes(),
        put("/backlogSize", "Estimate the bytes after a message", backlog::size).body(POSITION).returns(Int64),
        get("/subscriptions", "List the subscriptions", subscriptions::list).returns(NAMES),
        post("/all_subscription/expireMessages/{seconds}", "Expire all backlogs by age", cursors::expire_all),
    ];
    Routes::new().allow(Consume, routes)
}

fn subscription_routes() -> Routes {
    let routes = [
        put("", "Create a subscription", subscriptions::create).body(POSITION),
        delete("", "Delete a subscription", subscriptions::delete).query(&[FORCE]),
        get("/properties", "Get a subscription's properties", subscriptions::properties).returns(PROPERTIES),
        put("/properties", "Replace a subscription's properties", subscriptions::set_properties).body(PROPERTIES),
        post("/analyzeBacklog", "Count the backlog's messages", backlog::analyze)
            .body(POSITION)
            .returns(BACKLOG_ANALYSIS),
        get("/position/{nth}", "Peek at an entry of the backlog", messages::peek).returns_bytes(),
        post("/resetcursor", "Seek to a message", cursors::reset).body(POSITION),
        post("/resetcursor/{time}", "Seek to a time", cursors::reset_to_time),
        post("/skip/{count}", "Skip entries", cursors::skip),
        post("/skip_all", "Clear the backlog", cursors::skip_all),
        post("/expireMessages", "Expire the backlog up to a message", backlog::expire).body(POSITION),
        post("/expireMessages/{seconds}", "Expire the backlog by age", cursors::expire),
        unsupported(Method::GET, "/replicatedSubscriptionStatus", GEO_REPLICATION),
        unsupported(Method::POST, "/replicatedSubscriptionStatus", GEO_REPLICATION),
    ];
    Routes::new().allow(Consume, routes)
}

fn unsupported_routes() -> Routes {
    let offload = [Method::GET, Method::PUT].map(|method| unsupported(method, "/offload", TIERED_STORAGE));
    let shadows = [Method::GET, Method::PUT, Method::DELETE]
        .map(|method| unsupported(method, "/shadowTopics", "Topic shadowing"));
    Routes::new()
        .allow(TopicAdmin, offload.into_iter().chain(shadows))
        .allow(Consume, [unsupported(Method::GET, "/backlog", "Offline backlog estimation")])
}
