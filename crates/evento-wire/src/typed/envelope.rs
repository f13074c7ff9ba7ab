//! The outermost typed values of request, response and notification payloads.

use std::time::Duration;

use super::Object;
use crate::Text;
use crate::cbor::record;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

record! {
    /// The payload of a command, query or administrative request.
    pub struct EventoRequest in "modeling.messaging.message.internal" {
        /// The calling service.
        "sourceBundleId" => source_bundle_id: Text,
        /// The calling instance.
        "sourceInstanceId" => source_instance_id: Text,
        /// Copied into the response envelope; unrelated to the ID of the wire message.
        "correlationId" => correlation_id: Text,
        /// The version of the calling service.
        "sourceBundleVersion" => source_bundle_version: i64,
        /// The command, query or administrative request.
        "body" => body: Option<Object>,
        /// Creation time in epoch milliseconds.
        "timestamp" => timestamp: i64,
        /// How many units the caller waits.
        "timeout" => timeout: i64 = 30,
        /// The name of a Java time unit.
        "unit" => unit: Text = "SECONDS",
    }

    /// The payload of the response to an [`EventoRequest`].
    pub struct EventoResponse in "modeling.messaging.message.internal" {
        /// The ID of the request envelope.
        "correlationId" => correlation_id: Text,
        /// The result, or an [`ExceptionWrapper`].
        "body" => body: Option<Object>,
        /// Creation time in epoch milliseconds.
        "timestamp" => timestamp: i64,
        /// The creation time of the request.
        "requestTimestamp" => request_timestamp: i64,
        /// The timeout of the request.
        "timeout" => timeout: i64 = 30,
        /// The name of a Java time unit.
        "unit" => unit: Text = "SECONDS",
    }

    /// The payload of an administrative notification.
    pub struct EventoMessage in "modeling.messaging.message.internal" {
        /// The sending service.
        "sourceBundleId" => source_bundle_id: Text,
        /// The sending instance.
        "sourceInstanceId" => source_instance_id: Text,
        /// The version of the sending service.
        "sourceBundleVersion" => source_bundle_version: i64,
        /// Telemetry or a consumer registration.
        "body" => body: Option<Object>,
    }

    /// An exception that a Java caller rethrows.
    pub struct ExceptionWrapper in "modeling.exceptions" {
        /// The exception class; it should have a constructor that takes a message.
        "throwable" => throwable: Text,
        /// The exception message.
        "message" => message: Option<Text>,
        /// Innermost frame first.
        "stackTrace" => stack_trace: Vec<StackFrame>,
        /// Another wrapped exception.
        "cause" => cause: Option<Object>,
    }

    /// One frame of a Java stack trace.
    pub struct StackFrame {
        /// The loader of the class.
        "classLoaderName" => class_loader_name: Option<Text>,
        /// The module of the class.
        "moduleName" => module_name: Option<Text>,
        /// The version of that module.
        "moduleVersion" => module_version: Option<Text>,
        /// The executing method.
        "methodName" => method_name: Text,
        /// The source file.
        "fileName" => file_name: Option<Text>,
        /// Negative if unknown.
        "lineNumber" => line_number: i64,
        /// The class of the method.
        "className" => class_name: Text,
        /// Whether the method is native code.
        "nativeMethod" => native_method: bool,
    }
}

impl EventoRequest {
    /// Returns the timeout, or 30 seconds if it is not positive or its unit is unknown.
    pub fn timeout_duration(&self) -> Duration {
        let Ok(count @ 1..) = u64::try_from(self.timeout) else { return DEFAULT_TIMEOUT };
        let unit_nanos: u64 = match &*self.unit {
            "NANOSECONDS" => 1,
            "MICROSECONDS" => 1_000,
            "MILLISECONDS" => 1_000_000,
            "SECONDS" => 1_000_000_000,
            "MINUTES" => 60_000_000_000,
            "HOURS" => 3_600_000_000_000,
            "DAYS" => 86_400_000_000_000,
            _ => return DEFAULT_TIMEOUT,
        };
        Duration::from_nanos(count.saturating_mul(unit_nanos))
    }
}

impl EventoResponse {
    /// Creates a response as the server does, with both timestamps set to its own time.
    pub fn new(correlation_id: Text, body: Option<Object>, timestamp: i64) -> Self {
        Self { correlation_id, body, timestamp, request_timestamp: timestamp, ..Self::default() }
    }
}

impl ExceptionWrapper {
    /// Creates an exception with an empty stack trace.
    pub fn new(class: impl Into<Text>, message: impl Into<Text>) -> Self {
        Self { throwable: class.into(), message: Some(message.into()), ..Self::default() }
    }
}
