//! The longest entry that the bookies accept.
//!
//! Bookies do not advertise their `nettyMaxFrameSizeBytes`: they close the connection on a longer frame, which fails the
//! ledger. So that each resend does not cost another ledger, the limit is lowered for a while when that happens twice.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// Shorter entries are never blamed for a closed connection.
const MIN_SUSPECT_BYTES: usize = 64 << 10;
/// How long a rejection is remembered, in seconds. The bookies may have been reconfigured afterwards.
const MEMORY_SECONDS: u64 = 600;

/// The entry size limit shared by all shards. Races only delay or repeat a change of the limit.
pub(super) struct EntryLimit {
    configured: usize,
    /// The limit of a bookie with BookKeeper's default settings.
    bookie_default: usize,
    longest_accepted: AtomicUsize,
    lowered: AtomicUsize,
    /// When the last rejection is forgotten, in seconds of the monotonic clock.
    expiry: AtomicU64,
}

impl EntryLimit {
    pub(super) fn new(configured: usize, bookie_default: usize) -> Self {
        Self {
            configured,
            bookie_default,
            longest_accepted: AtomicUsize::new(MIN_SUSPECT_BYTES),
            lowered: AtomicUsize::new(configured),
            expiry: AtomicU64::new(0),
        }
    }

    pub(super) fn configured(&self) -> usize {
        self.configured
    }

    /// Returns the limit in force. Called for every message, so the clock is read only if the limit was lowered.
    pub(super) fn current(&self, now: impl FnOnce() -> Duration) -> usize {
        let lowered = self.lowered.load(Relaxed);
        if lowered < self.configured && now().as_secs() < self.expiry.load(Relaxed) { lowered } else { self.configured }
    }

    /// Records that the bookies stored an entry of `size` bytes.
    pub(super) fn accepted(&self, size: usize) {
        if size > MIN_SUSPECT_BYTES {
            self.longest_accepted.fetch_max(size, Relaxed);
        }
    }

    /// Records that reachable bookies closed their connections on an entry of `size` bytes. Returns the new limit, if any.
    pub(super) fn rejected(&self, size: usize, now: Duration) -> Option<usize> {
        let accepted = self.longest_accepted.load(Relaxed);
        if size <= accepted {
            return None;
        }
        let repeated = now.as_secs() < self.expiry.swap(now.as_secs() + MEMORY_SECONDS, Relaxed);
        let limit = repeated.then(|| self.bookie_default.clamp(accepted, size - 1));
        self.lowered.store(limit.unwrap_or(self.configured), Relaxed);
        limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn second_rejection_lowers_the_limit_until_it_expires() {
        let (limit, at) = (EntryLimit::new(10 * MIB, 5 * MIB), Duration::from_secs);
        assert_eq!(limit.rejected(6 * MIB, at(1)), None);
        assert_eq!(limit.rejected(6 * MIB, at(2)), Some(5 * MIB));
        assert_eq!(limit.current(|| at(601)), 5 * MIB);
        assert_eq!(limit.current(|| at(602)), 10 * MIB);
        assert_eq!(limit.rejected(6 * MIB, at(700)), None);
        assert_eq!(limit.current(|| at(701)), 10 * MIB);
    }

    #[test]
    fn sizes_that_bookies_have_accepted_are_never_blamed() {
        let limit = EntryLimit::new(10 * MIB, 5 * MIB);
        limit.accepted(7 * MIB);
        let outcomes = [7, 7, 8, 8].map(|size| limit.rejected(size * MIB, Duration::ZERO));
        assert_eq!(outcomes, [None, None, None, Some(7 * MIB)]);
    }
}
