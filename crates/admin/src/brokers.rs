//! `/admin/v2/brokers`.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use plerion_broker::Move;
use serde_json::{Value, json};

use crate::app::{App, DONE, Done};
use crate::permitted::{Cluster, Permitted};
use crate::refusal::Refusal;

mod configuration;
mod health;

pub use configuration::{RestoreError, follow as follow_configuration, restore as restore_configuration};

pub(crate) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route("/", get(list))
        .route("/{cluster}", get(list))
        .route("/leaderBroker", get(leader))
        .route("/health", get(health::check))
        .route("/ready", get(ready))
        .route("/version", get(version))
        .route("/internal-configuration", get(internal_configuration))
        .route("/backlog-quota-check", get(backlog_quota_check))
        .route("/configuration", get(configuration::dynamic_names))
        .route("/configuration/values", get(configuration::dynamic_values))
        .route("/configuration/runtime", get(configuration::runtime))
        .route("/configuration/{name}", axum::routing::delete(configuration::reset))
        .route("/configuration/{name}/{value}", post(configuration::set))
        .route("/shutdown", post(shut_down))
        .route("/moves", get(moves))
        .route("/cordoned", get(cordoned))
        .route("/{cluster}/{broker}/ownedNamespaces", get(owned))
        .route("/{cluster}/{broker}/cordon", axum::routing::put(cordon).delete(uncordon))
}

/// The brokers that are registered. A cluster that is not this broker's has none that it knows of.
async fn list(at: Permitted<Cluster>) -> Result<Json<Vec<String>>, Refusal> {
    let cluster = at.params.get("cluster");
    if !cluster.is_empty() && *cluster != at.broker.settings().current().cluster.name {
        return Err(Refusal::not_found(format!("Cluster {cluster} does not exist.")));
    }
    Ok(Json(at.broker.brokers()))
}

async fn leader(at: Permitted<Cluster>) -> Result<Json<Value>, Refusal> {
    let (id, url) = at.broker.leader().await?;
    Ok(Json(json!({ "serviceUrl": url, "brokerId": id })))
}

/// Whether new clients should come. Nobody needs a permission to ask.
async fn ready(State(app): State<Arc<App>>) -> Result<&'static str, Refusal> {
    app.readiness().map(|()| "ok").map_err(|reason| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, reason))
}

/// The version of Pulsar whose behaviour this is, which tools look at, and of the broker.
async fn version(_at: Permitted<Cluster>) -> &'static str {
    concat!("4.0.7-plerion-", env!("CARGO_PKG_VERSION"))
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
    at.broker.check_backlog_quotas().await?;
    DONE
}

/// Makes sure that the path names this broker.
fn require_self(at: &Permitted<Cluster>) -> Result<(), Refusal> {
    let named = at.params.get("broker");
    if named == at.broker.broker_id() {
        return Ok(());
    }
    let is_there = at.broker.brokers().iter().any(|broker| broker == named);
    Err(Refusal { owner: is_there.then(|| named.into()), ..Refusal::not_found(format!("Broker {named} not found")) })
}

/// Ends the broker in order: what it serves is handed over first.
async fn shut_down(at: Permitted<Cluster>, State(app): State<Arc<App>>) -> Done {
    tracing::info!(broker = at.broker.broker_id(), "shutdown requested via admin API");
    app.options.stop.notify_one();
    DONE
}

/// The bundles on their way from one broker to another, in the whole cluster.
async fn moves(at: Permitted<Cluster>) -> Result<Json<Vec<Move>>, Refusal> {
    Ok(Json(at.broker.moves().await?))
}

async fn cordoned(at: Permitted<Cluster>) -> Result<Json<Vec<String>>, Refusal> {
    Ok(Json(at.broker.cordoned().await?))
}

/// The broker takes no more bundles. What it serves stays.
async fn cordon(at: Permitted<Cluster>) -> Done {
    require_self(&at)?;
    at.broker.cordon(true)?;
    DONE
}

async fn uncordon(at: Permitted<Cluster>) -> Done {
    require_self(&at)?;
    at.broker.cordon(false)?;
    DONE
}

/// The bundles that the broker serves; those with open topics, if it is the only one and serves all.
async fn owned(at: Permitted<Cluster>) -> Result<Json<BTreeMap<String, Value>>, Refusal> {
    require_self(&at)?;
    let status = || json!({ "broker_assignment": "shared", "is_controlled": false, "is_active": true });
    if let Some(served) = at.broker.owned_bundles() {
        return Ok(Json(served.into_iter().map(|bundle| (bundle, status())).collect()));
    }
    let mut bundles = BTreeMap::new();
    for (name, _) in at.broker.all_topic_stats().await? {
        let bundle = at.broker.bundle(&name.parse()?).await?;
        bundles.entry(bundle.to_string()).or_insert_with(status);
    }
    Ok(Json(bundles))
}
