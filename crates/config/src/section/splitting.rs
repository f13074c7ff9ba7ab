//! Bundle splitting.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::key::declare;
use crate::kind::number::{Count, Minutes, Signed};
use crate::kind::{SetOf, Switch, Text};

declare! {
    /// Bundle splitting.
    pub struct Splitting, "Bundle splitting";

    /// Whether the load manager splits bundles.
    "loadBalancerAutoBundleSplitEnabled" => enabled: bool as Switch = "true", dynamic;

    /// Whether the managers simple and modular move the parts of a bundle apart after splitting it.
    "loadBalancerAutoUnloadSplitBundlesEnabled" => move_parts: bool as Switch = "true", dynamic;

    /// The number of topics above which a bundle is split.
    "loadBalancerNamespaceBundleMaxTopics" => max_topics: u32 as Count = "1000", dynamic;

    /// The number of producers and consumers above which a bundle is split; -1 means no limit.
    "loadBalancerNamespaceBundleMaxSessions" => max_sessions: i64 as Signed<Count> = "1000", dynamic;

    /// The messages per second, in and out together, above which a bundle is split.
    "loadBalancerNamespaceBundleMaxMsgRate" => max_rate: u32 as Count = "30000", dynamic;

    /// The MiB per second, in and out together, above which a bundle is split.
    "loadBalancerNamespaceBundleMaxBandwidthMbytes" => max_bandwidth: u32 as Count = "100", dynamic;

    /// The number of bundles at which automatic splitting of a namespace stops.
    "loadBalancerNamespaceMaximumBundles" => max_bundles: u32 as Count = "128", dynamic;

    /// Where a bundle is cut when neither the request nor the policy says.
    "defaultNamespaceBundleSplitAlgorithm" => algorithm: String as Text = "range_equally_divide", dynamic;

    /// The algorithms that a split request may name.
    "supportedNamespaceBundleSplitAlgorithms" => supported_algorithms: BTreeSet<String> as SetOf<Text> = "range_equally_divide,topic_count_equally_divide,specified_positions_divide,flow_or_qps_equally_divide", dynamic;

    /// By how many percent a bundle must exceed its rate or bandwidth limit for flow_or_qps_equally_divide to cut it.
    "flowOrQpsDifferenceThresholdPercentage" => flow_tolerance: u32 as Count = "10", dynamic;

    /// How often a broker checks its own bundles under the managers simple and extensible.
    "loadBalancerSplitIntervalMinutes" => interval: Duration as Minutes[1..=i64::MAX] = "1";

    /// How many bundles a broker splits in one such check.
    "loadBalancerMaxNumberOfBundlesToSplitPerCycle" => max_per_cycle: u32 as Count = "10", dynamic;

    /// Manager extensible: for how many checks a bundle may exceed a limit before it is split.
    "loadBalancerNamespaceBundleSplitConditionHitCountThreshold" => hits: u32 as Count = "3", dynamic;
}
