//! The state of a topic that exists only in memory and is sent once, at the cut.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use prost::Message;

use super::format::Id;
use crate::{CompactionFigures, CompactionStatus, Subscription, Topic};

#[derive(Clone, PartialEq, Message)]
pub(super) struct Sessions {
    #[prost(message, repeated, tag = "1")]
    readers: Vec<Reader>,
    #[prost(message, repeated, tag = "2")]
    reservations: Vec<Reservation>,
    #[prost(message, optional, tag = "3")]
    compaction: Option<Compaction>,
    /// The seek generations of the subscriptions that have one.
    #[prost(btree_map = "string, uint64", tag = "4")]
    generations: BTreeMap<String, u64>,
}

/// A non-durable subscription.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Reader {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(message, required, tag = "2")]
    pub(crate) mark_delete: Id,
    /// The start position that its client last subscribed with.
    #[prost(message, optional, tag = "3")]
    pub(crate) start: Option<Id>,
    /// Whether a seek has happened since.
    #[prost(bool, tag = "4")]
    pub(crate) sought: bool,
    #[prost(string, repeated, tag = "5")]
    pub(crate) consumers: Vec<String>,
    /// How much longer it is kept without a consumer.
    #[prost(uint64, tag = "6")]
    pub(crate) linger_ms: u64,
}

/// A client that has not reconnected since an earlier move.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Reservation {
    /// `None` for a producer.
    #[prost(string, optional, tag = "1")]
    pub(super) subscription: Option<String>,
    #[prost(string, tag = "2")]
    pub(super) name: String,
    #[prost(uint64, tag = "3")]
    pub(super) remaining_ms: u64,
}

/// See [`CompactionFigures`].
#[derive(Clone, PartialEq, Message)]
struct Compaction {
    #[prost(bool, tag = "1")]
    running: bool,
    #[prost(string, optional, tag = "2")]
    error: Option<String>,
    #[prost(uint64, tag = "3")]
    removed: u64,
    #[prost(uint64, tag = "4")]
    took_ms: u64,
    #[prost(uint64, tag = "5")]
    succeeded: u64,
    #[prost(uint64, tag = "6")]
    failed: u64,
}

impl Compaction {
    fn of(CompactionFigures { status, removed, took, succeeded, failed }: CompactionFigures) -> Option<Self> {
        let (running, error) = match status {
            CompactionStatus::NotRun => return None,
            CompactionStatus::Running => (true, None),
            CompactionStatus::Success => (false, None),
            CompactionStatus::Failed(error) => (false, Some(error)),
        };
        let took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        Some(Self { running, error, removed, took_ms, succeeded, failed })
    }

    fn into_stats(self) -> CompactionFigures {
        let Self { running, error, removed, took_ms, succeeded, failed } = self;
        let status = match error {
            Some(error) => CompactionStatus::Failed(error),
            None if running => CompactionStatus::Running,
            None => CompactionStatus::Success,
        };
        CompactionFigures { status, removed, took: Duration::from_millis(took_ms), succeeded, failed }
    }
}

impl Topic {
    pub(super) fn export_sessions(&self) -> Option<Sessions> {
        let subscriptions = self.subscriptions.borrow();
        let sought = subscriptions.values().filter(|one| one.generation.get() > 0);
        let sessions = Sessions {
            generations: sought.map(|one| (one.name.to_string(), one.generation.get())).collect(),
            readers: subscriptions.values().filter_map(|one| one.export_reader()).collect(),
            reservations: self.export_reservations(),
            compaction: Compaction::of(self.compaction()),
        };
        (sessions != Sessions::default()).then_some(sessions)
    }

    pub(super) fn import_sessions(self: &Rc<Self>, sessions: Sessions) {
        sessions.readers.into_iter().for_each(|reader| Subscription::import_reader(self, reader));
        sessions.reservations.into_iter().for_each(|reservation| self.import_reservation(reservation));
        for (name, generation) in sessions.generations {
            self.subscription(&name).iter().for_each(|subscription| subscription.generation.set(generation));
        }
        self.compaction.replace(sessions.compaction.map(Compaction::into_stats).unwrap_or_default());
    }

    /// Continues what the previous owner had in progress, when this broker begins to serve the topic.
    pub(super) fn resume_sessions(self: &Rc<Self>) {
        self.start_reservations();
        if let Some(log) = self.log().filter(|_| self.is_compacting()) {
            self.spawn_compaction(log.clone());
        }
    }
}
