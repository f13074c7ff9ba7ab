//! The link speed that the Plerion policy assumes for brokers that do not know theirs.
//!
//! The policy evens out the scarcest resource. A fixed guess would make bandwidth either irrelevant or always the
//! bottleneck, so the guess follows the cluster: traffic is evened out until a measured resource becomes scarcer.

use plerion_placement::BundleName;
use plerion_placement::balancer::Measurement;
use plerion_placement::load::{BundleStats, ResourceUsage, Weights};

use crate::sampling::KBIT_PER_BYTE;

/// The share of the assumed speed that the mean broker uses.
const MEAN_UTILIZATION: f64 = 0.25;
/// Keeps a trickle of traffic from being worth a move.
const MIN_SPEED_KBIT: f64 = 4_000.0;
/// Less traffic than this counts as none.
const IDLE_KBIT: f64 = 32.0;
/// The guess is revised once traffic has been this many times its basis for this many samples. A pause between two
/// bursts must not cause a revision.
const GROWTH: (f64, u32) = (3.0, 2);
const DECLINE: (f64, u32) = (0.25, 600);

pub(super) struct AssumedCapacity {
    /// The cluster's traffic when the speed was set.
    basis_kbit: f64,
    speed_kbit: f64,
    samples_above: u32,
    samples_below: u32,
}

impl Default for AssumedCapacity {
    fn default() -> Self {
        Self::based_on(IDLE_KBIT, 1)
    }
}

impl AssumedCapacity {
    fn based_on(traffic: f64, brokers: usize) -> Self {
        Self { basis_kbit: traffic, speed_kbit: speed_for(traffic, brokers), samples_above: 0, samples_below: 0 }
    }

    pub(super) fn kbit(&self) -> f64 {
        self.speed_kbit
    }

    pub(super) fn is_idle(&self) -> bool {
        self.basis_kbit <= IDLE_KBIT
    }

    pub(super) fn is_exceeded_by(&self, traffic: f64) -> bool {
        traffic > self.basis_kbit * GROWTH.0
    }

    /// Takes in the cluster's traffic over one sampling interval. Returns whether the guess was revised.
    pub(super) fn follow(&mut self, traffic: f64, brokers: usize) -> bool {
        let traffic = traffic.max(IDLE_KBIT);
        self.samples_above = if self.is_exceeded_by(traffic) { self.samples_above + 1 } else { 0 };
        self.samples_below = if traffic < self.basis_kbit * DECLINE.0 { self.samples_below + 1 } else { 0 };
        let revise = self.samples_above >= GROWTH.1 || self.samples_below >= DECLINE.1;
        if revise {
            *self = Self::based_on(traffic, brokers);
        }
        revise
    }
}

fn speed_for(traffic: f64, brokers: usize) -> f64 {
    (traffic / brokers.max(1) as f64 / MEAN_UTILIZATION).max(MIN_SPEED_KBIT)
}

/// Returns the speed to assume for a cluster with these measurements.
pub(crate) fn link_speed<'a>(measurements: impl ExactSizeIterator<Item = &'a Measurement>) -> f64 {
    let brokers = measurements.len();
    speed_for(measurements.map(|measurement| traffic_kbit(&measurement.bundles)).sum(), brokers)
}

/// Returns the traffic of a broker's bundles in the busier direction.
pub(super) fn traffic_kbit(bundles: &[(BundleName, BundleStats)]) -> f64 {
    let (inbound, outbound) = directions_kbit(bundles);
    inbound.max(outbound)
}

fn directions_kbit(bundles: &[(BundleName, BundleStats)]) -> (f64, f64) {
    let sum = |of: fn(&BundleStats) -> f64| bundles.iter().map(|(_, stats)| of(stats)).sum::<f64>() * KBIT_PER_BYTE;
    (sum(|stats| stats.msg_throughput_in), sum(|stats| stats.msg_throughput_out))
}

/// Fills in an unknown link speed, and applies the resource weights, which the policy does not read, to the limits.
pub(crate) fn prepare(measurement: &mut Measurement, assumed_kbit: f64, weights: &Weights) {
    let (inbound, outbound) = directions_kbit(&measurement.bundles);
    for usage in [&mut measurement.host, &mut measurement.own] {
        if usage.bandwidth_in.limit == 0.0 {
            usage.bandwidth_in = ResourceUsage::new(inbound, assumed_kbit);
            usage.bandwidth_out = ResourceUsage::new(outbound, assumed_kbit);
        }
        for (resource, weight) in [
            (&mut usage.cpu, weights.cpu),
            (&mut usage.memory, weights.memory),
            (&mut usage.bandwidth_in, weights.bandwidth_in),
            (&mut usage.bandwidth_out, weights.bandwidth_out),
        ] {
            resource.limit = if weight > 0.0 { resource.limit / weight } else { 0.0 };
        }
    }
}
