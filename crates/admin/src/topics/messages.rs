//! Single messages and where they are.

use std::borrow::Cow;
use std::collections::BTreeMap;

use axum::Json;
use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use plerion_broker::stats::timestamp;
use plerion_broker::{Offset, Peeked};
use plerion_resources::names::TopicName;
use plerion_subscription::Position;
use plerion_wire::{MessageMetadata, Payload, metadata};
use serde_json::json;

use super::position::MessageId;
use super::{absent, partition_count, require_single, require_unpartitioned};
use crate::permitted::{Permitted, Topic};
use crate::query::Parameters;
use crate::refusal::Refusal;

pub(super) async fn last(at: Permitted<Topic>) -> Result<Json<MessageId>, Refusal> {
    let (broker, name) = (&at.broker, &at.target.0);
    if partition_count(broker, name).await?.is_some() {
        return Err(absent(name));
    }
    require_single(broker, name).await?;
    let position = broker.topic_admin().last_position(name).await?;
    let mut id = MessageId::of(name, position);
    let last = match broker.topic_admin().entry(name, position).await {
        Err(failure) if failure.owner.is_some() => return Err(failure.into()),
        // An unreadable entry still has an ID, which is needed to seek past it.
        read => read.ok(),
    };
    let metadata =
        last.as_ref().and_then(|last| MessageMetadata::peek(Payload::parse(&last.entry).ok()?.metadata).ok());
    if let Some(batch) = metadata.filter(MessageMetadata::is_batch) {
        id.batch_index = i64::from(batch.num_messages()) - 1;
    }
    Ok(Json(id))
}

/// Reads the entry that is `?messagePosition=` entries from the end that `?initialPosition=` names.
pub(super) async fn examine(at: Permitted<Topic>, query: Parameters) -> Result<Response, Refusal> {
    let nth = query.count("messagePosition")?.unwrap_or(1) as u64;
    let offset = match query.get("initialPosition") {
        Some("earliest") => Offset::FromEarliest(nth),
        Some("latest") | None => Offset::FromLatest(nth),
        Some(_) => return Err(Refusal::malformed("initialPosition must be earliest or latest")),
    };
    require_unpartitioned(&at.broker, &at.target.0, "Examining messages").await?;
    let found = at.broker.topic_admin().examine(&at.target.0, offset).await?;
    shown(&at.target.0, &found.ok_or_else(|| Refusal::invalid("The topic has no messages to examine"))?)
}

/// The first message published at a time or later.
pub(super) async fn by_time(at: Permitted<Topic>) -> Result<Json<MessageId>, Refusal> {
    let time: i64 = at.params.number("time")?;
    require_unpartitioned(&at.broker, &at.target.0, "Finding a message by time").await?;
    let position = at.broker.topic_admin().position_by_time(&at.target.0, u64::try_from(time).unwrap_or(0)).await?;
    Ok(Json(MessageId::of(&at.target.0, position)))
}

pub(super) async fn entry(at: Permitted<Topic>) -> Result<Response, Refusal> {
    let position = Position { ledger: at.params.number("ledger")?, entry: at.params.number("entry")? };
    require_unpartitioned(&at.broker, &at.target.0, "Reading a message by ID").await?;
    let found = at.broker.topic_admin().entry(&at.target.0, position).await;
    shown(&at.target.0, &found.map_err(|failure| Refusal::from(failure).or_not_found("Message id not found"))?)
}

/// The nth unacknowledged message of a subscription, counted from 1.
pub(super) async fn peek(at: Permitted<Topic>, query: Parameters) -> Result<Response, Refusal> {
    let nth: u64 = at.params.number("nth")?;
    if nth == 0 {
        return Err(Refusal::invalid("The message position must be at least 1"));
    }
    require_unpartitioned(&at.broker, &at.target.0, "Peeking").await?;
    let (name, subscription) = (&at.target.0, at.params.get("subscription"));
    let peeked = at.broker.subscription_admin().peek(name, subscription, nth).await?;
    if query.get("format") != Some("json") {
        return shown(name, &peeked);
    }
    let corrupt = || Refusal::invalid(format!("Failed to parse the entry at {}", peeked.position));
    Ok(Json(super::preview::of(&peeked).ok_or_else(corrupt)?).into_response())
}

/// An entry: its payload as its producer had it before it compressed it, and its metadata as headers. What is encrypted stays
/// as it is.
fn shown(topic: &TopicName, found: &Peeked) -> Result<Response, Refusal> {
    let unreadable = || Refusal::invalid(format!("Failed to parse the entry at {}", found.position));
    let payload = Payload::parse(&found.entry).map_err(|_| unreadable())?;
    let metadata = metadata::decode(payload.metadata).map_err(|_| unreadable())?;
    let mut headers = HeaderMap::new();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    // What cannot be in a header is left out rather than the message.
    let mut add = |name: &str, value: String| {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::from_bytes(value.as_bytes())) {
            headers.insert(name, value);
        }
    };
    let partition = topic.partition_index().map(|index| format!(":{index}")).unwrap_or_default();
    add("X-Pulsar-Message-ID", format!("{}{partition}", found.position));
    add("X-Pulsar-producer-name", metadata.producer_name.clone());
    add("X-Pulsar-sequence-id", metadata.sequence_id.to_string());
    add("X-Pulsar-publish-time", timestamp(metadata.publish_time));
    if let Some(time) = metadata.event_time.filter(|time| *time > 0) {
        add("X-Pulsar-event-time", timestamp(time));
    }
    if let Some(time) = metadata.deliver_at_time {
        add("X-Pulsar-deliver-at-time", timestamp(time.max(0).cast_unsigned()));
    }
    if let Some(key) = &metadata.partition_key {
        add("X-Pulsar-partition-key", key.clone());
    }
    if let Some(count) = metadata.num_messages_in_batch {
        add("X-Pulsar-num-batch-message", count.to_string());
        add("X-Pulsar-batch-size", payload.body.len().to_string());
    }
    if metadata.compression() as i32 != 0 {
        add("X-Pulsar-compression", metadata.compression().as_str_name().to_owned());
        add("X-Pulsar-uncompressed-size", metadata.uncompressed_size().to_string());
    }
    if let Some(is_null) = metadata.null_value {
        add("X-Pulsar-null-value", is_null.to_string());
    }
    if let Some(noted) = payload.decode_broker_entry().ok().flatten() {
        if let Some(time) = noted.broker_timestamp {
            add("X-Pulsar-Broker-Entry-METADATA-timestamp", timestamp(time));
        }
        if let Some(index) = noted.index {
            add("X-Pulsar-Broker-Entry-METADATA-index", index.to_string());
        }
    }
    if !metadata.encryption_keys.is_empty() {
        add("X-Pulsar-Is-Encrypted", "true".to_owned());
    }
    if !metadata.properties.is_empty() {
        let properties: BTreeMap<_, _> = metadata.properties.iter().map(|pair| (&pair.key, &pair.value)).collect();
        add("X-Pulsar-PROPERTY", json!(properties).to_string());
    }
    let unpacked = MessageMetadata::peek(payload.metadata).ok().filter(|metadata| !metadata.encrypted);
    let unpacked = unpacked.and_then(|metadata| plerion_topic::unpack(&metadata, payload.body));
    Ok((headers, unpacked.map_or_else(|| payload.body.to_vec(), Cow::into_owned)).into_response())
}
