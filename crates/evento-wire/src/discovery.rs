//! The notification payloads in which a service describes its handlers.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::Text;
use crate::cbor::{Field, Reader, Result, Writer, record};

record! {
    /// The payload types to route to a service.
    pub struct Registration {
        /// The version of the service.
        "bundleVersion" => bundle_version: i64,
        /// Java services also list events, views and return types here.
        "handlerPayloadTypes" => handler_payload_types: Vec<Text>,
    }

    /// The catalogue entry of a service.
    pub struct Discovery {
        /// The version of the service.
        "bundleVersion" => bundle_version: i64,
        /// A one-line summary.
        "description" => description: Text,
        /// A longer description.
        "detail" => detail: Text,
        /// The base of links to source files.
        "repositoryUrl" => repository_url: Text,
        /// Precedes the line number in links to source files.
        "linePrefix" => line_prefix: Text = "L",
        /// Every handler method.
        "handlers" => handlers: Vec<Handler>,
        /// Documentation by payload type.
        "payloadInfo" => payload_info: BTreeMap<Text, PayloadInfo>,
    }

    /// One handler method of a service.
    pub struct Handler {
        /// `Aggregate`, `Service`, `Projector`, `Projection`, `Invoker`, `Observer` or `Saga`.
        "componentType" => component_type: Text,
        /// The class that contains the handler.
        "componentName" => component_name: Text,
        /// For example `AggregateCommandHandler` or `QueryHandler`.
        "handlerType" => handler_type: Text,
        /// The category of the payload, for example `DomainCommand`.
        "handledPayloadType" => handled_payload_type: Text,
        /// The payload type that requests are routed by.
        "handledPayload" => handled_payload: Text,
        /// The payload type of the result.
        "returnType" => return_type: Option<Text>,
        /// Whether the result is a list.
        "returnIsMultiple" => return_is_multiple: bool,
        /// The event property that selects a saga instance.
        "associationProperty" => association_property: Option<Text>,
        /// A one-line summary of the component.
        "componentDescription" => component_description: Text,
        /// A longer description of the component.
        "componentDetail" => component_detail: Text,
        /// The source file.
        "componentPath" => component_path: Text,
        /// The source line of the component.
        "componentLine" => component_line: i64,
        /// The source line of the handler.
        "handlerLine" => handler_line: i64,
        /// The executor that runs the handler; empty for inline.
        "executor" => executor: Text,
        /// Commands the handler sends, by source line.
        "invokedCommands" => invoked_commands: BTreeMap<i64, Text>,
        /// Queries the handler sends, by source line.
        "invokedQueries" => invoked_queries: BTreeMap<i64, Text>,
    }

    /// Documentation of a payload type.
    pub struct PayloadInfo {
        /// A JSON schema.
        "schema" => schema: Option<Text>,
        /// The business domain.
        "domain" => domain: Option<Text>,
        /// A one-line summary.
        "description" => description: Text,
        /// A longer description.
        "detail" => detail: Text,
        /// The source file.
        "path" => path: Text,
        /// The source line.
        "line" => line: i64,
    }
}

impl Registration {
    /// Parses the payload of a registration notification.
    pub fn decode(payload: &Bytes) -> Result<Self> {
        Self::read(&mut Reader::new(payload)?)
    }

    /// Encodes the payload of a registration notification.
    pub fn encode(&self) -> Bytes {
        Writer::collect(|writer| self.write(writer))
    }
}

impl Discovery {
    /// Parses the payload of a discovery notification.
    pub fn decode(payload: &Bytes) -> Result<Self> {
        Self::read(&mut Reader::new(payload)?)
    }

    /// Encodes the payload of a discovery notification.
    pub fn encode(&self) -> Bytes {
        Writer::collect(|writer| self.write(writer))
    }
}

/// How the server treats requests for a handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum HandlerKind {
    /// The server supplies the aggregate's history and stores the resulting event.
    AggregateCommand,
    /// The server stores the resulting event, if any.
    ServiceCommand,
    /// Free of side effects, so it may run more than once.
    Query,
    /// Relayed unchanged.
    Other,
}

impl Handler {
    /// Creates a minimal description of a handler of `kind`.
    pub fn new(kind: HandlerKind, component_name: impl Into<Text>, payload_type: impl Into<Text>) -> Self {
        let (component, handler, payload) = match kind {
            HandlerKind::AggregateCommand => ("Aggregate", "AggregateCommandHandler", "DomainCommand"),
            HandlerKind::ServiceCommand => ("Service", "CommandHandler", "ServiceCommand"),
            HandlerKind::Query => ("Projection", "QueryHandler", "Query"),
            HandlerKind::Other => ("Invoker", "InvocationHandler", "Invocation"),
        };
        Self {
            component_type: Text::from_static(component),
            component_name: component_name.into(),
            handler_type: Text::from_static(handler),
            handled_payload_type: Text::from_static(payload),
            handled_payload: payload_type.into(),
            ..Self::default()
        }
    }

    /// Classifies the handler.
    pub fn kind(&self) -> HandlerKind {
        match (&*self.handler_type, &*self.component_type) {
            ("AggregateCommandHandler", _) => HandlerKind::AggregateCommand,
            ("CommandHandler", "Service") => HandlerKind::ServiceCommand,
            ("QueryHandler", _) => HandlerKind::Query,
            _ => HandlerKind::Other,
        }
    }
}
