//! `/admin/v2/namespaces`.

use axum::http::Method;

use crate::api::Permission::{
    AdminOfTopicsInBody, ConsumeNamespace, NamespaceAdmin, Superuser, TenantAdmin, UseNamespace,
};
use crate::api::Shape::{Bool, Enum, Int32, Int64, List, Map, Text};
use crate::api::models::{
    ACTIONS, BUNDLES, FORCE, GRANTS, HASH_POSITIONS, INCLUDE_SYSTEM, NAMES, NAMESPACE_POLICIES, PROPERTIES, TOPIC_GRANT,
};
use crate::api::{Routes, delete, get, post, put, route};
use crate::policy::rules::BOOKIE_AFFINITY;
use crate::unsupported::{MIGRATION, RESOURCE_GROUPS, TIERED_STORAGE, unsupported};

mod affinity;
mod backlog;
mod bundles;
mod catalog;
mod life;
mod permissions;
mod policies;
mod properties;
mod replication;
mod split;
mod topic_grants;

pub(crate) use life::delete_all;

pub(crate) fn routes() -> Routes {
    let grants = [
        post("/grantPermissionsOnTopics", "Grant permissions on topics", topic_grants::grant),
        post("/revokePermissionsOnTopics", "Revoke permissions on topics", topic_grants::revoke),
    ];
    let group = get("/{cluster}/antiAffinity/{group}", "List a group's namespaces", affinity::members);
    let namespace = lifecycle_routes().merge(policies::routes()).merge(attribute_routes()).merge(backlog_routes());
    Routes::new()
        .allow(TenantAdmin, [get("/{tenant}", "List a tenant's namespaces", life::list).returns(NAMES)])
        .allow(AdminOfTopicsInBody, grants.map(|route| route.body(List(&TOPIC_GRANT))))
        .allow(Superuser, [group.query(&[("tenant", Text)]).returns(NAMES)])
        .nest("/{tenant}/{namespace}", namespace)
        .nest("/{tenant}/{namespace}/permissions", permission_routes())
        .nest("/{tenant}/{namespace}/{bundle}", bundle_routes().merge(backlog_routes()))
}

fn lifecycle_routes() -> Routes {
    let listings = [
        get("/topics", "List the topics", life::topics)
            .query(&[("mode", Enum(&["PERSISTENT", "NON_PERSISTENT", "ALL"])), INCLUDE_SYSTEM])
            .query(&[("search", Text), ("offset", Int32), ("limit", Int32)])
            .returns(NAMES),
        get("/destinations", "", life::topics).undocumented(),
        get("/bundles", "Get the bundle boundaries", bundles::list).returns(BUNDLES),
    ];
    let administration = [
        get("", "Get all policies", life::read).returns(NAMESPACE_POLICIES),
        put("", "Create a namespace", life::create).query(&[("bundles", Int32)]).body(NAMESPACE_POLICIES),
        post("", "", life::create).body(NAMESPACE_POLICIES).undocumented(),
        delete("", "Delete a namespace", life::delete).query(&[FORCE]),
        unsupported(Method::POST, "/migration", MIGRATION),
        unsupported(Method::POST, "/resourcegroup/{group}", RESOURCE_GROUPS),
        unsupported(Method::GET, "/scanOffloadedLedgers", TIERED_STORAGE),
    ];
    Routes::new()
        .allow(UseNamespace, listings)
        .allow(NamespaceAdmin, administration)
        .allow(Superuser, [put("/unload", "Unload all bundles", bundles::unload_all)])
}

fn attribute_routes() -> Routes {
    let attributes = [
        get("/antiAffinity", "Get the anti-affinity group", affinity::read).may_return(Text),
        post("/antiAffinity", "Set the anti-affinity group", affinity::set).body(Text),
        delete("/antiAffinity", "Leave the anti-affinity group", affinity::unset),
        get("/replication", "List the namespace's clusters", replication::read).returns(NAMES),
        post("/replication", "Set the namespace's clusters", replication::set).body(NAMES),
        get("/properties", "Get the properties", properties::all).returns(PROPERTIES),
        put("/properties", "Add properties", properties::add).body(PROPERTIES),
        delete("/properties", "Remove all properties", properties::clear),
        get("/property/{key}", "Get a property", properties::one).returns_text(),
        put("/property/{key}/{value}", "Set a property", properties::set),
        delete("/property/{key}", "Remove a property", properties::remove).returns_text(),
    ];
    let bookies = [
        get("", "Get the bookie affinity groups", affinity::bookies).may_return(BOOKIE_AFFINITY.shape),
        post("", "Set the bookie affinity groups", affinity::set_bookies).body(BOOKIE_AFFINITY.shape),
        delete("", "Remove the bookie affinity groups", affinity::unset_bookies),
    ];
    Routes::new()
        .allow(NamespaceAdmin, attributes)
        .nest("/persistence/bookieAffinity", Routes::new().allow(Superuser, bookies))
}

fn permission_routes() -> Routes {
    let routes = [
        get("", "Get the permissions", permissions::read).returns(GRANTS),
        post("/{role}", "Grant permissions to a role", permissions::grant).body(ACTIONS),
        delete("/{role}", "Revoke a role's permissions", permissions::revoke),
        get("/subscription", "Get each subscription's roles", permissions::read_subscriptions).returns(Map(&NAMES)),
        post("/subscription/{subscription}", "Set a subscription's roles", permissions::grant_subscription).body(NAMES),
        delete("/subscription/{subscription}", "", permissions::revoke_of_subscription).undocumented(),
        delete("/{subscription}/{role}", "Remove a role from a subscription", permissions::revoke_subscription),
    ];
    Routes::new().allow(NamespaceAdmin, routes)
}

fn bundle_routes() -> Routes {
    let administration = [
        delete("", "Delete a bundle's topics", bundles::delete).query(&[FORCE]),
        get("/topicHashPositions", "Get the hashes of a bundle's topics", bundles::hash_positions)
            .query(&[("topics", NAMES)])
            .returns(HASH_POSITIONS),
    ];
    let placement = [
        put("/unload", "Unload or move a bundle", bundles::unload).query(&[("destinationBroker", Text)]),
        delete("/unload", "Cancel a bundle's move", bundles::stay),
        put("/split", "Split a bundle", split::split)
            .query(&[("splitAlgorithmName", Text), ("unload", Bool)])
            .body(List(&Int64)),
    ];
    let unknown = |method| route(method, "", "", policies::unknown).undocumented();
    Routes::new()
        .allow(NamespaceAdmin, administration)
        .allow(NamespaceAdmin, [Method::GET, Method::PUT, Method::POST].map(unknown))
        .allow(Superuser, placement)
}

fn backlog_routes() -> Routes {
    let routes = [
        post("/clearBacklog", "Clear all backlogs", backlog::clear),
        post("/clearBacklog/{subscription}", "Clear a subscription's backlog in all topics", backlog::clear),
        post("/unsubscribe/{subscription}", "Delete a subscription from all topics", backlog::unsubscribe),
    ];
    Routes::new().allow(ConsumeNamespace, routes)
}
