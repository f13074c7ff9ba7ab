//! Exponential back-off with jitter.

use std::time::Duration;

use crate::{Error, random};

/// The delays between connection attempts. The default doubles from 500 ms to 30 s, ±20 %, and never gives up.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Backoff {
    base: Duration,
    max: Duration,
    jitter: f64,
    max_attempts: u32,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { base: Duration::from_millis(500), max: Duration::from_secs(30), jitter: 0.2, max_attempts: u32::MAX }
    }
}

impl Backoff {
    /// Creates a back-off that doubles from `base` to `max`; each delay varies by up to the fraction `jitter`.
    pub fn new(base: Duration, max: Duration, jitter: f64) -> Result<Self, Error> {
        if base.is_zero() || max < base || !(0.0..=1.0).contains(&jitter) {
            return Err(Error::InvalidOption("back-off requires 0 < base <= max and a jitter between 0 and 1"));
        }
        Ok(Self { base, max, jitter, ..Self::default() })
    }

    /// Gives up after this many consecutive failed reconnects.
    #[must_use]
    pub fn max_attempts(self, max_attempts: u32) -> Self {
        Self { max_attempts, ..self }
    }

    /// Returns the delay before `attempt`, counted from 1, or `None` to give up.
    pub fn delay(&self, attempt: u32) -> Option<Duration> {
        let delay = self.base.saturating_mul(2u32.saturating_pow(attempt.saturating_sub(1))).min(self.max);
        let seconds = delay.as_secs_f64() * (1.0 + self.jitter * random::spread());
        (attempt <= self.max_attempts).then(|| Duration::try_from_secs_f64(seconds).unwrap_or(delay))
    }
}
