//! Typed payloads: commands, events and administrative messages, each encoded as `[Java class name, value]`.
//!
//! No class is ever instantiated by name. Values that the server only passes on stay verbatim in an [`Object`].

mod application;
mod collections;
mod consumer;
mod envelope;
mod object;

pub use application::{
    DecoratedDomainCommandMessage, DomainCommandMessage, DomainCommandResponseMessage, DomainEventMessage,
    QueryMessage, SerializedAggregateState, SerializedPayload, ServiceCommandMessage, ServiceEventMessage,
};
pub use collections::{List, Map, Set};
pub use consumer::{
    BundleConsumerRegistrationMessage, EventFetchRequest, EventFetchResponse, EventLastSequenceNumberRequest,
    EventLastSequenceNumberResponse, PerformanceInvocationsMessage, PerformanceServiceTimeMessage, PublishedEvent,
};
pub use envelope::{EventoMessage, EventoRequest, EventoResponse, ExceptionWrapper, StackFrame};
pub use object::{Object, Typed};
pub(crate) use object::{impl_typed, read_record, write_typed};
