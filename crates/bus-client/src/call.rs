//! An outgoing request.

use std::time::Duration;

use bytes::Bytes;
use plerion_evento_wire::typed::{EventoRequest, Object, Typed};
use plerion_evento_wire::{Request, Text};
use uuid::Uuid;

use crate::config::Config;
use crate::random;

/// A request and its delivery options. A clone has the same ID, so sending it is a retry.
#[derive(Debug, Clone)]
#[must_use]
pub struct Call {
    pub(crate) id: Uuid,
    pub(crate) payload_type: Text,
    pub(crate) timeout: Option<Duration>,
    pub(crate) retry: bool,
    payload: Payload,
}

#[derive(Debug, Clone)]
enum Payload {
    Raw(Bytes),
    Enveloped(Object),
}

impl Call {
    /// Creates a call with a random ID.
    pub fn new(payload_type: impl Into<Text>, payload: impl Into<Bytes>) -> Self {
        Self::with_payload(payload_type.into(), Payload::Raw(payload.into()))
    }

    /// Creates a call that wraps `body` in the [`envelope`](crate::envelope) of commands and Java services.
    pub fn enveloped(payload_type: impl Into<Text>, body: &impl Typed) -> Self {
        Self::with_payload(payload_type.into(), Payload::Enveloped(body.to_object()))
    }

    /// Sets the ID by which the server deduplicates. Store or derive it to retry safely after the caller restarts.
    pub fn id(self, id: Uuid) -> Self {
        Self { id, ..self }
    }

    /// Sets the time allowed for the call, including reconnects and retries.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    /// Retries refused, unroutable and indeterminate attempts until a handler responds or the timeout expires.
    pub fn retry(self) -> Self {
        Self { retry: true, ..self }
    }

    pub(crate) fn encode(&self, config: &Config, timeout: Duration) -> Bytes {
        let mut request = Request {
            correlation_id: self.id,
            source_bundle_id: config.hello.bundle_id.clone(),
            source_instance_id: config.hello.instance_id.clone(),
            source_bundle_version: config.hello.bundle_version.clone(),
            payload_type: self.payload_type.clone(),
            payload: Bytes::new(),
            // Zero would mean no timeout.
            timeout_millis: timeout.as_millis().clamp(1, i64::MAX as u128) as i64,
            timestamp_ms: config.timestamp_ms(),
        };
        request.payload = match &self.payload {
            Payload::Raw(payload) => payload.clone(),
            Payload::Enveloped(body) => envelope(&request, config.hello.numeric_version(), body.clone()).encode(),
        };
        request.encode()
    }

    fn with_payload(payload_type: Text, payload: Payload) -> Self {
        Self { id: random::id(), payload_type, timeout: None, retry: false, payload }
    }
}

fn envelope(request: &Request, source_bundle_version: i64, body: Object) -> EventoRequest {
    EventoRequest {
        source_bundle_id: request.source_bundle_id.clone(),
        source_instance_id: request.source_instance_id.clone(),
        correlation_id: request.correlation_id.to_string().into(),
        source_bundle_version,
        body: Some(body),
        timestamp: request.timestamp_ms,
        timeout: request.timeout_millis,
        unit: Text::from_static("MILLISECONDS"),
    }
}
