//! A policy-independent measure of balance: the busiest broker's traffic over the mean.

use std::collections::BTreeMap;

use plerion_balance::view::{BrokerLoad, ClusterLoad};
use plerion_placement::explain::Plan;
use plerion_placement::load::BundleStats;
use plerion_placement::{BrokerId, BundleName};
use serde::Serialize;

/// Messages and bytes per second, in and out together.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Traffic {
    pub(super) messages: f64,
    pub(super) bytes: f64,
}

impl Traffic {
    pub(super) fn of(broker: &BrokerLoad) -> Self {
        let mut total = Self::default();
        broker.bundles.iter().for_each(|bundle| total.add(&bundle.stats, 1.0));
        total
    }

    fn add(&mut self, stats: &BundleStats, share: f64) {
        self.messages += stats.rate() * share;
        self.bytes += stats.throughput() * share;
    }
}

/// Max/mean by message rate and by throughput; `None` without traffic.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Imbalance {
    pub(super) msg_rate: Option<f64>,
    pub(super) msg_throughput: Option<f64>,
}

impl Imbalance {
    pub(super) fn of(load: &ClusterLoad) -> Self {
        Self::among(&traffic_by_broker(load))
    }

    /// Estimates the imbalance after `plan`. The parts of a split bundle are assumed to share its traffic equally.
    pub(super) fn after(load: &ClusterLoad, plan: &Plan) -> Self {
        let owned = load.brokers.iter().flat_map(|broker| &broker.bundles);
        let mut bundles: BTreeMap<BundleName, (&BundleStats, f64)> =
            owned.map(|owned| (owned.bundle.clone(), (&owned.stats, 1.0))).collect();
        for split in &plan.splits {
            if let (Some(&(stats, share)), Some(children)) = (bundles.get(&split.bundle), split.children()) {
                let part = (stats, share / children.len() as f64);
                bundles.extend(children.into_iter().map(|child| (child, part)));
            }
        }
        let mut brokers = traffic_by_broker(load);
        for planned in &plan.moves {
            if let (Some(&(stats, share)), Some(to)) = (bundles.get(&planned.bundle), &planned.to) {
                brokers.entry(&planned.from).or_default().add(stats, -share);
                brokers.entry(to).or_default().add(stats, share);
            }
        }
        Self::among(&brokers)
    }

    fn among(brokers: &BTreeMap<&BrokerId, Traffic>) -> Self {
        let max_over_mean = |measure: fn(&Traffic) -> f64| {
            let (total, max) =
                (brokers.values().map(measure).sum::<f64>(), brokers.values().map(measure).fold(0.0, f64::max));
            (total > 0.0).then(|| max * brokers.len() as f64 / total)
        };
        Self {
            msg_rate: max_over_mean(|traffic| traffic.messages),
            msg_throughput: max_over_mean(|traffic| traffic.bytes),
        }
    }
}

/// Leaves out idle brokers that may not take bundles, since no policy could use them.
fn traffic_by_broker(load: &ClusterLoad) -> BTreeMap<&BrokerId, Traffic> {
    let all = load.brokers.iter().map(|broker| (broker, Traffic::of(broker)));
    let counted = all.filter(|(broker, traffic)| traffic.messages > 0.0 || !(broker.cordoned || broker.draining));
    counted.map(|(broker, traffic)| (&broker.broker, traffic)).collect()
}
