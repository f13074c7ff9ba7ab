//! The topic facade.

use std::collections::BTreeMap;
use std::sync::Arc;

use plerion_managed_log::OpenMode;
use plerion_resources::names::{NamespaceName, TopicName};
use plerion_subscription::Position;
use plerion_topic::CompactionFigures;

use super::internal_stats::{InternalStats, internal};
use crate::shared::boxed;
use crate::shared::failure::Failure;
use crate::topics::core::Core;
use crate::topics::listing::{self, Kind};
use crate::topics::stats::{self, TopicStats};

/// Administers topics, their entries and schemas.
#[derive(Clone)]
pub struct TopicAdmin(pub(super) Arc<Core>);

impl TopicAdmin {
    /// Checks that a topic exists, in the store or in memory.
    ///
    /// # Errors
    /// [`Failure`] if it does not.
    #[boxed]
    pub async fn require_topic(&self, name: &TopicName) -> Result<(), Failure> {
        self.0.require_topic(name).await
    }

    /// How many partitions a topic has; 0 if it is not partitioned.
    ///
    /// # Errors
    /// [`Failure`] when the namespace is not there, or the topic is not and must not be made.
    #[boxed]
    pub async fn partitions(&self, name: &TopicName, may_create: bool) -> Result<u32, Failure> {
        crate::topics::lookup::partitions(&self.0, name, may_create).await
    }

    /// Whether a topic is open now.
    ///
    /// # Errors
    /// [`Failure`] when its namespace is not there.
    #[boxed]
    pub async fn is_open(&self, name: &TopicName) -> Result<bool, Failure> {
        self.0.topic_exists(name).await
    }

    /// Opens a non-persistent topic, unless it is open.
    ///
    /// # Errors
    /// [`Failure`] when its namespace is not there.
    #[boxed]
    pub async fn open_topic(&self, name: &TopicName) -> Result<(), Failure> {
        self.0.at(name, |shard, name| async move { shard.topic(&name, OpenMode::Create).await.map(drop) }).await
    }

    /// Makes a topic that is not partitioned, durably.
    ///
    /// # Errors
    /// [`Failure`] when it is there already.
    #[boxed]
    pub async fn create_topic(&self, name: &TopicName, properties: BTreeMap<String, String>) -> Result<(), Failure> {
        self.0.namespaces.require(name.namespace()).await?;
        if self.0.topic_exists(name).await? || self.0.resources.topics().partitioned(name).await?.is_some() {
            return Err(Failure::exists("This topic already exists"));
        }
        self.0.at(name, move |shard, name| async move { shard.create(&name, properties).await }).await
    }

    /// Makes sure that the namespace of `name` may have `more` partitions of it.
    ///
    /// # Errors
    /// [`Failure`] when that is too many.
    #[boxed]
    pub async fn check_room(&self, name: &TopicName, more: u32) -> Result<(), Failure> {
        self.0.check_room(name, more).await
    }

    /// Deletes a topic that is not partitioned, or one partition.
    ///
    /// # Errors
    /// [`Failure`] when it is not there, or in use and not to be deleted by force.
    #[boxed]
    pub async fn delete_topic(&self, name: &TopicName, force: bool) -> Result<(), Failure> {
        self.0.at(name, move |shard, name| async move { shard.delete(&name, force).await }).await
    }

    /// Compares every backlog with its quota now, not when it is due.
    ///
    /// # Errors
    /// [`Failure`] when the broker stops.
    #[boxed]
    pub async fn check_backlog_quotas(&self) -> Result<(), Failure> {
        for home in self.0.shards.ids() {
            self.0.on(home, |shard| async move { crate::topics::upkeep::enforce_quotas(&shard).await }).await?;
        }
        Ok(())
    }

    /// Does at once what the broker does now and then for topics that nobody has open: what is too old counts as
    /// consumed, and what need not be kept gives its space back. How many had anything to give.
    ///
    /// # Errors
    /// [`Failure`] when the metadata store does not answer.
    #[boxed]
    pub async fn tend_unused_topics(&self) -> Result<usize, Failure> {
        crate::topics::unattended::round(&self.0).await
    }

    /// Closes a topic, so that its clients come back and it is opened anew.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn unload_topic(&self, name: &TopicName) -> Result<(), Failure> {
        self.require_topic(name).await?;
        self.0
            .at(name, |shard, name| async move {
                let _permit = shard.admit(&name).await?;
                shard.unload(&name).await
            })
            .await
    }

    /// Lets no more messages into a topic; the last one's place.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn terminate_topic(&self, name: &TopicName) -> Result<Position, Failure> {
        self.0.with_topic(name, |topic| async move { Ok(topic.terminate().await?) }).await
    }

    /// Begins to compact a topic.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic, or it is being compacted.
    #[boxed]
    pub async fn compact_topic(&self, name: &TopicName) -> Result<(), Failure> {
        self.0.with_topic(name, |topic| async move { Ok(topic.compact()?) }).await
    }

    /// How compactions of a topic went.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn compaction(&self, name: &TopicName) -> Result<CompactionFigures, Failure> {
        self.0.with_topic(name, |topic| async move { Ok(topic.compaction()) }).await
    }

    /// A topic's figures.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn topic_stats(&self, name: &TopicName) -> Result<TopicStats, Failure> {
        let (owner, clock) = (self.0.addresses.broker_id(), self.0.clock.clone());
        self.0
            .with_topic(name, |topic| async move {
                topic.refresh_oldest_message().await;
                Ok(stats::topic(&topic, &owner, clock.wall_ms()))
            })
            .await
    }

    /// When the oldest message was published that waits for each subscription, in ms since the epoch. Subscriptions that have
    /// consumed everything are left out.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic, or its messages cannot be read.
    #[boxed]
    pub async fn oldest_backlogs(&self, name: &TopicName) -> Result<BTreeMap<String, u64>, Failure> {
        self.0
            .with_topic(name, |topic| async move {
                let mut times = BTreeMap::new();
                for subscription in topic.subscriptions() {
                    let oldest = subscription.oldest_backlog().await?;
                    times.extend(oldest.map(|time| (subscription.name.to_string(), time)));
                }
                Ok(times)
            })
            .await
    }

    /// How a topic lies in the store.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn internal_stats(&self, name: &TopicName) -> Result<InternalStats, Failure> {
        self.0.with_topic(name, |topic| async move { Ok(internal(&topic)) }).await
    }

    /// A topic's properties.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn topic_properties(&self, name: &TopicName) -> Result<BTreeMap<String, String>, Failure> {
        self.0
            .with_topic(name, |topic| async move {
                Ok(topic.log().map(|log| log.properties().into_iter().collect()).unwrap_or_default())
            })
            .await
    }

    /// Replaces a topic's properties.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn set_topic_properties(
        &self,
        name: &TopicName,
        properties: BTreeMap<String, String>,
    ) -> Result<(), Failure> {
        self.0
            .with_topic(name, |topic| async move {
                if let Some(log) = topic.log() {
                    let properties = properties.into_iter().collect();
                    log.set_properties(properties).await.map_err(plerion_topic::Error::from)?;
                }
                Ok(())
            })
            .await
    }

    /// The place of a topic's last message; (−1, −1) if there is none.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn last_position(&self, name: &TopicName) -> Result<Position, Failure> {
        self.0.with_topic(name, |topic| async move { Ok(topic.last_position().unwrap_or(Position::EARLIEST)) }).await
    }

    /// The full names of a namespace's topics, partitions and all, without those of the system.
    ///
    /// # Errors
    /// [`Failure`] when the stores fail.
    #[boxed]
    pub async fn topics(&self, namespace: &NamespaceName, kind: Kind) -> Result<Vec<String>, Failure> {
        let namespace = namespace.clone();
        self.0.on(0, move |shard| async move { listing::topics(&shard, &namespace, kind).await }).await?
    }

    /// Like [`TopicAdmin::topics`], with the system topics and those of health checks.
    ///
    /// # Errors
    /// [`Failure`] when the stores fail.
    #[boxed]
    pub async fn topics_including_system(&self, namespace: &NamespaceName, kind: Kind) -> Result<Vec<String>, Failure> {
        let namespace = namespace.clone();
        self.0
            .on(0, move |shard| async move { listing::with_system_topics(&shard.core, &namespace, kind).await })
            .await?
    }
}
