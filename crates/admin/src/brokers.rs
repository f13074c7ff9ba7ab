//! `/admin/v2/brokers`.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use plerion_broker::{Handle, Move};
use serde_json::{Value, json};

use crate::api::Shape::{Bool, Int32, Text};
use crate::api::models::{BROKER, DOCUMENT, DOCUMENTS, NAMES, PROPERTIES};
use crate::api::{Permission, Routes, delete, get, post, put};
use crate::app::{App, DONE, Done};
use crate::permitted::{Cluster, Permitted};
use crate::query::Parameters;
use crate::refusal::Refusal;
use crate::unsupported::Accepted;

mod configuration;
mod health;

pub use configuration::{RestoreError, follow as follow_configuration, restore as restore_configuration};

const UNLOAD_RATE: &str = "maxConcurrentUnloadPerSec";

pub(crate) fn routes() -> Routes {
    let probes = [
        get("/health", "Write and read a test message", health::check).query(&[("brokerId", Text)]).returns_text(),
        get("/ready", "Check whether the broker accepts clients", ready).returns_text(),
    ];
    let operations = [
        get("", "List the live brokers", list).returns(NAMES),
        get("/{cluster}", "List a cluster's live brokers", list).returns(NAMES),
        get("/leaderBroker", "Get the leader", leader).returns(BROKER),
        get("/internal-configuration", "Get the URLs of the stores", internal_configuration).returns(DOCUMENT),
        get("/backlog-quota-check", "Enforce backlog quotas now", backlog_quota_check),
        get("/configuration", "List the dynamic settings", configuration::dynamic_names).returns(NAMES),
        get("/configuration/values", "Get the overrides", configuration::dynamic_values).returns(PROPERTIES),
        get("/configuration/runtime", "Get the settings in effect", configuration::runtime).returns(PROPERTIES),
        post("/configuration/{name}/{value}", "Override a dynamic setting", configuration::set),
        delete("/configuration/{name}", "Remove an override", configuration::reset),
        post("/shutdown", "Shut the broker down gracefully; the parameters have no effect", shut_down)
            .query(&[(UNLOAD_RATE, Int32), ("forcedTerminateTopic", Bool)]),
        get("/moves", "List the bundle moves in flight", moves).returns(DOCUMENTS),
        get("/cordoned", "List the cordoned brokers", cordoned).returns(NAMES),
        get("/{cluster}/{broker}/ownedNamespaces", "List a broker's bundles", owned).returns(DOCUMENT),
        put("/{cluster}/{broker}/cordon", "Stop assigning bundles to a broker", cordon),
        delete("/{cluster}/{broker}/cordon", "Resume assigning bundles to a broker", uncordon),
    ];
    Routes::new()
        .allow(Permission::Public, probes)
        .allow(Permission::Authenticated, [get("/version", "Get the version", version).returns_text()])
        .allow(Permission::Superuser, operations)
}

/// The brokers that are registered. A cluster that is not this broker's has none that it knows of.
async fn list(at: Permitted<Cluster>) -> Result<Json<Vec<String>>, Refusal> {
    let cluster = at.params.get("cluster");
    if !cluster.is_empty() && *cluster != at.broker.settings().current().cluster.name {
        return Err(Refusal::not_found(format!("Cluster {cluster} does not exist.")));
    }
    Ok(Json(at.broker.cluster_admin().brokers()))
}

async fn leader(at: Permitted<Cluster>) -> Result<Json<Value>, Refusal> {
    let (id, url) = at.broker.cluster_admin().leader().await?;
    Ok(Json(json!({ "serviceUrl": url, "brokerId": id })))
}

/// Whether new clients should come. Nobody needs a permission to ask.
async fn ready(State(app): State<Arc<App>>) -> Result<&'static str, Refusal> {
    app.readiness().map(|()| "ok").map_err(|reason| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, reason))
}

/// The version of Pulsar whose behaviour this is, which tools look at, and of the broker.
async fn version(_at: Permitted<Cluster>) -> &'static str {
    plerion_broker::VERSION
}

async fn internal_configuration(at: Permitted<Cluster>) -> Json<Value> {
    let settings = at.broker.settings().current();
    let store = settings.value("metadataStoreUrl").filter(|url| !url.is_empty()).unwrap_or("embedded");
    let store = plerion_config::redact("metadataStoreUrl", store);
    Json(json!({
        "zookeeperServers": store, "configurationStoreServers": store, "metadataStoreUrl": store,
        "configurationMetadataStoreUrl": store, "ledgersRootPath": "", "stateStorageServiceUrl": null,
    }))
}

async fn backlog_quota_check(at: Permitted<Cluster>) -> Done {
    at.broker.topic_admin().check_backlog_quotas().await?;
    DONE
}

/// Makes sure that the path names this broker.
fn require_self(at: &Permitted<Cluster>) -> Result<(), Refusal> {
    require_broker(&at.broker, at.params.get("broker"))
}

/// Checks that this is the broker `named`. The rejection redirects to that broker if it is live.
fn require_broker(broker: &Handle, named: &str) -> Result<(), Refusal> {
    if named == broker.broker_id() {
        return Ok(());
    }
    let is_there = broker.cluster_admin().brokers().iter().any(|broker| broker == named);
    Err(Refusal { owner: is_there.then(|| named.into()), ..Refusal::not_found(format!("Broker {named} not found")) })
}

/// Ends the broker in order: what it serves is handed over first.
///
/// Both values of `forcedTerminateTopic` must be accepted: Pulsar's default is true, and `pulsar-admin` sends false.
async fn shut_down(at: Permitted<Cluster>, query: Parameters, State(app): State<Arc<App>>) -> Accepted {
    let is_paced = query.get(UNLOAD_RATE).is_some_and(|rate| !rate.parse().is_ok_and(|rate: i32| rate <= 0));
    tracing::info!(broker = at.broker.broker_id(), "shutdown requested via admin API");
    app.options.stop.notify_one();
    Accepted::without(&at.broker.broker_id(), is_paced.then_some(UNLOAD_RATE))
}

/// The bundles on their way from one broker to another, in the whole cluster.
async fn moves(at: Permitted<Cluster>) -> Result<Json<Vec<Move>>, Refusal> {
    Ok(Json(at.broker.cluster_admin().moves().await?))
}

async fn cordoned(at: Permitted<Cluster>) -> Result<Json<Vec<String>>, Refusal> {
    Ok(Json(at.broker.cluster_admin().cordoned().await?))
}

/// The broker takes no more bundles. What it serves stays.
async fn cordon(at: Permitted<Cluster>) -> Done {
    require_self(&at)?;
    at.broker.cluster_admin().cordon(true)?;
    DONE
}

async fn uncordon(at: Permitted<Cluster>) -> Done {
    require_self(&at)?;
    at.broker.cluster_admin().cordon(false)?;
    DONE
}

/// The bundles that the broker serves; those with open topics, if it is the only one and serves all.
async fn owned(at: Permitted<Cluster>) -> Result<Json<BTreeMap<String, Value>>, Refusal> {
    require_self(&at)?;
    let status = || json!({ "broker_assignment": "shared", "is_controlled": false, "is_active": true });
    if let Some(served) = at.broker.cluster_admin().owned_bundles() {
        return Ok(Json(served.into_iter().map(|bundle| (bundle, status())).collect()));
    }
    let mut bundles = BTreeMap::new();
    for (name, _) in at.broker.all_topic_stats().await? {
        let bundle = at.broker.cluster_admin().bundle(&name.parse()?).await?;
        bundles.entry(bundle.to_string()).or_insert_with(status);
    }
    Ok(Json(bundles))
}
