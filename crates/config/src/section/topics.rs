//! Which topics there may be, who makes and removes them, and their bounds.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::key::declare;
use crate::kind::choice::{EntryNote, InactiveTopicMode, SchemaStrategy, TopicType};
use crate::kind::number::{Bytes, Count, OrNone, Seconds};
use crate::kind::{OrEmpty, SetOf, Switch};

declare! {
    /// Which topics there may be, who makes and removes them, and their bounds.
    pub struct Topics, "Topics";

    /// Whether persistent topics are served.
    "enablePersistentTopics" => persistent: bool as Switch = "true";

    /// Whether non-persistent topics are served.
    "enableNonPersistentTopics" => non_persistent: bool as Switch = "true";

    /// Whether a topic is created automatically when a producer or consumer first uses it.
    "allowAutoTopicCreation" => auto_create: bool as Switch = "true", dynamic;

    /// Type of automatically created topics.
    "allowAutoTopicCreationType" => auto_create_type: TopicType as TopicType = "non-partitioned", dynamic;

    /// Number of partitions of an automatically created partitioned topic.
    "defaultNumPartitions" => default_partitions: u32 as Count[1..=100_000] = "1", dynamic;

    /// Maximum partitions per topic, including automatically created topics.
    "maxNumPartitionsPerPartitionedTopic" => max_partitions: Option<u32> as OrNone<Count> = "0", dynamic;

    /// Whether a subscription is created automatically when a consumer first uses it.
    "allowAutoSubscriptionCreation" => auto_create_subscription: bool as Switch = "true", dynamic;

    /// Whether topic-level policies are enabled.
    "topicLevelPoliciesEnabled" => topic_policies: bool as Switch = "true";

    /// Maximum persistent topics per namespace, counting each partition.
    "maxTopicsPerNamespace" => max_topics: Option<u32> as OrNone<Count> = "0", dynamic;

    /// Maximum producers per topic.
    "maxProducersPerTopic" => max_producers: Option<u32> as OrNone<Count> = "0";

    /// Maximum consumers per topic.
    "maxConsumersPerTopic" => max_consumers: Option<u32> as OrNone<Count> = "0";

    /// Maximum subscriptions per topic.
    "maxSubscriptionsPerTopic" => max_subscriptions: Option<u32> as OrNone<Count> = "0";

    /// Maximum consumers per subscription.
    "maxConsumersPerSubscription" => max_consumers_per_subscription: Option<u32> as OrNone<Count> = "0";

    /// Whether producers must encrypt messages.
    "encryptionRequireOnProducer" => encryption_required: bool as Switch = "false";

    /// Broker entry metadata added to each persistent entry: the broker timestamp, the message index, or both.
    "brokerEntryMetadataInterceptors" => entry_notes: Option<BTreeSet<EntryNote>> as OrEmpty<SetOf<EntryNote>> = "";

    /// Whether broker entry metadata is sent to clients that support it.
    "exposingBrokerEntryMetadataToClientEnabled" => show_entry_notes: bool as Switch = "false";

    /// Whether inactive topics are deleted.
    "brokerDeleteInactiveTopicsEnabled" => delete_inactive: bool as Switch = "true", dynamic;

    /// Interval between checks for inactive topics.
    "brokerDeleteInactiveTopicsFrequencySeconds" => delete_inactive_interval: Duration as Seconds[1..=31_536_000]
        = "60", dynamic;

    /// Condition under which a topic without producers and consumers is inactive.
    "brokerDeleteInactiveTopicsMode" => delete_inactive_mode: InactiveTopicMode as InactiveTopicMode
        = "delete_when_no_subscriptions", dynamic;

    /// Whether a partitioned topic's metadata is deleted once its last partition is deleted as inactive.
    "brokerDeleteInactivePartitionedTopicMetadataEnabled" => delete_inactive_partitioned: bool as Switch
        = "false", dynamic;

    /// Time a topic must be inactive before it is deleted. None means brokerDeleteInactiveTopicsFrequencySeconds.
    "brokerDeleteInactiveTopicsMaxInactiveDurationSeconds" => delete_inactive_after: Option<Duration>
        as OrNone<Seconds> = "", dynamic;

    /// Bytes published since a topic's last compaction that trigger automatic compaction.
    "brokerServiceCompactionThresholdInBytes" => compaction_threshold: Option<u64> as OrNone<Bytes> = "0";

    /// Interval between checks of the compaction threshold.
    "brokerServiceCompactionMonitorIntervalInSeconds" => compaction_interval: Duration as Seconds[1..=86_400] = "60";

    /// Whether compaction retains messages without a key.
    "topicCompactionRetainNullKey" => compaction_keeps_keyless: bool as Switch = "false";

    /// Whether producers without a schema are rejected on topics that have one.
    "isSchemaValidationEnforced" => enforce_schema: bool as Switch = "false";

    /// Whether the broker evaluates topic patterns, instead of sending the full topic list to the client.
    "enableBrokerSideSubscriptionPatternEvaluation" => match_patterns: bool as Switch = "true";

    /// Maximum length of a topic pattern that the broker evaluates.
    "subscriptionPatternMaxLength" => max_pattern_length: u32 as Count[0..=100_000] = "50";

    /// Whether producers and consumers may register new schemas.
    "isAllowAutoUpdateSchemaEnabled" => auto_update_schema: bool as Switch = "true", dynamic;

    /// Schema compatibility strategy, unless a namespace or topic policy overrides it.
    "schemaCompatibilityStrategy" => schema_compatibility: SchemaStrategy as SchemaStrategy = "FULL";
}
