//! How messages get to consumers, and come back.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::key::declare;
use crate::kind::choice::SubscriptionType;
use crate::kind::number::{Bytes, Count, Millis, Minutes, OrNone};
use crate::kind::{SetOf, Switch};

declare! {
    /// How messages get to consumers, and come back.
    pub struct Subscriptions, "Subscriptions";

    /// Allowed subscription types.
    "subscriptionTypesEnabled" => types: BTreeSet<SubscriptionType> as SetOf<SubscriptionType>
        = "Exclusive,Shared,Failover,Key_Shared", dynamic;

    /// Time after which a subscription without consumers is deleted, unless a namespace policy overrides it.
    "subscriptionExpirationTimeMinutes" => expiration: Option<Duration> as OrNone<Minutes> = "0";

    /// Interval between checks for expired subscriptions.
    "subscriptionExpiryCheckIntervalInMinutes" => expiry_interval: Duration as Minutes[1..=525_600] = "5";

    /// Maximum unacknowledged messages per consumer of a Shared or Key_Shared subscription.
    "maxUnackedMessagesPerConsumer" => max_unacked_per_consumer: Option<u32> as OrNone<Count> = "50000";

    /// Maximum unacknowledged messages per Shared or Key_Shared subscription.
    "maxUnackedMessagesPerSubscription" => max_unacked_per_subscription: Option<u32> as OrNone<Count> = "200000";

    /// Whether individual messages of a batch can be acknowledged.
    "acknowledgmentAtBatchIndexLevelEnabled" => batch_index_acks: bool as Switch = "false";

    /// Maximum entries per read for a subscription.
    "dispatcherMaxReadBatchSize" => max_read_entries: u32 as Count[1..=100_000] = "100", dynamic;

    /// Maximum bytes per read for a subscription.
    "dispatcherMaxReadSizeBytes" => max_read_bytes: u64 as Bytes[1024..=1_073_741_824] = "5242880", dynamic;

    /// Maximum entries dispatched to one consumer of a Shared subscription per round-robin turn.
    "dispatcherMaxRoundRobinBatchSize" => max_round_robin_entries: u32 as Count[1..=100_000] = "20", dynamic;

    /// Whether Key_Shared subscriptions assign keys by consistent hashing instead of splitting the largest hash range.
    "subscriptionKeySharedUseConsistentHashing" => key_shared_consistent_hashing: bool as Switch = "true";

    /// Points per consumer on the Key_Shared hash ring.
    "subscriptionKeySharedConsistentHashingReplicaPoints" => key_shared_ring_points: u32 as Count[1..=10_000] = "100";

    /// Key_Shared read-ahead stops when this many messages per connected consumer await replay.
    "keySharedLookAheadMsgInReplayThresholdPerConsumer" => key_shared_look_ahead_per_consumer: Option<u32>
        as OrNone<Count> = "2000", dynamic;

    /// Key_Shared read-ahead stops when this many messages of a subscription await replay. The lower of the two
    /// thresholds applies.
    "keySharedLookAheadMsgInReplayThresholdPerSubscription" => key_shared_look_ahead_per_subscription: Option<u32>
        as OrNone<Count> = "20000", dynamic;

    /// Delay before the next consumer of a Failover subscription becomes active, so that pending acknowledgements
    /// arrive first.
    "activeConsumerFailoverDelayTimeMillis" => failover_delay: Duration as Millis[0..=3_600_000] = "1000";

    /// Whether the active consumer of a Failover subscription is chosen by a consistent hash ring.
    "activeConsumerFailoverConsistentHashing" => failover_consistent_hashing: bool as Switch = "false";

    /// Whether delayed delivery is enabled.
    "delayedDeliveryEnabled" => delayed_delivery: bool as Switch = "true";

    /// Maximum delivery delay; messages with a longer delay are rejected.
    "delayedDeliveryMaxDelayInMillis" => max_delay: Option<Duration> as OrNone<Millis> = "0";

    /// Timer resolution for delayed delivery.
    "delayedDeliveryTickTimeMillis" => delayed_delivery_tick: Duration as Millis[1..=3_600_000] = "1000";

    /// Whether delayed messages are never delivered early. Otherwise they may be up to one tick early.
    "isDelayedDeliveryDeliverAtTimeStrict" => delayed_delivery_strict: bool as Switch = "false";
}
