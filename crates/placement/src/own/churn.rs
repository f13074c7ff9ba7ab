//! Detects bursty load: sudden changes that looked lasting keep being reversed.

use serde::{Deserialize, Serialize};

/// Time constant, in seconds, with which changes are forgotten.
const MEMORY: f64 = 1_800.0;

/// The load is bursty when this share of it both comes and goes per second …
const BURSTY_RATE: f64 = 5e-5;

/// … and at least this share in total.
const BURSTY_SHARE: f64 = 0.005;

/// Changes in one direction that are below this share of those in the other are the side effects of a step.
const MIN_REVERSED: f64 = 0.1;

/// Changes at most this many seconds after the first one belong to the same episode.
const EPISODE: u32 = 10;

/// An episode that starts or stops this share of all load, and nothing in the other direction, is the whole cluster
/// starting or stopping. That says nothing about balance.
const CLUSTER_WIDE: f64 = 0.8;

/// Traffic size that was added and removed.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Changes {
    added: f64,
    removed: f64,
}

/// Recent sudden load changes.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Churn {
    past: Changes,
    /// The current episode and its start, in seconds since 1970.
    episode: Option<(Changes, u32)>,
    /// The largest rise of one bundle, decayed like `past`. One bundle that takes over the load of others is a step.
    largest_rise: f64,
    /// Seconds that `past` covers, decayed like it.
    observed: f64,
    /// The current traffic size of the cluster.
    total: f64,
}

impl Churn {
    /// Records that a bundle's traffic size changed suddenly.
    pub(super) fn record(&mut self, change: f64, now: u32) {
        let (changes, _) = self.episode.get_or_insert_with(|| (Changes::default(), now));
        self.largest_rise = self.largest_rise.max(change);
        changes.added += change.max(0.0);
        changes.removed -= change.min(0.0);
    }

    /// Advances the time by `elapsed` seconds, to `now`.
    pub(super) fn advance(&mut self, elapsed: f64, total: f64, now: u32) {
        let kept = (-elapsed / MEMORY).exp();
        self.past = Changes { added: self.past.added * kept, removed: self.past.removed * kept };
        self.largest_rise *= kept;
        self.observed = (self.observed * kept + elapsed).min(MEMORY);
        self.total = total;
        let Some((changes, _)) = self.episode.take_if(|(_, start)| now.abs_diff(*start) >= EPISODE) else { return };
        let net = changes.added - changes.removed;
        if net.abs() < CLUSTER_WIDE * total.max(total - net) {
            self.past.added += changes.added;
            self.past.removed += changes.removed;
        }
    }

    pub(super) fn is_bursty(&self) -> bool {
        let (current, _) = self.episode.unwrap_or_default();
        let (added, removed) = (self.past.added + current.added, self.past.removed + current.removed);
        let reversed = removed.min(added - self.largest_rise);
        reversed > MIN_REVERSED * added.max(removed)
            && reversed > self.total * BURSTY_SHARE.max(BURSTY_RATE * self.observed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies one change a minute to a load of 100.
    fn after(changes: &[f64]) -> Churn {
        let (mut churn, mut total) = (Churn::default(), 100.0);
        for (minute, change) in (0..).zip(changes) {
            total += change;
            churn.record(*change, 60 * minute);
            churn.advance(60.0, total, 60 * (minute + 1));
        }
        churn
    }

    #[test]
    fn only_reversed_changes_make_the_load_bursty() {
        assert!(!after(&[20.0, 20.0, 20.0]).is_bursty());
        assert!(!after(&[2.0, -30.0, -30.0, 60.0]).is_bursty());
        assert!(after(&[20.0, -20.0, 20.0]).is_bursty());
    }

    #[test]
    fn stopping_and_starting_all_load_is_not_bursty() {
        assert!(!after(&[-100.0, 100.0, -100.0, 100.0]).is_bursty());
    }

    #[test]
    fn bursts_are_forgotten() {
        let mut churn = after(&[20.0, -20.0, 20.0]);
        churn.advance(3_600.0, 100.0, 4_000);
        assert!(!churn.is_bursty());
    }
}
