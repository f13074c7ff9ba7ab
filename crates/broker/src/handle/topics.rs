//! What administrators do with topics.

use std::collections::BTreeMap;

use plerion_resources::names::{NamespaceName, TopicName};
use plerion_subscription::{Layout, Position};
use plerion_topic::{CompactionFigures, Topic};
use serde::Serialize;

use super::Handle;
use crate::boxed;
use crate::failure::Failure;
use crate::listing::{self, Kind};
use crate::stats::{self, TopicStats, timestamp};

/// How a topic lies in the store, under the names of Pulsar's REST interface.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names are those of Pulsar's PersistentTopicInternalStats and mean the same")]
pub struct InternalStats {
    pub entries_added_counter: u64,
    pub number_of_entries: u64,
    pub total_size: u64,
    pub current_ledger_entries: u64,
    pub current_ledger_size: u64,
    pub last_confirmed_entry: String,
    pub state: &'static str,
    pub ledgers: Vec<LedgerStats>,
    pub cursors: BTreeMap<String, CursorStats>,
    pub schema_ledgers: Vec<LedgerStats>,
    pub waiting_cursors_count: u64,
    pub pending_add_entries_count: u64,
    pub last_ledger_created_timestamp: String,
    /// All −1 if there is none.
    pub compacted_ledger: CompactedLedgerStats,
}

/// The ledger of what compaction left.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names are those of Pulsar's LedgerInfo and mean the same")]
pub struct CompactedLedgerStats {
    pub ledger_id: i64,
    pub entries: i64,
    pub size: i64,
    pub offloaded: bool,
    pub under_replicated: bool,
}

/// One ledger of a topic.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names are those of Pulsar's LedgerInfo and mean the same")]
pub struct LedgerStats {
    pub ledger_id: u64,
    pub entries: u64,
    pub size: u64,
    pub offloaded: bool,
    pub under_replicated: bool,
}

/// One cursor of a topic.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names are those of Pulsar's CursorStats and mean the same")]
pub struct CursorStats {
    pub mark_delete_position: String,
    pub read_position: String,
    pub number_of_entries_since_first_not_acked_message: u64,
    pub individually_deleted_messages: String,
    pub total_non_contiguous_deleted_messages_range: usize,
    pub messages_consumed_counter: u64,
    pub state: &'static str,
    pub active: bool,
    pub waiting_read_op: bool,
    pub pending_read_ops: u32,
    pub subscription_have_pending_read: bool,
    pub subscription_have_pending_replay_read: bool,
    /// Cursors have no ledgers of their own: what they know is in their bundle's state log.
    pub cursor_ledger: i64,
    pub cursor_ledger_last_entry: i64,
    pub last_ledger_switch_timestamp: String,
    pub properties: BTreeMap<String, String>,
}

impl Handle {
    /// Makes a topic that is not partitioned, durably.
    ///
    /// # Errors
    /// [`Failure`] when it is there already.
    #[boxed]
    pub async fn create_topic(&self, name: &TopicName, properties: BTreeMap<String, String>) -> Result<(), Failure> {
        self.core().namespaces.require(name.namespace()).await?;
        if self.core().topic_exists(name).await? || self.resources().topics().partitioned(name).await?.is_some() {
            return Err(Failure::exists("This topic already exists"));
        }
        self.at(name, move |shard, name| async move { shard.create(&name, properties).await }).await
    }

    /// Makes sure that the namespace of `name` may have `more` partitions of it.
    ///
    /// # Errors
    /// [`Failure`] when that is too many.
    #[boxed]
    pub async fn check_room(&self, name: &TopicName, more: u32) -> Result<(), Failure> {
        self.core().check_room(name, more).await
    }

    /// Deletes a topic that is not partitioned, or one partition.
    ///
    /// # Errors
    /// [`Failure`] when it is not there, or in use and not to be deleted by force.
    #[boxed]
    pub async fn delete_topic(&self, name: &TopicName, force: bool) -> Result<(), Failure> {
        self.at(name, move |shard, name| async move { shard.delete(&name, force).await }).await
    }

    /// Compares every backlog with its quota now, not when it is due.
    ///
    /// # Errors
    /// [`Failure`] when the broker stops.
    #[boxed]
    pub async fn check_backlog_quotas(&self) -> Result<(), Failure> {
        for home in 0..self.core().doors.count() {
            let home = u16::try_from(home).unwrap_or(u16::MAX);
            self.on(home, |shard| async move { crate::upkeep::enforce_quotas(&shard).await }).await?;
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
        crate::unattended::round(self.core()).await
    }

    /// Closes a topic, so that its clients come back and it is opened anew.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn unload_topic(&self, name: &TopicName) -> Result<(), Failure> {
        self.require_topic(name).await?;
        self.at(name, |shard, name| async move {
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
        self.with_topic(name, |topic| async move { Ok(topic.terminate().await?) }).await
    }

    /// Begins to compact a topic.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic, or it is being compacted.
    #[boxed]
    pub async fn compact_topic(&self, name: &TopicName) -> Result<(), Failure> {
        self.with_topic(name, |topic| async move { Ok(topic.compact()?) }).await
    }

    /// How compactions of a topic went.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn compaction(&self, name: &TopicName) -> Result<CompactionFigures, Failure> {
        self.with_topic(name, |topic| async move { Ok(topic.compaction()) }).await
    }

    /// A topic's figures.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn topic_stats(&self, name: &TopicName) -> Result<TopicStats, Failure> {
        let owner = self.broker_id();
        self.with_topic(name, |topic| async move { Ok(stats::topic(&topic, &owner)) }).await
    }

    /// When the oldest message was published that waits for each subscription, in ms since the epoch. Subscriptions that have
    /// consumed everything are left out.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic, or its messages cannot be read.
    #[boxed]
    pub async fn oldest_backlogs(&self, name: &TopicName) -> Result<BTreeMap<String, u64>, Failure> {
        self.with_topic(name, |topic| async move {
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
        self.with_topic(name, |topic| async move {
            internal(&topic).ok_or_else(|| Failure::not_allowed("a non-persistent topic has no storage"))
        })
        .await
    }

    /// A topic's properties.
    ///
    /// # Errors
    /// [`Failure`] when there is no such topic.
    #[boxed]
    pub async fn topic_properties(&self, name: &TopicName) -> Result<BTreeMap<String, String>, Failure> {
        self.with_topic(name, |topic| async move {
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
        self.with_topic(name, |topic| async move {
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
        self.with_topic(name, |topic| async move { Ok(topic.last_position().unwrap_or(Position::EARLIEST)) }).await
    }

    /// The full names of a namespace's topics, partitions and all, without those of the system.
    ///
    /// # Errors
    /// [`Failure`] when the stores fail.
    #[boxed]
    pub async fn topics(&self, namespace: &NamespaceName, kind: Kind) -> Result<Vec<String>, Failure> {
        let namespace = namespace.clone();
        self.on(0, move |shard| async move { listing::topics(&shard, &namespace, kind).await }).await?
    }
}

fn internal(topic: &Topic) -> Option<InternalStats> {
    let log = topic.log()?;
    let stats = log.stats();
    let current = stats.ledgers.last();
    let cursors = topic.subscriptions().into_iter().map(|subscription| {
        let figures = subscription.figures();
        let runs = subscription.acked_runs();
        let runs: Vec<_> = runs
            .iter()
            .map(|(from, to)| format!("({}:{}..{}:{}]", from.ledger, from.entry - 1, to.ledger, to.entry))
            .collect();
        let waits = subscription.consumer_count() > 0 && figures.read_position > log.last();
        let cursor = CursorStats {
            mark_delete_position: figures.mark_delete.to_string(),
            read_position: figures.read_position.to_string(),
            number_of_entries_since_first_not_acked_message: figures.backlog,
            individually_deleted_messages: format!("[{}]", runs.join(",")),
            total_non_contiguous_deleted_messages_range: runs.len(),
            messages_consumed_counter: topic.published.entries.get().saturating_sub(figures.backlog),
            state: "Open",
            active: subscription.consumer_count() > 0,
            waiting_read_op: waits,
            pending_read_ops: 0,
            subscription_have_pending_read: waits,
            subscription_have_pending_replay_read: false,
            cursor_ledger: -1,
            cursor_ledger_last_entry: -1,
            last_ledger_switch_timestamp: timestamp(0),
            properties: subscription.properties.borrow().clone().into_iter().collect(),
        };
        (subscription.name.to_string(), cursor)
    });
    Some(InternalStats {
        entries_added_counter: topic.published.entries.get(),
        number_of_entries: stats.entries,
        total_size: stats.bytes,
        current_ledger_entries: current.map_or(0, |ledger| ledger.entries),
        current_ledger_size: current.map_or(0, |ledger| ledger.bytes),
        last_confirmed_entry: log.last().to_string(),
        state: if log.terminated().is_some() { "Terminated" } else { "LedgerOpened" },
        ledgers: stats
            .ledgers
            .iter()
            .map(|ledger| LedgerStats {
                ledger_id: ledger.id.0,
                entries: ledger.entries,
                size: ledger.bytes,
                offloaded: false,
                under_replicated: false,
            })
            .collect(),
        cursors: cursors.collect(),
        schema_ledgers: Vec::new(),
        waiting_cursors_count: topic.subscriptions().iter().filter(|one| one.consumer_count() > 0).count() as u64,
        pending_add_entries_count: 0,
        // A ledger is made when the one before it is sealed.
        last_ledger_created_timestamp: timestamp(
            stats.ledgers.iter().filter_map(|one| one.sealed_ms).max().unwrap_or(0),
        ),
        compacted_ledger: {
            let shown = |number: Option<u64>| number.map_or(-1, |number| i64::try_from(number).unwrap_or(i64::MAX));
            let compacted = log.compacted();
            CompactedLedgerStats {
                ledger_id: shown(compacted.map(|one| one.ledger.0)),
                entries: shown(compacted.map(|one| one.entries)),
                size: shown(compacted.map(|one| one.bytes)),
                offloaded: false,
                under_replicated: false,
            }
        },
    })
}
