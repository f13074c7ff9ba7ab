//! Commands, queries and events.

use super::object::simple_name;
use super::{List, Object};
use crate::Text;
use crate::cbor::record;

/// Declares records that begin with the fields of Evento's message base class.
macro_rules! application_messages {
    ($($(#[$doc:meta])* pub struct $name:ident { $($fields:tt)* })*) => {
        record! {$(
            $(#[$doc])*
            pub struct $name in "modeling.messaging.message.application" {
                /// The application's object.
                "serializedPayload" => serialized_payload: SerializedPayload,
                /// Creation time in epoch milliseconds.
                "timestamp" => timestamp: i64,
                /// A typed map of text to text.
                "metadata" => metadata: Option<Object>,
                /// Whether to bypass telemetry sampling.
                "forceTelemetry" => force_telemetry: bool,
                $($fields)*
            }
        )*}
    };
}

application_messages! {
    /// A command for an aggregate.
    pub struct DomainCommandMessage {
        /// The aggregate whose history the handler receives.
        "aggregateId" => aggregate_id: Option<Text>,
        /// Commands with the same lock ID run one at a time; normally the aggregate ID.
        "lockId" => lock_id: Option<Text>,
        /// Whether to read the history from the store instead of a cache.
        "invalidateAggregateCaches" => invalidate_aggregate_caches: bool,
        /// Whether to replay all events instead of starting from the snapshot.
        "invalidateAggregateSnapshot" => invalidate_aggregate_snapshot: bool,
    }

    /// A command for a stateless service.
    pub struct ServiceCommandMessage {
        /// The aggregate to store the resulting event under.
        "aggregateId" => aggregate_id: Option<Text>,
        /// Commands with the same lock ID run one at a time.
        "lockId" => lock_id: Option<Text>,
    }

    /// A query.
    pub struct QueryMessage {}

    /// The event that an aggregate command produced.
    pub struct DomainEventMessage {
        /// The label that consumers filter by.
        "context" => context: Text = "default",
    }

    /// The event that a service command produced.
    pub struct ServiceEventMessage {
        /// The label that consumers filter by.
        "context" => context: Text = "default",
    }
}

record! {
    /// An application object as JSON. The default value is Java's null.
    pub struct SerializedPayload in "modeling.messaging.message.application" {
        /// JSON of the form `["com.example.Foo", {...}]`.
        "serializedObject" => serialized_object: Text = "null",
        /// Text of the form `class com.example.Foo`.
        "objectClass" => object_class: Option<Text>,
    }

    /// An aggregate's snapshot as JSON. The default value means that there is none.
    pub struct SerializedAggregateState in "modeling.state" {
        /// JSON of the form `["com.example.State", {...}]`.
        "serializedObject" => serialized_object: Text = "null",
        /// Text of the form `class com.example.State`.
        "objectClass" => object_class: Option<Text>,
    }

    /// An aggregate command with the history that its handler needs.
    pub struct DecoratedDomainCommandMessage in "modeling.messaging.message.application" {
        /// The caller's [`DomainCommandMessage`].
        "commandMessage" => command_message: Option<Object>,
        /// The latest snapshot.
        "serializedAggregateState" => serialized_aggregate_state: SerializedAggregateState,
        /// The events after the snapshot, oldest first.
        "eventStream" => event_stream: List<Object>,
    }

    /// An aggregate handler's response.
    pub struct DomainCommandResponseMessage in "modeling.messaging.message.application" {
        /// The [`DomainEventMessage`] to store.
        "domainEventMessage" => domain_event_message: Option<Object>,
        /// A snapshot to store with the event.
        "serializedAggregateState" => serialized_aggregate_state: Option<SerializedAggregateState>,
        /// Whether the event deletes the aggregate.
        "aggregateDeleted" => aggregate_deleted: bool,
    }
}

impl SerializedPayload {
    /// Creates a payload from a fully qualified class name and the complete JSON text.
    pub fn new(class: &str, json: impl Into<Text>) -> Self {
        Self { serialized_object: json.into(), object_class: Some(format!("class {class}").into()) }
    }

    /// Returns the payload type: the class name after its last dot. A null payload has none.
    pub fn name(&self) -> Option<&str> {
        self.object_class.as_deref().map(simple_name)
    }
}
