//! Listing, creating and ending topics.

use std::collections::BTreeMap;

use axum::Json;
use axum::http::{Method, StatusCode};
use plerion_broker::TopicKind;
use plerion_placement::bundle::topic_hash;
use plerion_resources::limits::check_properties;
use plerion_resources::names::Domain;

use super::fan_out::{FanOut, existing};
use super::position::MessageId;
use super::{for_each, partition_count, partitioned, require_single};
use crate::app::{DONE, Done};
use crate::body::Body;
use crate::permitted::{Namespace, Permitted, Topic};
use crate::query::Parameters;
use crate::refusal::Refusal;
use crate::{bundle, relay};

/// Returns the names of a namespace's topics and partitions, with the system topics if `query` asks for them.
pub(crate) async fn names(
    at: &Permitted<Namespace>,
    kind: TopicKind,
    query: &Parameters,
) -> Result<Vec<String>, Refusal> {
    let (admin, namespace) = (at.broker.topic_admin(), &at.target.0);
    if query.flag("includeSystemTopic") {
        return Ok(admin.topics_including_system(namespace, kind).await?);
    }
    Ok(admin.topics(namespace, kind).await?)
}

/// Lists the topics and partitions of a namespace, or of its bundle with this `range`.
pub(super) async fn list(
    at: &Permitted<Namespace>,
    domain: Domain,
    range: Option<&str>,
    query: &Parameters,
) -> Result<Json<Vec<String>>, Refusal> {
    if !at.broker.resources().namespaces().exists(&at.target.0).await? {
        return Err(Refusal::not_found("Namespace does not exist"));
    }
    let kind = match domain {
        Domain::Persistent => TopicKind::Persistent,
        Domain::NonPersistent => TopicKind::NonPersistent,
    };
    let mut names = names(at, kind, query).await?;
    if let Some(range) = range {
        let range = bundle::resolve(at, range).await?.range;
        names.retain(|name| range.contains(topic_hash(name)));
    }
    Ok(Json(names))
}

pub(super) async fn create(at: Permitted<Topic>, Body(properties): Body<Option<BTreeMap<String, String>>>) -> Done {
    let (broker, name) = (&at.broker, &at.target.0);
    if !broker.resources().namespaces().exists(name.namespace()).await? {
        return Err(Refusal::not_found("Namespace not found"));
    }
    if partition_count(broker, name).await?.is_some() {
        return Err(Refusal::conflict("This topic already exists"));
    }
    if name.is_partition() {
        let base = name.base();
        let count = partitioned(broker, &base).await?.map_or(0, |topic| topic.partitions);
        if name.partition_index().is_some_and(|index| index >= count) {
            return Err(Refusal::invalid(format!(
                "Can't create topic {} with \"-partition-\" followed by numeric value if there isn't a partitioned \
                 topic {} created.",
                name.local_name(),
                base.local_name()
            )));
        }
    }
    if !name.is_persistent() {
        if broker.topic_admin().is_open(name).await? {
            return Err(Refusal::conflict("This topic already exists"));
        }
        broker.topic_admin().open_topic(name).await?;
        return DONE;
    }
    check_properties(properties.iter().flatten())?;
    broker.topic_admin().create_topic(name, properties.unwrap_or_default()).await?;
    DONE
}

/// Deletes a topic that is not partitioned, or one partition. Its schemas go with it, unless its namesake
/// has them too.
pub(super) async fn delete(at: Permitted<Topic>, query: Parameters) -> Done {
    let (broker, name) = (&at.broker, &at.target.0);
    if partition_count(broker, name).await?.is_some() {
        return Err(Refusal::conflict(format!(
            "{name} is a partitioned topic, instead of calling delete topic, please call delete-partitioned-topic."
        )));
    }
    if !name.is_persistent() {
        require_single(broker, name).await?;
    }
    // Of one that is not there it deletes what an interrupted attempt has left.
    let deleted = broker.topic_admin().delete_topic(name, query.flag("force")).await;
    deleted.map_err(|failure| Refusal::from(failure).or_not_found(&format!("Topic {name} not found")))?;
    DONE
}

pub(super) async fn unload(at: Permitted<Topic>) -> Done {
    let broker = &at.broker;
    let unload = |part| async move { broker.topic_admin().unload_topic(&part).await };
    existing(FanOut::new(Method::PUT, "/unload").run(&at, unload).await?)?;
    DONE
}

pub(super) async fn terminate(at: Permitted<Topic>) -> Result<Json<MessageId>, Refusal> {
    let (broker, name) = (&at.broker, &at.target.0);
    if partition_count(broker, name).await?.is_some() {
        return Err(Refusal::not_allowed("Termination of a partitioned topic is not allowed"));
    }
    if !name.is_persistent() {
        return Err(Refusal::new(StatusCode::NOT_ACCEPTABLE, "Termination of a non-persistent topic is not allowed"));
    }
    Ok(Json(MessageId::of(name, broker.topic_admin().terminate_topic(name).await?)))
}

/// The last message of each partition, by the partition's index.
pub(super) async fn terminate_partitions(at: Permitted<Topic>) -> Result<Json<BTreeMap<u32, MessageId>>, Refusal> {
    let (broker, name) = (&at.broker, &at.target.0);
    let Some(count) = partition_count(broker, name).await? else {
        return Err(Refusal::not_allowed(
            "Termination of a non-partitioned topic is not allowed using partitioned-terminate, please use terminate \
             commands",
        ));
    };
    let parts: Vec<_> = name.partitions(0..count).collect();
    let by = at.by();
    let ends = for_each(&parts, |part| async move {
        let end = broker.topic_admin().terminate_topic(&part).await.map(|end| MessageId::of(&part, end));
        let end = relay::or_ask(end, by, &part, (&Method::POST, "/terminate")).await?;
        Ok((part.partition_index().unwrap_or(0), end))
    });
    ends.await.into_iter().collect::<Result<_, Refusal>>().map(Json)
}
