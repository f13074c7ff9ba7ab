//! The producers and consumers of a connection.

use std::sync::Arc;
use std::time::Duration;

use plerion_resources::names::TopicName;
use plerion_topic::{ConnectionId, ConsumerKey, ProducerKey};
use plerion_wire::proto;
use rustc_hash::FxHashMap;

/// So many closed producer ids are remembered without a look at how old they are.
const REMEMBERED: usize = 64;

/// The producers and consumers a client has opened on one connection, by the ids it chose.
#[derive(Default)]
pub(crate) struct Attachments {
    pub(crate) producers: FxHashMap<u64, Attached<ProducerKey, Produces>>,
    pub(crate) consumers: FxHashMap<u64, Attached<ConsumerKey, Arc<Consumes>>>,
    /// Where consumers were that were sent on to another broker: what their clients had acknowledged by then may still come.
    pub(crate) departed: FxHashMap<u64, Attached<ConsumerKey, Arc<Consumes>>>,
    /// Producers that were sent on to another broker: a close that crossed the notification is forwarded there.
    pub(crate) departed_producers: FxHashMap<u64, Attached<ProducerKey, Produces>>,
    /// When producers were closed, by their ids: SENDs may still be on their way to them, and do no harm.
    closed_producers: FxHashMap<u64, Duration>,
    /// At so many of them the old ones are forgotten.
    next_sweep: usize,
    next_ticket: u64,
}

/// What a producer publishes to, and what its client was told.
pub(crate) struct Produces {
    pub(crate) topic: TopicName,
    pub(crate) success: proto::CommandProducerSuccess,
}

/// What a consumer consumes.
#[derive(Debug)]
pub(crate) struct Consumes {
    pub(crate) topic: TopicName,
    pub(crate) subscription: String,
    pub(crate) name: String,
    pub(crate) read_compacted: bool,
}

/// Where a producer or a consumer is.
pub(crate) enum Attached<K, R> {
    /// It is being opened; whoever finishes with another ticket came too late.
    Opening(Ticket),
    /// It is open at shard `home`.
    Open { home: u16, key: K, reply: R },
}

/// Sets one attempt to open something apart from all others on its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket(pub(super) u64);

/// An attempt of a client to open something.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    pub(crate) connection: ConnectionId,
    /// The id the client chose for what it opens.
    pub(crate) id: u64,
    pub(crate) request_id: u64,
    pub(crate) ticket: Ticket,
}

impl Attempt {
    /// Puts what was opened, if it was, where the attempt was noted; false if the client has lost interest.
    pub(crate) fn settle<K: Copy, R>(
        &self,
        slots: &mut FxHashMap<u64, Attached<K, R>>,
        opened: Option<Attached<K, R>>,
    ) -> bool {
        let wanted = matches!(slots.get(&self.id), Some(Attached::Opening(current)) if *current == self.ticket);
        match opened {
            _ if !wanted => {}
            Some(opened) => {
                slots.insert(self.id, opened);
            }
            None => {
                slots.remove(&self.id);
            }
        }
        wanted
    }
}

/// Forgets what is open under `id` and returns it; `None` if that is not what is at `place`: its client has closed that already.
pub(crate) fn forget<K: Copy + PartialEq, R>(
    slots: &mut FxHashMap<u64, Attached<K, R>>,
    id: u64,
    place: (u16, K),
) -> Option<Attached<K, R>> {
    let found = slots.get(&id).and_then(Attached::place) == Some(place);
    if found { slots.remove(&id) } else { None }
}

impl<K: Copy, R> Attached<K, R> {
    /// Shard and key, once it is open.
    pub(crate) fn place(&self) -> Option<(u16, K)> {
        match self {
            Self::Opening(_) => None,
            Self::Open { home, key, .. } => Some((*home, *key)),
        }
    }
}

impl Attachments {
    /// Returns the consumer `id`, even if it has been sent on to another broker.
    pub(crate) fn consumer(&self, id: u64) -> Option<&Attached<ConsumerKey, Arc<Consumes>>> {
        self.consumers.get(&id).or_else(|| self.departed.get(&id))
    }

    /// A ticket that was never given before on this connection.
    pub(crate) fn ticket(&mut self) -> Ticket {
        self.next_ticket += 1;
        Ticket(self.next_ticket)
    }

    /// Remembers that producer `id` was closed at `now`.
    pub(crate) fn producer_closed(&mut self, id: u64, now: Duration) {
        self.closed_producers.insert(id, now);
    }

    /// Forgets the producers that were closed more than `within` before `now`, if it is worth the effort: over many
    /// calls, each costs next to nothing. Whoever opens a producer calls this, and so bounds what is remembered.
    pub(crate) fn forget_closed(&mut self, now: Duration, within: Duration) {
        if self.closed_producers.len() >= self.next_sweep.max(REMEMBERED) {
            self.closed_producers.retain(|_, at| now.saturating_sub(*at) < within);
            self.departed_producers.retain(|id, _| self.closed_producers.contains_key(id));
            self.next_sweep = 2 * self.closed_producers.len();
        }
    }

    /// Whether producer `id` was closed less than `within` before `now`.
    pub(crate) fn was_closed(&self, id: u64, now: Duration, within: Duration) -> bool {
        self.closed_producers.get(&id).is_some_and(|at| now.saturating_sub(*at) < within)
    }

    /// Takes it into account that the client was not read from for so long: what it sent before it knew that a producer
    /// was closed arrives that much later.
    pub(crate) fn not_read_for(&mut self, pause: Duration) {
        for at in self.closed_producers.values_mut() {
            *at += pause;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn closed_producers_are_remembered_by_age_however_many_there_are() {
        let mut attachments = Attachments::default();
        for id in 0..1_000 {
            attachments.forget_closed(SECOND, 30 * SECOND);
            attachments.producer_closed(id, SECOND);
        }
        assert!((0..1_000).all(|id| attachments.was_closed(id, 30 * SECOND, 30 * SECOND)));
        assert!(!attachments.was_closed(0, 31 * SECOND, 30 * SECOND), "too long ago");
        attachments.not_read_for(5 * SECOND);
        assert!(attachments.was_closed(0, 35 * SECOND, 30 * SECOND), "nothing was read meanwhile");
    }

    #[test]
    fn what_is_remembered_does_not_grow_with_time() {
        let mut attachments = Attachments::default();
        for id in 0..10_000_u32 {
            let now = id * SECOND;
            attachments.forget_closed(now, 30 * SECOND);
            attachments.producer_closed(u64::from(id), now);
            assert!(attachments.closed_producers.len() <= 2 * REMEMBERED);
        }
    }
}
