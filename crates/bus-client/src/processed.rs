//! The handler-side deduplication cache.
//!
//! The server may resend a request for as long as it has no response. Running and unconfirmed requests are therefore
//! never evicted; the limits apply only to responses that the server has confirmed.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use crate::Options;

pub(crate) enum Resolution {
    /// The request is new; run the handler.
    Claimed,
    InFlight,
    Replay(Bytes),
}

#[derive(Default)]
pub(crate) struct ProcessedRequests {
    /// `None` while the handler runs.
    responses: HashMap<Uuid, Option<Bytes>>,
    unconfirmed: VecDeque<Completed>,
    confirmed: VecDeque<Completed>,
    confirmed_bytes: usize,
    completed_count: u64,
}

struct Completed {
    id: Uuid,
    number: u64,
    bytes: usize,
    at: Duration,
}

impl ProcessedRequests {
    pub(crate) fn resolve_or_claim(&mut self, id: Uuid) -> Resolution {
        match self.responses.entry(id) {
            Entry::Occupied(known) => known.get().clone().map_or(Resolution::InFlight, Resolution::Replay),
            Entry::Vacant(new) => {
                new.insert(None);
                Resolution::Claimed
            }
        }
    }

    /// Stores the response if the request was claimed.
    pub(crate) fn complete(&mut self, id: Uuid, response: Bytes, at: Duration) {
        if let Some(slot @ None) = self.responses.get_mut(&id) {
            self.completed_count += 1;
            self.unconfirmed.push_back(Completed { id, number: self.completed_count, bytes: response.len(), at });
            *slot = Some(response);
        }
    }

    pub(crate) fn completed_count(&self) -> u64 {
        self.completed_count
    }

    pub(crate) fn has_unconfirmed(&self) -> bool {
        !self.unconfirmed.is_empty()
    }

    pub(crate) fn unconfirmed(&self) -> impl Iterator<Item = &Bytes> {
        self.unconfirmed.iter().filter_map(|completed| self.responses.get(&completed.id)?.as_ref())
    }

    /// Marks the first `count` responses ever completed as received by the server.
    pub(crate) fn confirm(&mut self, count: u64) {
        while let Some(completed) = self.unconfirmed.pop_front_if(|completed| completed.number <= count) {
            self.confirmed_bytes += completed.bytes;
            self.confirmed.push_back(completed);
        }
    }

    pub(crate) fn evict(&mut self, options: &Options, now: Duration) {
        loop {
            let full = self.confirmed.len() > options.cache_entries || self.confirmed_bytes > options.cache_bytes;
            let evictable = |oldest: &mut Completed| full || now.saturating_sub(oldest.at) >= options.cache_ttl;
            let Some(oldest) = self.confirmed.pop_front_if(evictable) else { return };
            self.confirmed_bytes -= oldest.bytes;
            self.responses.remove(&oldest.id);
        }
    }
}
