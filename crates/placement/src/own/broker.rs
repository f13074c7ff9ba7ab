//! What is known of one broker.

use serde::{Deserialize, Serialize};

use super::cost::Meter;
use super::slot::{FRESH, LONGEST_MEAN};
use super::wavering::Strides;
use crate::balancer::BrokerInfo;
use crate::load::{HostUsage, ResourceUsage};
use crate::names::BrokerId;
use crate::planner::{RESOURCES, Vector};

/// A broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Broker {
    pub(super) id: BrokerId,
    pub(super) info: BrokerInfo,
    pub(super) present: bool,
    pub(super) drains: bool,
    /// Its latest report: use of the host, of its own process, and when it was made (milliseconds since 1970).
    pub(super) host: HostUsage,
    pub(super) own: HostUsage,
    pub(super) reported: Option<i64>,
    /// What others than its bundles use of the host and cannot move: at the latest report, and on average.
    pub(super) foreign: [f64; RESOURCES],
    pub(super) foreign_mean: [f64; RESOURCES],
    /// Reports of that average.
    samples: u32,
    /// When bundles of it last changed for good, in milliseconds since 1970; 0 for never.
    pub(super) news: i64,
    /// How much utilisation such changes added.
    pub(super) more: f64,
    /// Since when the means of its bundles are taken, in seconds since 1970.
    pub(super) watched: u32,
    /// How its use wavers.
    pub(super) strides: Strides,
    /// By how much its bundles' smoothed utilisation changed at the latest report.
    #[serde(default)]
    pub(super) last_change: f64,
    /// What its processors told of the cost of messages.
    pub(super) meter: Meter,
}

impl Broker {
    pub(super) fn new(id: BrokerId, info: BrokerInfo) -> Self {
        Self {
            id,
            info,
            present: true,
            drains: false,
            host: HostUsage::default(),
            own: HostUsage::default(),
            reported: None,
            foreign: [0.0; RESOURCES],
            foreign_mean: [0.0; RESOURCES],
            samples: 0,
            news: 0,
            more: 0.0,
            watched: 0,
            strides: Strides::default(),
            last_change: 0.0,
            meter: Meter::default(),
        }
    }

    /// Whether it can be planned with.
    pub(super) fn counts(&self) -> bool {
        self.present && self.reported.is_some()
    }

    /// What it has: CPU in percent of a core, bandwidth in kbit/s, memory in MB. Without a limit a resource takes no part.
    pub(super) fn limits(&self) -> [f64; RESOURCES] {
        let host = &self.host;
        [host.cpu.limit, host.bandwidth_in.limit, host.bandwidth_out.limit, host.memory.limit]
    }

    /// Returns the share of the host that one unit of each resource takes; 0 for a resource without a limit.
    pub(super) fn unit_shares(&self) -> [f64; RESOURCES] {
        self.limits().map(|limit| if limit > 0.0 { limit.recip() } else { 0.0 })
    }

    /// What is used of the host in all, by its latest report.
    pub(super) fn measured(&self) -> [f64; RESOURCES] {
        let host = &self.host;
        [host.cpu.usage, host.bandwidth_in.usage, host.bandwidth_out.usage, host.memory.usage]
    }

    /// Takes in the use of its host and of its own process. `bundles` is what its bundles have of bandwidth and memory by
    /// the same report. Returns by how much the share of the host that cannot move changed.
    pub(super) fn take_usage(&mut self, host: HostUsage, own: HostUsage, bundles: [f64; RESOURCES - 1]) -> f64 {
        (self.host, self.own) = (host, own);
        // A process that is not told apart is all there is, but for bandwidth, where its bundles are.
        let of_process = |own: ResourceUsage, otherwise: f64| if own.limit > 0.0 { own.usage } else { otherwise };
        let foreign = [
            host.cpu.usage - of_process(own.cpu, host.cpu.usage),
            host.bandwidth_in.usage - of_process(own.bandwidth_in, bundles[0]),
            host.bandwidth_out.usage - of_process(own.bandwidth_out, bundles[1]),
            // What a process needs for itself cannot move either.
            host.memory.usage - bundles[2],
        ];
        let before = std::mem::replace(&mut self.foreign, foreign.map(|used| used.max(0.0)));
        self.samples = (self.samples + 1).min(u32::from(LONGEST_MEAN));
        let weight = 1.0 / f64::from(self.samples);
        self.foreign_mean.iter_mut().zip(self.foreign).for_each(|(mean, now)| *mean += (now - *mean) * weight);
        if self.samples == 1 {
            return 0.0;
        }
        let limits = self.limits();
        let changes = (0..RESOURCES).filter(|r| limits[*r] > 0.0).map(|r| (self.foreign[r] - before[r]) / limits[r]);
        changes.max_by(|a, b| a.abs().total_cmp(&b.abs())).unwrap_or(0.0)
    }

    /// How far what cannot move is from its average now, as a share of the host.
    pub(super) fn foreign_drift(&self) -> [f64; RESOURCES] {
        let limits = self.limits();
        std::array::from_fn(
            |r| if limits[r] > 0.0 { (self.foreign[r] - self.foreign_mean[r]) / limits[r] } else { 0.0 },
        )
    }

    /// The greatest share of the host that cannot move, memory aside, on average.
    pub(super) fn foreign_share(&self) -> f64 {
        let shares = self.foreign_mean.iter().zip(self.limits()).take(RESOURCES - 1);
        shares.map(|(used, limit)| if limit > 0.0 { used / limit } else { 0.0 }).fold(0.0, f64::max)
    }

    /// Takes what cannot move now as its average from now on.
    pub(super) fn rebase(&mut self) {
        self.foreign_mean = self.foreign;
        self.samples = self.samples.min(u32::from(FRESH));
    }
}

#[expect(clippy::cast_possible_truncation, reason = "single precision is enough for an amount")]
pub(super) fn vector(amounts: [f64; RESOURCES]) -> Vector {
    Vector(amounts.map(|amount| amount as f32))
}
