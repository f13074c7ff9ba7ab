//! The figures of topics.

use std::collections::BTreeMap;

use axum::Json;
use axum::http::{Method, StatusCode};
use plerion_broker::{Handle, InternalStats};
use plerion_resources::limits::check_partition_list;
use plerion_resources::names::TopicName;
use serde_json::{Map, Value, json};

use super::{absent, for_each, partition_count, require_single};
use crate::permitted::{Permitted, Topic};
use crate::query::Parameters;
use crate::refusal::Refusal;
use crate::relay;

/// The parameter that asks for when the oldest messages were published that wait; each has to be read for that.
const EARLIEST: &str = "getEarliestTimeInBacklog";

/// Keys of Pulsar's figures that are always the same here, as nothing is behind them; some clients need them to be there.
const OF_TOPIC: [(&str, i64); 14] = [
    ("offloadedStorageSize", 0),
    ("lastOffloadLedgerId", 0),
    ("lastOffloadSuccessTimeStamp", 0),
    ("lastOffloadFailureTimeStamp", 0),
    ("ongoingTxnCount", 0),
    ("abortedTxnCount", 0),
    ("committedTxnCount", 0),
    ("publishRateLimitedTimes", 0),
    ("systemTopicBytesInCounter", 0),
    ("bytesOutInternalCounter", 0),
    ("oldestBacklogMessageAgeSeconds", -1),
    ("earliestMsgPublishTimeInBacklogs", 0),
    ("delayedMessageIndexSizeInBytes", 0),
    ("nonContiguousDeletedMessagesRangesSerializedSize", 0),
];
const OF_SUBSCRIPTION: [(&str, i64); 18] = [
    ("chunkedMessageRate", 0),
    ("msgInReplay", 0),
    ("earliestMsgPublishTimeInBacklog", 0),
    ("drainingHashesCount", 0),
    ("drainingHashesClearedTotal", 0),
    ("drainingHashesUnackedMessages", 0),
    ("nonContiguousDeletedMessagesRangesSerializedSize", 0),
    ("delayedMessageIndexSizeInBytes", 0),
    ("filterProcessedMsgCount", 0),
    ("filterAcceptedMsgCount", 0),
    ("filterRejectedMsgCount", 0),
    ("filterRescheduledMsgCount", 0),
    ("dispatchThrottledMsgEventsBySubscriptionLimit", 0),
    ("dispatchThrottledBytesEventsBySubscriptionLimit", 0),
    ("dispatchThrottledMsgEventsByTopicLimit", 0),
    ("dispatchThrottledBytesEventsByTopicLimit", 0),
    ("dispatchThrottledMsgEventsByBrokerLimit", 0),
    ("dispatchThrottledBytesEventsByBrokerLimit", 0),
];
const OF_CONSUMER: [(&str, i64); 4] = [
    ("chunkedMessageRate", 0),
    ("drainingHashesCount", 0),
    ("drainingHashesClearedTotal", 0),
    ("drainingHashesUnackedMessages", 0),
];

pub(super) async fn read(at: Permitted<Topic>, query: Parameters) -> Result<Json<Value>, Refusal> {
    let (broker, name) = (&at.broker, &at.target.0);
    if partition_count(broker, name).await?.is_some() {
        return Err(absent(name));
    }
    require_single(broker, name).await?;
    Ok(Json(figures(broker, name, &query).await?))
}

async fn figures(broker: &Handle, name: &TopicName, query: &Parameters) -> Result<Value, Refusal> {
    let mut stats = broker.topic_stats(name).await?;
    if query.flag("excludePublishers") {
        stats.publishers.clear();
    }
    if query.flag("excludeConsumers") {
        stats.subscriptions.values_mut().for_each(|subscription| subscription.consumers.clear());
    }
    let mut shown = serde_json::to_value(stats).map_err(|error| Refusal::malformed(error.to_string()))?;
    add_constants(&mut shown);
    if query.flag(EARLIEST) {
        let times = broker.oldest_backlogs(name).await?;
        shown["earliestMsgPublishTimeInBacklogs"] = json!(times.values().min().unwrap_or(&0));
        for (subscription, time) in times {
            shown["subscriptions"][subscription]["earliestMsgPublishTimeInBacklog"] = json!(time);
        }
    }
    Ok(shown)
}

fn add_constants(topic: &mut Value) {
    let extend = |figures: &mut Value, constants: &[(&str, i64)]| {
        if let Some(figures) = figures.as_object_mut() {
            figures.extend(constants.iter().map(|&(key, value)| (key.to_owned(), json!(value))));
        }
    };
    for subscription in topic["subscriptions"].as_object_mut().into_iter().flat_map(Map::values_mut) {
        extend(subscription, &OF_SUBSCRIPTION);
        subscription["consumers"].as_array_mut().into_iter().flatten().for_each(|one| extend(one, &OF_CONSUMER));
    }
    extend(topic, &OF_TOPIC);
}

/// The sums over the partitions, with `?perPartition=true` also those of each.
pub(super) async fn partitioned(at: Permitted<Topic>, query: Parameters) -> Result<Json<Value>, Refusal> {
    let (broker, name) = (&at.broker, &at.target.0);
    let Some(metadata) = broker.resources().topics().partitioned(name).await? else {
        return Err(Refusal::not_found(format!("Partitioned Topic {name} not found")));
    };
    check_partition_list(name, metadata.partitions)?;
    let parts: Vec<_> = name.partitions(0..metadata.partitions).collect();
    let (at, query) = (&at, &query);
    let all = for_each(&parts, |part| async move {
        require_single(broker, &part).await?;
        let found = match figures(broker, &part, query).await {
            Err(refusal) if refusal.owner.is_some() => {
                let flags = ["excludePublishers", "excludeConsumers", EARLIEST];
                let flags = flags.map(|flag| format!("{flag}={}", query.flag(flag)));
                let rest = format!("/stats?{}", flags.join("&"));
                let answer = relay::ask(at.by(), &part, (&Method::GET, &rest), Vec::new()).await?;
                serde_json::from_slice(&answer).map_err(|error| Refusal::malformed(error.to_string()))?
            }
            found => found?,
        };
        Ok::<_, Refusal>((part.to_string(), found))
    });
    let mut partitions = Map::new();
    for outcome in all.await {
        match outcome {
            Ok((part, figures)) => drop(partitions.insert(part, figures)),
            // Never used, so it has no figures.
            Err(refusal) if refusal.status == axum::http::StatusCode::NOT_FOUND => {}
            Err(refusal) => return Err(refusal),
        }
    }
    let mut total = sum(partitions.values());
    total.remove("ownerBroker");
    total.insert("metadata".to_owned(), json!(metadata));
    let shown = if query.get("perPartition").is_none() || query.flag("perPartition") { partitions } else { Map::new() };
    total.insert("partitions".to_owned(), Value::Object(shown));
    Ok(Json(Value::Object(total)))
}

/// Adds figures up, key by key: numbers are summed, lists joined, and where texts differ the first one stays.
fn sum<'a>(all: impl ExactSizeIterator<Item = &'a Value>) -> Map<String, Value> {
    let count = all.len();
    let mut total = Value::Object(Map::new());
    all.for_each(|one| add(&mut total, one));
    let mut total = total.as_object().cloned().unwrap_or_default();
    if let Some(average) = total.get("averageMsgSize").and_then(Value::as_f64)
        && count > 0
    {
        #[expect(clippy::cast_precision_loss, reason = "partitions are far fewer than 2^52")]
        total.insert("averageMsgSize".to_owned(), json!(average / count as f64));
    }
    total
}

fn add(total: &mut Value, one: &Value) {
    match (total, one) {
        (Value::Object(total), Value::Object(one)) => {
            for (key, value) in one {
                match total.get_mut(key) {
                    Some(known) if key.starts_with("earliest") => *known = earliest(known, value),
                    Some(known) => add(known, value),
                    None => drop(total.insert(key.clone(), value.clone())),
                }
            }
        }
        (Value::Array(total), Value::Array(one)) => total.extend(one.iter().cloned()),
        (total @ Value::Number(_), Value::Number(_)) => *total = added(total, one),
        (total @ Value::Bool(false), Value::Bool(true)) => *total = Value::Bool(true),
        (total @ Value::Null, one) => total.clone_from(one),
        _ => {}
    }
}

/// The earlier of two times; 0 stands for none.
fn earliest(one: &Value, other: &Value) -> Value {
    let times = [one, other].into_iter().filter_map(Value::as_u64).filter(|time| *time > 0);
    json!(times.min().unwrap_or(0))
}

fn added(one: &Value, other: &Value) -> Value {
    match (one.as_i64(), other.as_i64()) {
        // Both are the mark of a figure that is not known.
        (Some(-1), Some(-1)) => json!(-1),
        (Some(one), Some(other)) => json!(one.saturating_add(other)),
        _ => json!(one.as_f64().unwrap_or(0.0) + other.as_f64().unwrap_or(0.0)),
    }
}

pub(super) async fn internal(at: Permitted<Topic>) -> Result<Json<InternalStats>, Refusal> {
    let (broker, name) = (&at.broker, &at.target.0);
    if partition_count(broker, name).await?.is_some() {
        return Err(absent(name));
    }
    require_single(broker, name).await?;
    Ok(Json(broker.internal_stats(name).await?))
}

pub(super) async fn partitioned_internal(at: Permitted<Topic>) -> Result<Json<Value>, Refusal> {
    let (broker, name) = (&at.broker, &at.target.0);
    let Some(metadata) = broker.resources().topics().partitioned(name).await? else {
        return Err(Refusal::not_found(format!("Partitioned Topic {name} not found")));
    };
    check_partition_list(name, metadata.partitions)?;
    let parts: Vec<_> = name.partitions(0..metadata.partitions).collect();
    let mut partitions = BTreeMap::new();
    let by = at.by();
    let all = for_each(&parts, |part| async move {
        let stats = broker.internal_stats(&part).await.map(|stats| json!(stats));
        relay::or_ask(stats, by, &part, (&Method::GET, "/internalStats")).await
    });
    for (part, stats) in parts.iter().zip(all.await) {
        match stats {
            Ok(stats) => drop(partitions.insert(part.to_string(), stats)),
            Err(refusal) if refusal.status == StatusCode::NOT_FOUND => {}
            Err(refusal) => return Err(refusal),
        }
    }
    Ok(Json(json!({ "metadata": metadata, "partitions": partitions })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_add_up() {
        let one = json!({
            "msgRateIn": 1.5, "msgInCounter": 2, "averageMsgSize": 10.0, "backlogSize": -1,
            "publishers": [{"producerId": 1}], "earliestMsgPublishTimeInBacklogs": 1000,
            "subscriptions": {"s": {"msgBacklog": 3, "type": "Shared", "blocked": false}}, "ownerBroker": "a",
        });
        let other = json!({
            "msgRateIn": 0.5, "msgInCounter": 5, "averageMsgSize": 20.0, "backlogSize": -1,
            "publishers": [{"producerId": 2}], "earliestMsgPublishTimeInBacklogs": 900,
            "subscriptions": {"s": {"msgBacklog": 4, "type": "Shared", "blocked": true}, "t": {"msgBacklog": 1}},
        });
        let total = Value::Object(sum([&one, &other].into_iter()));
        assert_eq!(
            total,
            json!({
                "msgRateIn": 2.0, "msgInCounter": 7, "averageMsgSize": 15.0, "backlogSize": -1,
                "publishers": [{"producerId": 1}, {"producerId": 2}], "earliestMsgPublishTimeInBacklogs": 900,
                "subscriptions": {"s": {"msgBacklog": 7, "type": "Shared", "blocked": true}, "t": {"msgBacklog": 1}},
                "ownerBroker": "a",
            })
        );
        assert!(sum([].iter()).is_empty());
    }
}
