//! Recognises noise that is independent from one report to the next, such as that of counting messages for one second.
//!
//! `wavering` assumes slow noise until it has seen minutes of it, and so overestimates jitter about tenfold. A live cluster
//! would then tolerate an empty broker. The two are told apart within seconds: under slow noise a smoothed level keeps its
//! direction between reports, and under jitter it does not.

use serde::{Deserialize, Serialize};

use super::slot::QUICK;

/// Reports per broker that an estimate needs, and that it remembers.
const MIN_REPORTS: f64 = 15.0;
const MAX_REPORTS: f64 = 60.0;

/// Successive changes of a level correlate by about 0.8 under slow noise, and by −0.1 under jitter.
const MAX_CORRELATION: f64 = 0.3;

/// Smaller changes of utilisation are rounding errors.
const MIN_CHANGE: f64 = 1e-4;

/// Allows for tails heavier than a normal distribution's.
const SAFETY_FACTOR: f64 = 1.3;

/// Moments of the changes of the brokers' smoothed utilisation.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Jitter {
    square: f64,
    /// Mean product of successive changes.
    product: f64,
    /// Reports per broker.
    reports: f64,
}

impl Jitter {
    /// Adds the two latest changes of one of `brokers` brokers.
    pub(super) fn add(&mut self, previous: f64, change: f64, brokers: f64) {
        self.reports = (self.reports + brokers.recip()).min(MAX_REPORTS);
        let weight = (self.reports * brokers).recip();
        // Squaring the earlier change keeps the onset of a step from looking uncorrelated.
        self.square += (previous * previous - self.square) * weight;
        self.product += (previous * change - self.product) * weight;
    }

    /// Returns the standard deviation of a broker's smoothed utilisation, if the noise is jitter.
    pub(super) fn deviation(&self) -> Option<f64> {
        let is_measured = self.reports >= MIN_REPORTS && self.square > MIN_CHANGE * MIN_CHANGE;
        (is_measured && self.product < MAX_CORRELATION * self.square)
            .then(|| SAFETY_FACTOR * (self.square * f64::from(QUICK) / 2.0).sqrt())
    }

    /// Returns the standard deviation of a broker's mean utilisation over `seconds`, if the noise is jitter.
    pub(super) fn deviation_of_mean(&self, seconds: u32) -> Option<f64> {
        let smoothed_over = 2.0 * f64::from(QUICK) - 1.0;
        Some(self.deviation()? * (smoothed_over / (f64::from(seconds) + smoothed_over)).sqrt())
    }
}
