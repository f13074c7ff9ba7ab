//! `/admin/v2/persistent` and `/admin/v2/non-persistent`.

use futures::StreamExt;
use futures::stream;
use plerion_broker::Handle;
use plerion_resources::names::TopicName;
use plerion_resources::{PartitionedTopic, limits};

use crate::refusal::Refusal;

mod applied;
mod backlog;
mod catalog;
mod compaction;
mod cursors;
mod fan_out;
mod life;
mod messages;
mod partitions;
mod permissions;
mod policies;
mod position;
mod preview;
mod properties;
mod routes;
mod stats;
mod storage;
mod subscriptions;

pub(crate) use life::names;
pub(crate) use routes::routes;
pub(crate) use subscriptions::require_no_consumers;

/// How many partitions are worked on at a time.
const AT_A_TIME: usize = 16;

fn absent(name: &TopicName) -> Refusal {
    Refusal::not_found(format!("Topic {name} not found"))
}

/// How many partitions a topic has, or `None` if it is not partitioned.
async fn partition_count(broker: &Handle, name: &TopicName) -> Result<Option<u32>, Refusal> {
    let Some(topic) = broker.resources().topics().partitioned(name).await? else { return Ok(None) };
    limits::check_partition_list(name, topic.partitions)?;
    Ok(Some(topic.partitions))
}

/// How a topic is partitioned, or `None` if it is not, or is being deleted.
async fn partitioned(broker: &Handle, name: &TopicName) -> Result<Option<PartitionedTopic>, Refusal> {
    Ok(broker.resources().topics().partitioned(name).await?.filter(|topic| !topic.deleted))
}

/// Makes sure that a topic that is not partitioned is there.
async fn require_single(broker: &Handle, name: &TopicName) -> Result<(), Refusal> {
    if name.is_persistent() {
        return Ok(broker.topic_admin().require_topic(name).await?);
    }
    if broker.topic_admin().is_open(name).await? { Ok(()) } else { Err(absent(name)) }
}

/// Like [`require_single`], for an `operation` that needs one log and so rejects a partitioned topic.
async fn require_unpartitioned(broker: &Handle, name: &TopicName, operation: &str) -> Result<(), Refusal> {
    if partition_count(broker, name).await?.is_some() {
        return Err(Refusal::not_allowed(format!(
            "{operation} is not allowed on a partitioned topic; name a partition"
        )));
    }
    require_single(broker, name).await
}

/// Makes sure that a topic is there, partitioned or not.
pub(crate) async fn require(broker: &Handle, name: &TopicName) -> Result<(), Refusal> {
    match partition_count(broker, name).await? {
        Some(_) => Ok(()),
        None => require_single(broker, name).await,
    }
}

/// The topics that one name stands for: the partitions, or the topic itself.
async fn parts(broker: &Handle, name: &TopicName) -> Result<Vec<TopicName>, Refusal> {
    Ok(match partition_count(broker, name).await? {
        Some(count) => name.partitions(0..count).collect(),
        None => {
            require_single(broker, name).await?;
            vec![name.clone()]
        }
    })
}

/// Does `work` for every name, several at a time; the outcomes in the order of the names.
async fn for_each<T, F>(names: &[TopicName], work: impl Fn(TopicName) -> F) -> Vec<T>
where
    F: Future<Output = T>,
{
    stream::iter(names.iter().cloned().map(work)).buffered(AT_A_TIME).collect().await
}

/// The outcome of doing something to every part of a topic. A partition that was never used is not there yet: only
/// when there is none at all is the thing absent.
fn combined<E: Into<Refusal>>(outcomes: Vec<Result<(), E>>) -> Result<(), Refusal> {
    let mut absence = None;
    let mut done = false;
    for outcome in outcomes {
        match outcome.map_err(E::into) {
            Ok(()) => done = true,
            Err(refusal) if refusal.status == axum::http::StatusCode::NOT_FOUND => absence = Some(refusal),
            Err(refusal) => return Err(refusal),
        }
    }
    match absence {
        Some(refusal) if !done => Err(refusal),
        _ => Ok(()),
    }
}
