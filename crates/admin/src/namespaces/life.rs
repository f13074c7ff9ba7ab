//! Listing, reading, creating and deleting namespaces.

use std::collections::BTreeSet;

use axum::Json;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use plerion_auth::Role;
use plerion_broker::{Handle, TopicKind};
use plerion_resources::BundlesData;
use plerion_resources::names::{Domain, NamespaceName, TopicName};
use plerion_resources::policies::Policies;
use serde_json::{Value, json};

use super::catalog;
use crate::api::models::BUNDLES;
use crate::app::{DONE, Done};
use crate::body::{Body, deserialize};
use crate::permitted::{Namespace, Permitted, Tenant};
use crate::policy::{check_replication, quota};
use crate::query::Parameters;
use crate::refusal::Refusal;
use crate::unsupported::Accepted;
use crate::{relay, secrets};

pub(super) const ABSENT: &str = "Namespace does not exist";

/// The policies of a namespace that is there.
pub(super) async fn policies(broker: &Handle, namespace: &NamespaceName) -> Result<Policies, Refusal> {
    let found = broker.resources().namespaces().policies(namespace).await;
    found.map_err(|error| Refusal::from(error).or_not_found(ABSENT))
}

/// The outcome of a change of a namespace that should be there.
pub(super) fn updated<T>(outcome: plerion_resources::Result<T>) -> Result<(), Refusal> {
    outcome.map(drop).map_err(|error| Refusal::from(error).or_not_found(ABSENT))
}

/// Changes the policies of a namespace; the broker follows them when it returns. `change` may run several times.
pub(super) async fn update(
    broker: &Handle,
    namespace: &NamespaceName,
    change: impl FnMut(&mut Policies) -> plerion_resources::Result<()>,
) -> Result<(), Refusal> {
    updated(broker.resources().namespaces().update(namespace, change).await)?;
    Ok(broker.policies_changed(namespace).await?)
}

pub(super) async fn list(at: Permitted<Tenant>) -> Result<Json<Vec<String>>, Refusal> {
    let tenant = &at.target.0;
    let resources = at.broker.resources();
    if !resources.tenants().exists(tenant).await? {
        return Err(Refusal::not_found("Tenant not found"));
    }
    let names = resources.namespaces().list(tenant).await?;
    Ok(Json(names.into_iter().map(|name| format!("{tenant}/{name}")).collect()))
}

/// All policies, with the keys that clients expect to find even where nothing is set, and the bundles as they are now.
pub(super) async fn read(at: Permitted<Namespace>) -> Result<Json<Value>, Refusal> {
    let policies = policies(&at.broker, &at.target.0).await?;
    let bundles = at.broker.resources().namespaces().bundles(&at.target.0).await?.value;
    let mut shown = json!({
        "auth_policies": {}, "replication_clusters": [], "allowed_clusters": [], "bundles": bundles,
        "backlog_quota_map": {}, "clusterDispatchRate": {}, "topicDispatchRate": {}, "subscriptionDispatchRate": {},
        "replicatorDispatchRate": {}, "clusterSubscribeRate": {}, "publishMaxMessageRate": {},
        "latency_stats_sample_rate": {}, "deleted": false, "encryption_required": false,
        "subscription_auth_mode": "None", "offload_threshold": -1, "offload_threshold_in_seconds": -1,
        "schema_compatibility_strategy": "UNDEFINED", "is_allow_auto_update_schema": true,
        "schema_validation_enforced": false, "subscription_types_enabled": [], "properties": {}, "migrated": false,
    });
    let stored = serde_json::to_value(&policies).map_err(|error| Refusal::malformed(error.to_string()))?;
    if let (Some(shown), Value::Object(stored)) = (shown.as_object_mut(), stored) {
        shown.extend(stored.into_iter().filter(|(key, value)| key != "bundles" && !value.is_null()));
        let quotas = quota::shown(shown.get("backlog_quota_map"));
        shown.insert("backlog_quota_map".to_owned(), quotas);
        shown.get_mut(catalog::OFFLOAD.key).into_iter().for_each(secrets::redact);
    }
    Ok(Json(shown))
}

/// Creates a namespace from nothing, from policies, or from bundles; `?bundles=` is their number.
pub(super) async fn create(
    at: Permitted<Namespace>,
    query: Parameters,
    Body(given): Body<Value>,
) -> Result<Accepted, Refusal> {
    let (broker, namespace) = (&at.broker, &at.target.0);
    broker.cluster_admin().require_unreserved(namespace)?;
    let settings = broker.settings().current();
    let resources = broker.resources();
    let (mut policies, unsupported) = read_policies(broker, given)?;
    if let Some(count) = query.get("bundles") {
        let count = count.parse().map_err(|_| Refusal::malformed("bundles must be a number"))?;
        policies.bundles = Some(BundlesData { boundaries: Vec::new(), num_bundles: count });
    }
    if policies.bundles.as_ref().is_none_or(|bundles| bundles.boundaries.is_empty() && bundles.num_bundles == 0) {
        policies.bundles = Some(BundlesData { boundaries: Vec::new(), num_bundles: settings.cluster.default_bundles });
    }
    if policies.replication_clusters.is_empty() {
        policies.replication_clusters = vec![settings.cluster.name.clone()];
    }
    check_replication(broker, &policies.replication_clusters, StatusCode::PRECONDITION_FAILED).await?;
    if let Some(most) = settings.cluster.max_namespaces_per_tenant
        && resources.namespaces().list(namespace.tenant()).await?.len() >= most as usize
        && !resources.namespaces().exists(namespace).await?
    {
        return Err(Refusal::invalid(
            "Exceed the maximum number of namespace in tenant :".to_owned() + namespace.tenant(),
        ));
    }
    let created = resources.namespaces().create(namespace, policies).await;
    created.map_err(|error| {
        Refusal::from(error).or_not_found("Tenant does not exist").or_exists("Namespace already exists")
    })?;
    Ok(Accepted::without(namespace.as_str(), unsupported))
}

/// Parses a body that holds policies, only bundles, or nothing. Also returns the unsupported features that it asks for.
fn read_policies(broker: &Handle, mut given: Value) -> Result<(Policies, BTreeSet<&'static str>), Refusal> {
    if given.get("boundaries").is_some() || given.get("numBundles").is_some() {
        BUNDLES.coerce("", &mut given)?;
        given = json!({ "bundles": given });
    }
    let Some(fields) = given.as_object_mut() else { return Ok(Default::default()) };
    let unsupported = catalog::check_all(broker, fields)?;
    let policies: Policies = deserialize("policies", given)?;
    if policies.deleted {
        return Err(Refusal::invalid("deleted must be false for a new namespace"));
    }
    Ok((policies, unsupported))
}

pub(super) async fn delete(at: Permitted<Namespace>, query: Parameters) -> Done {
    let (broker, namespace) = (&at.broker, &at.target.0);
    broker.cluster_admin().require_unreserved(namespace)?;
    policies(broker, namespace).await?;
    if query.flag("force") {
        if !broker.settings().current().cluster.force_delete_namespace {
            return Err(Refusal::not_allowed("Broker doesn't allow forced deletion of namespaces"));
        }
        delete_all(at.by(), namespace).await?;
        return DONE;
    }
    let is_used = async || -> Result<bool, Refusal> {
        let partitioned = broker.resources().topics().list_partitioned(namespace, Domain::Persistent).await?;
        Ok(!partitioned.is_empty() || !broker.topic_admin().topics(namespace, TopicKind::All).await?.is_empty())
    };
    if is_used().await? {
        return Err(Refusal::conflict("Cannot delete non empty namespace"));
    }
    // Nobody makes a topic once it is marked; one that was made before the mark is found by looking again.
    mark_deleted(broker, namespace, true).await?;
    if is_used().await? {
        mark_deleted(broker, namespace, false).await?;
        return Err(Refusal::conflict("Cannot delete non empty namespace"));
    }
    // As in Pulsar, system topics do not keep a namespace from being deleted.
    let unlisted = broker.resources().topics().list(namespace, Domain::Persistent).await?;
    for topic in unlisted.iter().filter(|topic| topic.is_system()) {
        delete_topic(at.by(), topic).await?;
    }
    broker.cluster_admin().unload_namespace(namespace).await.or_else(absent_is_fine)?;
    forget(broker, namespace).await?;
    DONE
}

/// Marks a namespace; when it returns the broker makes no more topics in it, or makes them again.
async fn mark_deleted(broker: &Handle, namespace: &NamespaceName, deleted: bool) -> Result<(), Refusal> {
    let mark = |policies: &mut Policies| {
        policies.deleted = deleted;
        Ok(())
    };
    update(broker, namespace, mark).await
}

/// Deletes a namespace with all its topics, whoever uses them.
pub(crate) async fn delete_all(by: (&Handle, &Role), namespace: &NamespaceName) -> Result<(), Refusal> {
    let (broker, _) = by;
    mark_deleted(broker, namespace, true).await?;
    // The system's own topics are not listed to clients, but go too.
    for topic in broker.resources().topics().list(namespace, Domain::Persistent).await? {
        delete_topic(by, &topic).await?;
    }
    for name in broker.topic_admin().topics(namespace, TopicKind::NonPersistent).await? {
        delete_topic(by, &name.parse()?).await?;
    }
    broker.cluster_admin().unload_namespace(namespace).await.or_else(absent_is_fine)?;
    forget(broker, namespace).await
}

/// Deletes a topic if it is there, whoever uses and serves it.
pub(super) async fn delete_topic(by: (&Handle, &Role), topic: &TopicName) -> Result<(), Refusal> {
    let deleted = by.0.topic_admin().delete_topic(topic, true).await;
    match relay::or_ask(deleted, by, topic, (&Method::DELETE, "?force=true")).await {
        Err(refusal) if refusal.status == StatusCode::NOT_FOUND => Ok(()),
        outcome => outcome,
    }
}

/// Deletes the rows of a namespace without topics.
async fn forget(broker: &Handle, namespace: &NamespaceName) -> Result<(), Refusal> {
    updated(broker.resources().namespaces().delete(namespace).await)?;
    Ok(broker.policies_changed(namespace).await?)
}

fn absent_is_fine(failure: plerion_broker::Failure) -> Result<(), plerion_broker::Failure> {
    if failure.is_absence() { Ok(()) } else { Err(failure) }
}

/// The full names of the topics, partitions and all. Without a mode those that keep messages.
pub(super) async fn topics(at: Permitted<Namespace>, query: Parameters) -> Result<Response, Refusal> {
    let kind = match query.get("mode").map(str::to_ascii_uppercase).as_deref() {
        None | Some("" | "PERSISTENT") => TopicKind::Persistent,
        Some("NON_PERSISTENT") => TopicKind::NonPersistent,
        Some("ALL") => TopicKind::All,
        Some(other) => {
            let reason = format!("mode must be PERSISTENT, NON_PERSISTENT or ALL, not {other}");
            return Err(Refusal::not_found(reason));
        }
    };
    if !at.broker.resources().namespaces().exists(&at.target.0).await? {
        return Err(Refusal::not_found(ABSENT));
    }
    page(crate::topics::names(&at, kind, &query).await?, &query)
}

/// Applies `?search=`, `?offset=` and `?limit=` to full topic names, and counts the matches in a header.
fn page(mut names: Vec<String>, query: &Parameters) -> Result<Response, Refusal> {
    if let Some(search) = query.get("search").filter(|search| !search.is_empty()).map(str::to_lowercase) {
        names.retain(|name| name.splitn(5, '/').last().is_some_and(|local| local.to_lowercase().contains(&search)));
    }
    let (offset, limit) = (query.count("offset")?, query.count("limit")?);
    if offset.or(limit).is_some() {
        names.sort_unstable();
    }
    let page: Vec<&String> = names.iter().skip(offset.unwrap_or(0)).take(limit.unwrap_or(usize::MAX)).collect();
    Ok(([("x-total-count", names.len())], Json(page)).into_response())
}
