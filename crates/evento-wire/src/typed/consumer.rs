//! Event queries, consumer registration and telemetry.

use super::{List, Map, Object, Set};
use crate::Text;
use crate::cbor::record;

record! {
    /// Requests stored events in sequence order.
    pub struct EventFetchRequest in "messaging.consumer" {
        /// A pattern for the events' context, in which `*` matches any text.
        "context" => context: Text,
        /// Only later events are returned.
        "lastSequenceNumber" => last_sequence_number: i64,
        /// The maximum number of events.
        "limit" => limit: i64,
        /// The consuming component.
        "componentName" => component_name: Text,
    }

    /// The response to an [`EventFetchRequest`].
    pub struct EventFetchResponse in "messaging.consumer" {
        /// Oldest first.
        "events" => events: List<PublishedEvent>,
    }

    /// A stored event.
    pub struct PublishedEvent in "modeling.messaging.dto" {
        /// The position among all events.
        "eventSequenceNumber" => event_sequence_number: i64,
        /// Service events may have none.
        "aggregateId" => aggregate_id: Option<Text>,
        /// The domain or service event message.
        "eventMessage" => event_message: Option<Object>,
        /// The payload type of the event.
        "eventName" => event_name: Option<Text>,
        /// Storage time in epoch milliseconds.
        "createdAt" => created_at: i64,
    }

    /// Requests the sequence number of the newest event.
    pub struct EventLastSequenceNumberRequest in "messaging.consumer" {}

    /// The response to an [`EventLastSequenceNumberRequest`].
    pub struct EventLastSequenceNumberResponse in "messaging.consumer" {
        /// Zero if the store is empty.
        "number" => number: i64,
    }

    /// The event consumers that an instance runs.
    pub struct BundleConsumerRegistrationMessage in "modeling.messaging.message.internal.discovery" {
        /// Consumer IDs by projector.
        "projectorConsumers" => projector_consumers: Map<Set<Text>>,
        /// Consumer IDs by saga.
        "sagaConsumers" => saga_consumers: Map<Set<Text>>,
        /// Consumer IDs by observer.
        "observerConsumers" => observer_consumers: Map<Set<Text>>,
    }

    /// The requests that one handler invocation sent.
    pub struct PerformanceInvocationsMessage in "performance" {
        /// The reporting service.
        "bundle" => bundle: Text,
        /// The component of the handler.
        "component" => component: Text,
        /// The handled payload type.
        "action" => action: Text,
        /// Request counts by payload type.
        "invocations" => invocations: Map<i64>,
        /// The reporting instance.
        "instanceId" => instance_id: Text,
    }

    /// The duration of one handler invocation.
    pub struct PerformanceServiceTimeMessage in "performance" {
        /// The reporting service.
        "bundle" => bundle: Text,
        /// The component of the handler.
        "component" => component: Text,
        /// The handled payload type.
        "action" => action: Text,
        /// Start time in epoch milliseconds.
        "start" => start: i64,
        /// End time in epoch milliseconds.
        "end" => end: i64,
        /// The reporting instance.
        "instanceId" => instance_id: Text,
    }
}
