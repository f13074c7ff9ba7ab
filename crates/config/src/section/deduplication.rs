//! Recognising messages that a producer sends again.

use std::time::Duration;

use crate::key::declare;
use crate::kind::Switch;
use crate::kind::number::{Count, Minutes, OrNone, Seconds};

declare! {
    /// Recognising messages that a producer sends again.
    pub struct Deduplication, "Deduplication";

    /// Whether message deduplication is enabled, unless a namespace or topic policy overrides it.
    "brokerDeduplicationEnabled" => enabled: bool as Switch = "false";

    /// Maximum number of producers tracked per topic; the least recently active is evicted.
    "brokerDeduplicationMaxNumberOfProducers" => max_producers: u32 as Count[1..=10_000_000] = "10000";

    /// Number of entries between deduplication snapshots.
    "brokerDeduplicationEntriesInterval" => snapshot_entries: u32 as Count[1..=10_000_000] = "1000";

    /// Interval between time-based deduplication snapshots.
    "brokerDeduplicationSnapshotIntervalSeconds" => snapshot_interval: Option<Duration> as OrNone<Seconds> = "120";

    /// Time after which the deduplication state of a disconnected producer is discarded.
    "brokerDeduplicationProducerInactivityTimeoutMinutes" => forget_after: Duration as Minutes[1..=525_600] = "360";
}
