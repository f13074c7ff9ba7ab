//! Moving subscriptions.

use axum::http::Method;
use plerion_auth::Operation;
use plerion_subscription::Position;
use plerion_topic::Target;
use plerion_wire::{MessageMetadata, Payload};
use serde_json::Value;

use super::fan_out::FanOut;
use super::subscriptions::{names, not_found};
use super::{combined, for_each, partition_count, parts, position};
use crate::app::{DONE, Done};
use crate::body::Body;
use crate::permitted::{Permitted, Topic};
use crate::refusal::Refusal;
use crate::relay;

/// The largest batch to seek within. Its producer states the size, and the cursor stores one bit per message.
const MAX_BATCH_MESSAGES: usize = 1 << 20;

/// Moves the subscription, in every partition, to `target`. Where other brokers serve them, `path` and `body` ask for the same.
async fn seek(at: &Permitted<Topic>, target: Target, path: &str, body: &Value) -> Done {
    let (broker, name, wanted, by) = (&at.broker, &at.target.0, at.params.get("subscription"), at.by());
    let (target, rest) = (&target, &relay::subscription_path(wanted, &format!("/{path}")));
    let parts = parts(broker, name).await?;
    let moved = for_each(&parts, |part| async move {
        let moved = broker.subscription_admin().reset_cursor(&part, wanted, target.clone()).await;
        relay::or_ask_with(moved, by, &part, (&Method::POST, rest), body).await
    });
    combined(moved.await).map_err(|refusal| refusal.or_not_found(&not_found(wanted, name.as_str())))?;
    DONE
}

pub(super) async fn reset_to_time(at: Permitted<Topic>) -> Done {
    let time: i64 = at.params.number("time")?;
    let target = Target::Time(u64::try_from(time).unwrap_or(0));
    seek(&at, target, &format!("resetcursor/{time}"), &Value::Null).await
}

/// To a message, or after it where the body says that it is excluded.
pub(super) async fn reset(at: Permitted<Topic>, Body(body): Body<Value>) -> Done {
    let excluded = body["excluded"] == true || body["isExcluded"] == true;
    let Some((position, batch)) = position::read(body.clone())? else {
        return Err(Refusal::malformed("The message ID to reset the cursor to is missing"));
    };
    let is_whole = partition_count(&at.broker, &at.target.0).await?.is_none();
    let is_end = [Position::EARLIEST, Position::LATEST].contains(&position);
    if !is_whole && !is_end {
        return Err(Refusal::not_allowed("Reset-cursor at position is not allowed for partitioned-topic"));
    }
    let seek = |target| seek(&at, target, "resetcursor", &body);
    let next = |position: Position| Position { entry: position.entry.saturating_add(1), ..position };
    if is_end {
        return seek(Target::Entry(position)).await;
    }
    if batch < 0 {
        return seek(Target::Entry(if excluded { next(position) } else { position })).await;
    }
    let size = batch_size(&at, position).await?;
    if size > MAX_BATCH_MESSAGES {
        return Err(Refusal::invalid(format!(
            "Cannot seek within a batch of more than {MAX_BATCH_MESSAGES} messages; omit batchIndex"
        )));
    }
    let first = batch.saturating_add(i64::from(excluded));
    let target = match usize::try_from(first).ok().filter(|first| *first < size) {
        Some(first) => Target::Batch(position, remaining(first, size)),
        None => Target::Entry(next(position)),
    };
    seek(target).await
}

/// How many messages an entry holds.
async fn batch_size(at: &Permitted<Topic>, position: Position) -> Result<usize, Refusal> {
    let found = at.broker.topic_admin().entry(&at.target.0, position).await?;
    let unreadable = || Refusal::invalid(format!("Failed to parse the entry at {position}"));
    let payload = Payload::parse(&found.entry).map_err(|_| unreadable())?;
    let metadata = MessageMetadata::peek(payload.metadata).map_err(|_| unreadable())?;
    usize::try_from(metadata.num_messages()).map_err(|_| unreadable())
}

/// The bits of a batch's messages from `first` on.
fn remaining(first: usize, size: usize) -> Vec<i64> {
    let mut bits = vec![0; size.div_ceil(64)];
    for index in first..size {
        bits[index / 64] |= 1 << (index % 64);
    }
    bits
}

pub(super) async fn skip(at: Permitted<Topic>) -> Done {
    let (broker, name, wanted) = (&at.broker, &at.target.0, at.params.get("subscription"));
    let count = u64::try_from(at.params.number::<i64>("count")?)
        .map_err(|_| Refusal::invalid("The count must be 0 or more"))?;
    if partition_count(broker, name).await?.is_some() {
        return Err(Refusal::not_allowed("Skip messages on a partitioned topic is not allowed"));
    }
    let skipped = broker.subscription_admin().skip(name, wanted, Some(count)).await;
    skipped.map_err(|failure| absence(failure, wanted, name.as_str()))?;
    DONE
}

pub(super) async fn skip_all(at: Permitted<Topic>) -> Done {
    let (broker, name, wanted) = (&at.broker, &at.target.0, at.params.get("subscription"));
    let request = FanOut::new(Method::POST, relay::subscription_path(wanted, "/skip_all"));
    let skipped = request.run(&at, |part| async move { broker.subscription_admin().skip(&part, wanted, None).await });
    combined(skipped.await?).map_err(|refusal| refusal.or_not_found(&not_found(wanted, name.as_str())))?;
    DONE
}

/// Counts old messages as acknowledged.
pub(super) async fn expire(at: Permitted<Topic>) -> Done {
    let wanted = at.params.get("subscription");
    let expired = expire_in(&at, Some(wanted)).await;
    expired.map_err(|refusal| refusal.or_not_found(&not_found(wanted, at.target.0.as_str())))?;
    DONE
}

/// Counts old messages as acknowledged in all subscriptions, for whoever may use each of them: some may be reserved for others.
pub(super) async fn expire_all(at: Permitted<Topic>) -> Done {
    let name = &at.target.0;
    for subscription in names(&at).await? {
        at.require(&Operation::Consume(name, &subscription)).await?;
    }
    expire_in(&at, None).await?;
    DONE
}

async fn expire_in(at: &Permitted<Topic>, subscription: Option<&str>) -> Result<(), Refusal> {
    let seconds = u64::try_from(at.params.number::<i64>("seconds")?)
        .map_err(|_| Refusal::invalid("The age must be 0 or more"))?;
    let (broker, age) = (&at.broker, seconds.saturating_mul(1_000));
    let target = subscription.map_or_else(|| "/all_subscription".to_owned(), |name| relay::subscription_path(name, ""));
    let request = FanOut::new(Method::POST, format!("{target}/expireMessages/{seconds}"));
    combined(
        request
            .run(at, |part| async move { broker.subscription_admin().expire(&part, subscription, age).await })
            .await?,
    )
}

/// A missing subscription, told as Pulsar does; a missing topic says so itself.
fn absence(failure: plerion_broker::Failure, subscription: &str, topic: &str) -> Refusal {
    if failure.is_absence() {
        failure.into()
    } else {
        Refusal::from(failure).or_not_found(&not_found(subscription, topic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_goes_on_at_its_message() {
        assert_eq!(remaining(0, 3), [0b111]);
        assert_eq!(remaining(2, 3), [0b100]);
        assert_eq!(remaining(64, 66), [0, 0b11]);
        assert_eq!(remaining(0, 64), [-1]);
    }
}
