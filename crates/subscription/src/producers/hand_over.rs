//! Producers that were registered at another broker: their names, their access and their places in the queue are kept for
//! them for a while.

use std::collections::BTreeSet;

use super::{Producer, ProducerKey, Producers, Promotion};

/// Whether `newcomer` is `other`, which was registered elsewhere: it has the name, and comes from the same client or never
/// told the name to anybody.
pub(super) fn returns(absent: &BTreeSet<ProducerKey>, newcomer: &Producer, other: &Producer) -> bool {
    absent.contains(&other.key)
        && newcomer.name == other.name
        && (newcomer.client == other.client || !(newcomer.user_provided_name && other.user_provided_name))
}

impl Producers {
    /// Everyone, and whether it waits: in the order in which [`reserve`](Self::reserve) is to be told.
    pub fn all(&self) -> impl Iterator<Item = (&Producer, bool)> {
        let connected = self.connected.values().map(|producer| (producer, false));
        connected.chain(self.waiting.iter().map(|producer| (producer, true)))
    }

    /// Grows whenever somebody comes or goes.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Keeps the place of a producer that is registered elsewhere, until it comes or [`forget_absent`](Self::forget_absent).
    pub fn reserve(&mut self, producer: &Producer, waits: bool) {
        let key = ProducerKey(u64::MAX - self.absent.len() as u64);
        let kept = Producer { key, ..producer.clone() };
        self.absent.insert(key);
        if waits {
            self.waiting.push_back(kept);
            return;
        }
        if kept.access != super::Access::Shared {
            self.exclusive = Some(key);
        }
        self.connected.insert(key, kept);
    }

    /// Returns the producers whose places are reserved and that have not reconnected.
    pub fn absent(&self) -> impl Iterator<Item = &Producer> {
        self.all().map(|(producer, _)| producer).filter(|producer| self.absent.contains(&producer.key))
    }

    /// Waits no longer for producers that were registered elsewhere. Names the waiting producer that may publish now, if any.
    pub fn forget_absent(&mut self) -> Option<Promotion> {
        let absent = std::mem::take(&mut self.absent);
        self.waiting.retain(|waiter| !absent.contains(&waiter.key));
        let mut next = None;
        for key in absent.into_iter().filter(|key| self.connected.contains_key(key)).collect::<Vec<_>>() {
            next = self.remove(key).or(next);
        }
        next
    }
}
