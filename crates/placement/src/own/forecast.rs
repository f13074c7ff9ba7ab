//! Forecasts what a move will gain from what it would have gained in the recorded frames.

use super::history::{FRAME_INTERVAL, History};

/// Standard errors that are subtracted from a mean gain. The best of many candidates is partly luck.
const CONFIDENCE: f64 = 3.0;

/// A pattern that has held for some time is expected to hold this many times as long …
const EXTRAPOLATION: f64 = 2.0;

/// … but at most this many seconds.
const MAX_HORIZON: f64 = 1_800.0;

/// The recent window covers this many load changes, and at least the minimum in seconds.
const RECENT_CHANGES: f64 = 12.0;
const MIN_RECENT_SPAN: f64 = 60.0;

/// The share of the margin of error that an optimistic forecast subtracts.
const OPTIMISTIC_MARGIN: f64 = 0.1;

/// Up to this many samples predict nothing: their margin of error is a whole broker.
const MIN_SAMPLES: f64 = 2.0;

/// The frames of a period that ends now.
struct Window {
    /// The weight of each frame; 0 outside the period. Frames within one load change share the weight of one sample.
    weights: Vec<f64>,
    /// The number of independent samples.
    samples: f64,
    /// Seconds for which the period is taken to predict the future.
    horizon: f64,
}

impl Window {
    fn new(history: &History, span: f64, change_duration: f64) -> Self {
        let times = history.times();
        let age = |at: &u32| f64::from(times[times.len() - 1] - at);
        let gaps = std::iter::once(FRAME_INTERVAL).chain(times.windows(2).map(|pair| pair[1] - pair[0]));
        let weight = |(at, gap)| if age(at) <= span { (f64::from(gap) / change_duration).min(1.0) } else { 0.0 };
        let weights: Vec<f64> = times.iter().zip(gaps).map(weight).collect();
        let total: f64 = weights.iter().sum();
        let covered = span.min(times.first().map_or(0.0, age));
        Self {
            // The duration of a change is underestimated until several have been seen.
            samples: total.min(history.distinct_frames() as f64),
            weights: weights.iter().map(|weight| weight / total).collect(),
            horizon: (EXTRAPOLATION * covered).min(MAX_HORIZON),
        }
    }

    fn mean(&self, values: impl Iterator<Item = f64>) -> f64 {
        values.zip(&self.weights).map(|(value, weight)| value * weight).sum()
    }

    /// Returns the mean gain and its margin of error.
    fn estimate(&self, gains: &[f64]) -> (f64, f64) {
        let mean = self.mean(gains.iter().copied());
        if self.samples <= MIN_SAMPLES {
            return (mean, 1.0);
        }
        let variance = self.mean(gains.iter().map(|gain| (gain - mean).powi(2)));
        (mean, CONFIDENCE * (variance / (self.samples - MIN_SAMPLES)).sqrt())
    }
}

/// The expected gain of a move, in utilisation × seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Gain {
    /// Until the load changes next.
    pub(super) transient: f64,
    /// Afterwards, judged by the recent frames or by all, whichever is more favourable.
    pub(super) later: f64,
    /// Afterwards, judged by all frames.
    pub(super) lasting: f64,
    /// The same with a smaller margin of error, for a gain whose cause is known.
    pub(super) optimistic: f64,
}

/// How the recorded frames predict the future.
pub(super) struct Forecast {
    /// Seconds that a load change lasts.
    pub(super) change_duration: f64,
    recent: Window,
    whole: Window,
}

impl Forecast {
    pub(super) fn new(history: &History) -> Self {
        let change_duration = history.change_duration().max(f64::from(FRAME_INTERVAL));
        Self {
            change_duration,
            recent: Window::new(history, (RECENT_CHANGES * change_duration).max(MIN_RECENT_SPAN), change_duration),
            whole: Window::new(history, f64::INFINITY, change_duration),
        }
    }

    /// Extends the horizon to its maximum, for an imbalance that will not pass however short the history is.
    pub(super) fn assume_lasting(&mut self) {
        self.whole.horizon = MAX_HORIZON;
    }

    /// Returns the latest value of a series, its recent mean and its overall mean.
    pub(super) fn summarise(&self, values: impl Iterator<Item = f64>) -> [f64; 3] {
        let values: Vec<f64> = values.collect();
        let mean = |window: &Window| window.mean(values.iter().copied());
        [values.last().copied().unwrap_or(0.0), mean(&self.recent), mean(&self.whole)]
    }

    /// Forecasts the gain of a move from its gain in each frame.
    pub(super) fn gain(&self, gains: &[f64]) -> Gain {
        let (recent, recent_error) = self.recent.estimate(gains);
        let (whole, whole_error) = self.whole.estimate(gains);
        // Old frames must not undo a response to a recent change.
        let lasting = (whole - whole_error).min(recent + recent_error) * self.whole.horizon;
        Gain {
            transient: gains.last().copied().unwrap_or(0.0) * self.change_duration,
            later: lasting.max((recent - recent_error) * self.recent.horizon),
            lasting,
            optimistic: (whole - OPTIMISTIC_MARGIN * whole_error) * self.whole.horizon,
        }
    }
}
