//! Subscriptions of a topic.

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::http::{Method, StatusCode};
use plerion_broker::{Failure, Handle};
use plerion_resources::limits::check_properties;
use plerion_resources::names::{TopicName, subscription, url};
use plerion_subscription::Position;
use plerion_topic::Start;
use serde_json::Value;

use super::{combined, for_each, parts, position};
use crate::app::{DONE, Done};
use crate::body::Body;
use crate::permitted::{Permitted, Topic};
use crate::query::Parameters;
use crate::refusal::Refusal;
use crate::relay;

pub(super) async fn list(at: Permitted<Topic>) -> Result<Json<BTreeSet<String>>, Refusal> {
    names(&at.broker, &at.target.0).await.map(Json)
}

/// The names of a topic's subscriptions.
pub(super) async fn names(broker: &Handle, name: &TopicName) -> Result<BTreeSet<String>, Refusal> {
    let parts = parts(broker, name).await?;
    let mut names = BTreeSet::new();
    for found in for_each(&parts, |part| async move { broker.subscriptions(&part).await }).await {
        match found {
            Ok(found) => names.extend(found),
            Err(failure) if failure.is_absence() && parts.len() > 1 => {}
            Err(failure) => return Err(failure.into()),
        }
    }
    Ok(names)
}

/// Makes a durable subscription that begins at the message in the body, or at the end. A topic that is not there is
/// made as its namespace makes topics that are used, if it does.
pub(super) async fn create(at: Permitted<Topic>, Body(body): Body<Value>) -> Done {
    let (broker, name) = (&at.broker, &at.target.0);
    let wanted = at.params.get("subscription");
    subscription::check(wanted)?;
    if !name.is_persistent() {
        return Err(Refusal::not_allowed("Subscriptions on a non-persistent topic can only be created by consumers"));
    }
    let properties = body.get("properties").cloned().unwrap_or(Value::Null);
    let properties: Option<BTreeMap<String, String>> = serde_json::from_value(properties)
        .map_err(|error| Refusal::malformed(format!("Invalid subscription properties: {error}")))?;
    let properties = properties.unwrap_or_default();
    check_properties(&properties)?;
    let start = match position::read(body.clone())? {
        None | Some((Position::LATEST, _)) => Start::Latest,
        Some((Position::EARLIEST, _)) => Start::Earliest,
        Some((position, _)) => Start::At(position),
    };
    let absent = format!("Topic {name} not found");
    let count = broker.partitions(name, true).await.map_err(|failure| Refusal::from(failure).or_not_found(&absent))?;
    let parts = match count {
        0 => vec![name.clone()],
        count => name.partitions(0..count).collect(),
    };
    let (by, properties, body) = (at.by(), &properties, &body);
    let rest = &format!("/subscription/{}", url::encode(wanted));
    let made = for_each(&parts, |part| async move {
        let made = broker.create_subscription(&part, wanted, start, properties.clone()).await;
        relay::or_ask_with(made, by, &part, (&Method::PUT, rest), body).await
    });
    for outcome in made.await {
        outcome.map_err(|refusal| refusal.or_exists("Subscription already exists for topic").or_not_found(&absent))?;
    }
    DONE
}

pub(super) async fn delete(at: Permitted<Topic>, query: Parameters) -> Done {
    let (broker, name, wanted) = (&at.broker, &at.target.0, at.params.get("subscription"));
    let force = query.flag("force");
    let parts = parts(broker, name).await?;
    let deleted = for_each(&parts, |part| async move { broker.delete_subscription(&part, wanted, force).await });
    combined(deleted.await).map_err(|refusal| refusal.or_not_found(&not_found(wanted, name.as_str())))?;
    DONE
}

/// What is said of a subscription that is not there.
pub(super) fn not_found(subscription: &str, topic: &str) -> String {
    format!("Subscription {subscription} not found for topic {topic}")
}

pub(super) async fn properties(at: Permitted<Topic>) -> Result<Json<BTreeMap<String, String>>, Refusal> {
    let (broker, name, wanted) = (&at.broker, &at.target.0, at.params.get("subscription"));
    let rest = format!("/subscription/{}/properties", url::encode(wanted));
    for part in parts(broker, name).await? {
        let found = broker.topic_stats(&part).await.and_then(|mut stats| {
            let found = stats.subscriptions.remove(wanted).map(|found| found.subscription_properties);
            found.ok_or_else(|| Failure::no_subscription(wanted))
        });
        match relay::or_ask(found, at.by(), &part, (&Method::GET, &rest)).await {
            Err(refusal) if refusal.status == StatusCode::NOT_FOUND => {}
            found => return found.map(Json),
        }
    }
    Err(Refusal::not_found(not_found(wanted, name.as_str())))
}
