//! How fast topics may be used, where no policy says.

use std::time::Duration;

use crate::key::declare;
use crate::kind::number::{Bytes, Count, OrNone, Seconds};

declare! {
    /// How fast topics may be used, where no policy says.
    pub struct Rates, "Rates";

    /// Maximum messages published per second per topic. Faster producers are throttled.
    "maxPublishRatePerTopicInMessages" => publish_messages: Option<u32> as OrNone<Count> = "0", dynamic;

    /// Maximum bytes published per second per topic.
    "maxPublishRatePerTopicInBytes" => publish_bytes: Option<u64> as OrNone<Bytes> = "0", dynamic;

    /// Maximum messages dispatched per second per topic, across its subscriptions.
    "dispatchThrottlingRatePerTopicInMsg" => dispatch_messages: Option<u32> as OrNone<Count> = "0", dynamic;

    /// Maximum bytes dispatched per second per topic, across its subscriptions.
    "dispatchThrottlingRatePerTopicInByte" => dispatch_bytes: Option<u64> as OrNone<Bytes> = "0", dynamic;

    /// Maximum messages dispatched per second per subscription.
    "dispatchThrottlingRatePerSubscriptionInMsg" => subscription_messages: Option<u32> as OrNone<Count> = "0", dynamic;

    /// Maximum bytes dispatched per second per subscription.
    "dispatchThrottlingRatePerSubscriptionInByte" => subscription_bytes: Option<u64> as OrNone<Bytes> = "0", dynamic;

    /// Maximum subscribe requests per consumer and topic in one period.
    "subscribeThrottlingRatePerConsumer" => subscribes: Option<u32> as OrNone<Count> = "0", dynamic;

    /// Period of subscribeThrottlingRatePerConsumer.
    "subscribeRatePeriodPerConsumerInSecond" => subscribe_period: Duration as Seconds[1..=86_400] = "30", dynamic;
}
