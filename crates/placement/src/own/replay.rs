//! Replays the load history on a placement, to find what a move would have gained in each frame.
//!
//! The objective is a smooth maximum of the brokers' utilisation. Under the plain maximum, relieving one of two equally busy
//! brokers would gain nothing, and a few frames would decide everything.

use super::OwnBalancer;
use super::input::{View, load_of};
use crate::planner::RESOURCES;

/// An amount of each resource.
pub(super) type Amounts = [f64; RESOURCES];

/// Brokers within about this share of the mean utilisation of each other count as equally busy.
const SMOOTHING: f64 = 0.1;

/// Scales a bundle's load with its traffic. Memory does not follow bursts.
pub(super) fn scaled([cpu, bandwidth_in, bandwidth_out, memory]: Amounts, factor: f64) -> Amounts {
    [cpu * factor, bandwidth_in * factor, bandwidth_out * factor, memory * factor.min(1.0)]
}

/// Returns the utilisation of the scarcest resource, given the share of a host that one unit of each takes.
pub(super) fn peak_share(used: &Amounts, unit: &Amounts) -> f64 {
    (used[0] * unit[0]).max(used[1] * unit[1]).max(used[2] * unit[2]).max(used[3] * unit[3])
}

fn plus(a: &Amounts, b: &Amounts, factor: f64) -> Amounts {
    [a[0] + factor * b[0], a[1] + factor * b[1], a[2] + factor * b[2], a[3] + factor * b[3]]
}

/// The cluster in one frame.
struct Frame {
    used: Vec<Amounts>,
    peak: f64,
    /// Each host's term of the smooth maximum, relative to the peak.
    terms: Vec<f64>,
    sum: f64,
}

/// A placement under the recorded load. Hosts are indexed as in the [`View`].
pub(super) struct Replay {
    units: Vec<Amounts>,
    frames: Vec<Frame>,
    smoothing: f64,
    /// The mean utilisation of all hosts in all frames.
    mean: f64,
}

impl OwnBalancer {
    /// Returns what a bundle uses on average while it is active.
    pub(super) fn active_load(&self, slot: u32) -> Amounts {
        load_of(self.history.mix(slot), self.slots[slot as usize].cost)
    }

    /// Returns what a `share` of a bundle used in each frame.
    pub(super) fn recorded_load(&self, slot: u32, share: f64) -> impl Iterator<Item = Amounts> {
        let load = self.active_load(slot).map(|amount| amount * share);
        self.history.factors(slot).map(move |factor| scaled(load, factor))
    }
}

impl Replay {
    pub(super) fn new(balancer: &OwnBalancer, view: &View) -> Self {
        let brokers = || view.hosts.iter().map(|host| &balancer.brokers[*host as usize]);
        let foreign: Vec<Amounts> = brokers().map(|broker| broker.foreign_mean).collect();
        let empty = |_| Frame { used: foreign.clone(), peak: 0.0, terms: Vec::new(), sum: 0.0 };
        let mut frames: Vec<Frame> = balancer.history.times().iter().map(empty).collect();
        for (bundle, slot) in view.input.bundles.iter().zip(&view.slots) {
            for (frame, load) in frames.iter_mut().zip(balancer.recorded_load(*slot, 1.0)) {
                let used = &mut frame.used[bundle.owner as usize];
                *used = plus(used, &load, 1.0);
            }
        }
        let mut replay =
            Self { units: brokers().map(|broker| broker.unit_shares()).collect(), frames, smoothing: 0.0, mean: 0.0 };
        replay.mean = replay.mean_utilisation().iter().sum::<f64>() / view.hosts.len() as f64;
        replay.smoothing = (SMOOTHING * replay.mean).max(1e-9);
        replay.refresh();
        replay
    }

    fn refresh(&mut self) {
        for frame in &mut self.frames {
            let levels = frame.used.iter().zip(&self.units).map(|(used, unit)| peak_share(used, unit));
            frame.peak = levels.clone().fold(0.0, f64::max);
            frame.terms = levels.map(|level| ((level - frame.peak) / self.smoothing).exp()).collect();
            frame.sum = frame.terms.iter().sum();
        }
    }

    /// Returns the utilisation of a host in each frame.
    pub(super) fn utilisation(&self, host: usize) -> impl Iterator<Item = f64> {
        self.frames.iter().map(move |frame| peak_share(&frame.used[host], &self.units[host]))
    }

    /// Returns the utilisation of each host, averaged over the frames.
    pub(super) fn mean_utilisation(&self) -> Vec<f64> {
        let frames = self.frames.len().max(1) as f64;
        (0..self.units.len()).map(|host| self.utilisation(host).sum::<f64>() / frames).collect()
    }

    /// Returns the most that a recorded load took of a host, as a multiple of the cluster's mean utilisation.
    pub(super) fn relative_peak(&self, load: &[Amounts], host: usize) -> f64 {
        load.iter().map(|load| peak_share(load, &self.units[host])).fold(0.0, f64::max) / self.mean
    }

    /// Returns, for each frame, how much of the peak is due to a host: 1 if it is by far the busiest.
    pub(super) fn pressure(&self, host: usize) -> impl Iterator<Item = f64> {
        self.frames.iter().map(move |frame| frame.terms[host] / frame.sum)
    }

    /// Returns how much lower the peak of a frame is if `load` leaves `from` and `arriving` times as much arrives at `to`.
    pub(super) fn gain(&self, frame: usize, load: &Amounts, (from, to): (usize, usize), arriving: f64) -> f64 {
        let frame = &self.frames[frame];
        let exponent = |host: usize, factor: f64| {
            (peak_share(&plus(&frame.used[host], load, factor), &self.units[host]) - frame.peak) / self.smoothing
        };
        let (source, destination) = (exponent(from, -1.0), exponent(to, arriving));
        // The floor stands in for hosts whose terms were lost to rounding.
        let others = (frame.sum - frame.terms[from] - frame.terms[to]).max(f64::EPSILON);
        let log_sum = (others + source.exp() + destination.exp()).ln();
        self.smoothing * (frame.sum.ln() - if log_sum.is_finite() { log_sum } else { destination })
    }

    /// Moves a recorded load to another host.
    pub(super) fn apply(&mut self, load: impl Iterator<Item = Amounts>, (from, to): (usize, usize)) {
        for (frame, load) in self.frames.iter_mut().zip(load) {
            frame.used[from] = plus(&frame.used[from], &load, -1.0);
            frame.used[to] = plus(&frame.used[to], &load, 1.0);
        }
        self.refresh();
    }
}
