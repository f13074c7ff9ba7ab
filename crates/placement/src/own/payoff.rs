//! Tracks whether past moves paid off, and backs off when they did not.
//!
//! The first move opens a trial. While it runs, the peak utilisation is compared with what it would be had no bundle moved.
//! A trial that does not earn back its moves raises the back-off, and one that does lowers it. Each step doubles the price
//! of a move under bursty load; from the second step on, any load is treated as bursty.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::OwnBalancer;
use super::decide::COST_OF_ALL;
use super::replay::{Amounts, peak_share, scaled};

/// Seconds that a trial runs.
const TRIAL_DURATION: f64 = 600.0;

/// A trial fails if it has earned less than this share of its cost. Plans may take twice its duration to pay off.
const MIN_RETURN: f64 = 0.5;

/// Seconds without a trial after which the back-off decreases by one step.
const RECOVERY_INTERVAL: f64 = 1_800.0;

/// The price of a move doubles at most this many times.
const MAX_BACK_OFF: u8 = 3;

/// Moves whose effect is being measured. Gain and cost are in utilisation × seconds.
#[derive(Clone, Debug, Default)]
struct Trial {
    /// The broker that owned each moved slot when the trial began.
    origins: BTreeMap<u32, u32>,
    gain: f64,
    cost: f64,
}

/// The track record of the policy. Only the back-off affects a decision, so only it is part of a snapshot.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Payoff {
    back_off: u8,
    #[serde(skip)]
    trial: Option<Trial>,
    /// Seconds since a trial began or the back-off was last reviewed.
    #[serde(skip)]
    elapsed: f64,
}

impl Payoff {
    /// Returns the factor on the cost of a move.
    pub(super) fn price_factor(&self) -> f64 {
        f64::from(1_u8 << self.back_off.min(MAX_BACK_OFF))
    }

    /// Returns whether moves have failed to pay off repeatedly.
    pub(super) fn is_poor(&self) -> bool {
        self.back_off >= 2
    }

    /// Records that a bundle with this share of all load left the broker `from`.
    pub(super) fn record_move(&mut self, slot: u32, from: u32, share: f64) {
        if self.trial.is_none() {
            self.elapsed = 0.0;
        }
        let trial = self.trial.get_or_insert_default();
        trial.origins.entry(slot).or_insert(from);
        trial.cost += COST_OF_ALL * share;
    }

    /// Removes a slot from the trial and returns its original broker, if it moved.
    pub(super) fn forget(&mut self, slot: u32) -> Option<u32> {
        self.trial.as_mut()?.origins.remove(&slot)
    }

    /// Ends the trial without a result, because the old placement is no longer possible.
    pub(super) fn cancel(&mut self) {
        self.trial = None;
    }

    /// Adds `seconds` during which the moves lowered the peak utilisation by `gain`.
    fn advance(&mut self, seconds: f64, gain: f64) {
        self.elapsed += seconds;
        if let Some(trial) = &mut self.trial {
            trial.gain += gain * seconds;
        }
        if self.elapsed < if self.trial.is_some() { TRIAL_DURATION } else { RECOVERY_INTERVAL } {
            return;
        }
        self.elapsed = 0.0;
        self.back_off = match self.trial.take() {
            Some(trial) if trial.gain < MIN_RETURN * trial.cost => self.back_off.min(MAX_BACK_OFF - 1) + 1,
            _ => self.back_off.saturating_sub(1),
        };
    }
}

impl OwnBalancer {
    /// Credits the running trial with the latest frame, which stands for `seconds`.
    pub(super) fn track_payoff(&mut self, seconds: f64) {
        let gain = self.payoff.trial.as_ref().map_or(0.0, |trial| self.current_gain(trial));
        self.payoff.advance(seconds, gain);
    }

    /// Returns how much higher the peak utilisation would be now without the trial's moves.
    fn current_gain(&self, trial: &Trial) -> f64 {
        let mut used: Vec<Amounts> = self.brokers.iter().map(|broker| broker.measured()).collect();
        let peak = |used: &[Amounts]| {
            let brokers = self.brokers.iter().zip(used).filter(|(broker, _)| broker.counts());
            brokers.map(|(broker, used)| peak_share(used, &broker.unit_shares())).fold(0.0, f64::max)
        };
        let actual = peak(&used);
        for (slot, origin) in &trial.origins {
            let load = scaled(self.active_load(*slot), self.history.factors(*slot).next_back().unwrap_or(0.0));
            for (broker, sign) in [(self.slots[*slot as usize].owner, -1.0), (*origin, 1.0)] {
                if let Some(used) = used.get_mut(broker as usize) {
                    used.iter_mut().zip(load).for_each(|(used, load)| *used += sign * load);
                }
            }
        }
        peak(&used) - actual
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn price_after_trial(payoff: &mut Payoff, gain: f64) -> f64 {
        payoff.record_move(0, 0, 0.1);
        payoff.advance(TRIAL_DURATION, gain);
        payoff.price_factor()
    }

    #[test]
    fn price_doubles_after_a_loss_and_recovers_with_gains_or_time() {
        let mut payoff = Payoff::default();
        let prices = [0.0, -0.1, 0.0, 0.0, 0.1].map(|gain| price_after_trial(&mut payoff, gain));
        assert_eq!(prices, [2.0, 4.0, 8.0, 8.0, 4.0]);
        assert!(payoff.is_poor());
        payoff.advance(RECOVERY_INTERVAL, 0.0);
        assert!(!payoff.is_poor());
    }
}
