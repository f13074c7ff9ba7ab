//! The policies of a topic, stored under their names for it and all its partitions.

use axum::Json;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use plerion_broker::Handle;
use plerion_resources::TopicPolicies;
use plerion_resources::names::{TopicName, subscription};
use plerion_resources::policies::SUBSCRIPTION_RATES;
use serde_json::{Value, json};

use super::catalog::{POLICIES, Policy, SUBSCRIPTION_RATE};
use super::{applied, require};
use crate::api::{Field, Permission, Route, Routes, Shape, delete, get, post, route};
use crate::app::{DONE, Done};
use crate::body::{Body, deserialize};
use crate::permitted::{Permitted, Topic};
use crate::policy::{self, quota};
use crate::query::Parameters;
use crate::refusal::Refusal;
use crate::secrets;
use crate::unsupported::Accepted;

const QUOTAS: &str = "backlogQuotaMap";
/// Asks for the inherited value if the topic has none of its own.
const APPLIED: Field = ("applied", Shape::Bool);

pub(super) fn routes() -> Routes {
    let (rate_path, rate) = ("/{subscription}/dispatchRate", SUBSCRIPTION_RATE.rule.shape);
    let irregular = [
        get("/backlogQuotaMap", "Get the backlog quotas", quotas).query(&[APPLIED]).returns(quota::BY_TYPE),
        post("/backlogQuota", "Set a backlog quota", set_quota).query(&[quota::TYPE_PARAMETER]).body(quota::RULE.shape),
        delete("/backlogQuota", "Remove a backlog quota", remove_quota).query(&[quota::TYPE_PARAMETER]),
        get(rate_path, "Get one subscription's dispatch rate", subscription_rate).query(&[APPLIED]).may_return(rate),
        post(rate_path, "Set one subscription's dispatch rate", set_subscription_rate).body(rate),
        delete(rate_path, "Remove one subscription's dispatch rate", remove_subscription_rate),
        delete("/policies", "Remove all policies", remove_all),
    ];
    Routes::new().allow(Permission::TopicAdmin, POLICIES.iter().flat_map(routes_of).chain(irregular))
}

fn routes_of(policy: &'static Policy) -> [Route; 4] {
    let (name, shape, path) = (policy.name, policy.rule.shape, &format!("/{}", policy.name));
    let read = move |at: Permitted<Topic>, query: Parameters| read(at, query, policy);
    let set = move |at: Permitted<Topic>, query: Parameters, Body(value): Body<Value>| set(at, query, policy, value);
    let remove = move |at: Permitted<Topic>, query: Parameters| remove(at, query, policy);
    let (method, alias) =
        if name == "schemaCompatibilityStrategy" { (Method::PUT, Method::POST) } else { (Method::POST, Method::PUT) };
    let as_parameter = (name == "messageTTL").then_some((name, shape));
    [
        get(path, &format!("Get {name}"), read).query(&[APPLIED]).may_return(shape),
        route(method, path, &format!("Set {name}"), set).query(as_parameter.as_slice()).body(shape),
        route(alias, path, "", set).undocumented(),
        delete(path, &format!("Remove {name}"), remove),
    ]
}

/// What is answered for a policy that is not set: Pulsar is not of one mind.
fn not_set(name: &str) -> Response {
    match name {
        "publishRate"
        | "maxSubscriptionsPerTopic"
        | "maxMessageSize"
        | "maxConsumersPerSubscription"
        | "subscriptionTypesEnabled" => StatusCode::NO_CONTENT.into_response(),
        "schemaValidationEnforced" | "dispatcherPauseOnAckStatePersistent" => Json(false).into_response(),
        _ => StatusCode::OK.into_response(),
    }
}

/// Makes sure that the topic is there and that topics have policies.
async fn check(broker: &Handle, topic: &TopicName) -> Result<(), Refusal> {
    if !broker.settings().current().topics.topic_policies {
        return Err(Refusal::not_allowed(
            "Topic level policies is disabled, to enable the topic level policy and retry.",
        ));
    }
    require(broker, topic).await
}

async fn read(at: Permitted<Topic>, query: Parameters, policy: &'static Policy) -> Result<Response, Refusal> {
    let mut value = match stored(&at, policy.name).await? {
        None if query.flag("applied") => applied::find(&at.broker, &at.target.0, policy).await?,
        own => own,
    };
    value.iter_mut().for_each(secrets::redact);
    Ok(value.map_or_else(|| not_set(policy.name), |value| Json(value).into_response()))
}

/// Sets a policy to what is in the body, or in the parameter of its name.
async fn set(
    at: Permitted<Topic>,
    query: Parameters,
    policy: &'static Policy,
    body: Value,
) -> Result<Accepted, Refusal> {
    let given = if body.is_null() { json!(query.get(policy.name)) } else { body };
    let value = policy.rule.check(policy.name, given)?;
    if !value.is_null() {
        check_against_broker(&at.broker, policy.name, &value).await?;
    }
    store(&at, policy.name, None, &value).await?;
    let unsupported = policy::unsupported_feature(&at.broker, policy.name, &value);
    Ok(Accepted::without(at.target.0.as_str(), unsupported).warn_if_global(&query))
}

/// Rejects values that this broker could not enforce.
async fn check_against_broker(broker: &Handle, name: &str, value: &Value) -> Result<(), Refusal> {
    let max_message_size = broker.settings().current().network.max_message_size;
    match name {
        "replication" => {
            let clusters: Vec<String> = deserialize(name, value.clone())?;
            policy::check_replication(broker, &clusters, StatusCode::PRECONDITION_FAILED).await
        }
        "maxMessageSize" if value.as_u64() > Some(max_message_size) => {
            Err(Refusal::invalid(format!("maxMessageSize must be at most the broker's, {max_message_size}")))
        }
        _ => Ok(()),
    }
}

async fn remove(at: Permitted<Topic>, query: Parameters, policy: &'static Policy) -> Result<Accepted, Refusal> {
    store(&at, policy.name, None, &Value::Null).await?;
    Ok(Accepted::default().warn_if_global(&query))
}

async fn remove_all(at: Permitted<Topic>) -> Done {
    check(&at.broker, &at.target.0).await?;
    at.broker.resources().topics().delete_policies(&at.target.0).await?;
    at.broker.topic_policies_changed(&at.target.0).await?;
    DONE
}

async fn quotas(at: Permitted<Topic>, query: Parameters) -> Result<Json<Value>, Refusal> {
    let mut quotas = stored(&at, QUOTAS).await?;
    if query.flag("applied") {
        quotas = Some(applied::quotas(&at.broker, &at.target.0, &quotas.unwrap_or_default()).await?);
    }
    Ok(Json(quota::shown(quotas.as_ref())))
}

async fn set_quota(at: Permitted<Topic>, query: Parameters, Body(given): Body<Value>) -> Result<Accepted, Refusal> {
    store(&at, QUOTAS, Some(quota::kind(&query)?), &quota::RULE.check("backlogQuota", given)?).await?;
    Ok(Accepted::default().warn_if_global(&query))
}

async fn remove_quota(at: Permitted<Topic>, query: Parameters) -> Result<Accepted, Refusal> {
    store(&at, QUOTAS, Some(quota::kind(&query)?), &Value::Null).await?;
    Ok(Accepted::default().warn_if_global(&query))
}

async fn subscription_rate(at: Permitted<Topic>, query: Parameters) -> Result<Response, Refusal> {
    let rates = stored(&at, SUBSCRIPTION_RATES).await?.unwrap_or_default();
    match rates.get(at.params.get("subscription")) {
        Some(rate) => Ok(Json(rate).into_response()),
        None if query.flag("applied") => read(at, query, &SUBSCRIPTION_RATE).await,
        None => Ok(not_set(SUBSCRIPTION_RATE.name)),
    }
}

async fn set_subscription_rate(
    at: Permitted<Topic>,
    query: Parameters,
    Body(given): Body<Value>,
) -> Result<Accepted, Refusal> {
    let name = at.params.get("subscription");
    subscription::check(name)?;
    let rate = SUBSCRIPTION_RATE.rule.check(SUBSCRIPTION_RATE.name, given)?;
    store(&at, SUBSCRIPTION_RATES, Some(name), &rate).await?;
    let unsupported = policy::unsupported_feature(&at.broker, SUBSCRIPTION_RATE.name, &rate);
    Ok(Accepted::without(at.target.0.as_str(), unsupported).warn_if_global(&query))
}

async fn remove_subscription_rate(at: Permitted<Topic>, query: Parameters) -> Result<Accepted, Refusal> {
    store(&at, SUBSCRIPTION_RATES, Some(at.params.get("subscription")), &Value::Null).await?;
    Ok(Accepted::default().warn_if_global(&query))
}

async fn stored(at: &Permitted<Topic>, key: &str) -> Result<Option<Value>, Refusal> {
    check(&at.broker, &at.target.0).await?;
    Ok(at.broker.resources().topics().policies(&at.target.0).await?.remove(key))
}

/// Stores a value as [`policy::assign`] does.
async fn store(at: &Permitted<Topic>, key: &str, entry: Option<&str>, value: &Value) -> Done {
    check(&at.broker, &at.target.0).await?;
    let change = |policies: &mut TopicPolicies| {
        policy::assign(policies, key, entry, value.clone());
        Ok(())
    };
    at.broker.resources().topics().update_policies(&at.target.0, change).await?;
    at.broker.topic_policies_changed(&at.target.0).await?;
    DONE
}
