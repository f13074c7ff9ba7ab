//! Handlers that run inside the server.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use plerion_clock::SharedClock;
use plerion_evento_wire::{Failure, Response, Text};
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::failure;
use crate::message::{Envelope, SessionId, Source, ToClaims};

/// Answers requests in place of a node.
pub trait LocalHandler: Send + Sync + 'static {
    /// Handles one request. The future runs on the bus thread and must not block. It is not cancelled at the request's
    /// deadline: the caller is told that the outcome is indeterminate, and a later response replaces that.
    fn handle(self: Arc<Self>, request: LocalRequest, responder: Responder) -> LocalBoxFuture<'static, ()>;
}

/// A request for a [`LocalHandler`].
#[derive(Clone, Debug)]
pub struct LocalRequest {
    /// The correlation ID.
    pub id: Uuid,
    /// The calling instance.
    pub caller: Arc<str>,
    /// The payload type.
    pub payload_type: String,
    /// The payload.
    pub payload: Bytes,
    /// The time left until the request's deadline.
    pub timeout: Duration,
}

/// Reports the outcome of a [`LocalRequest`], from any thread. Dropping it unused makes the outcome indeterminate.
pub struct Responder {
    id: Uuid,
    payload_type: Text,
    run: SessionId,
    clock: SharedClock,
    /// `None` once the final outcome has been sent.
    outcomes: Option<mpsc::UnboundedSender<Envelope>>,
}

impl Responder {
    pub(crate) fn new(
        request: &LocalRequest,
        run: SessionId,
        clock: SharedClock,
        outcomes: mpsc::UnboundedSender<Envelope>,
    ) -> Self {
        Self {
            id: request.id,
            payload_type: request.payload_type.as_str().into(),
            run,
            clock,
            outcomes: Some(outcomes),
        }
    }

    /// Responds with success.
    pub fn respond(mut self, payload: Bytes) {
        let response =
            Response::success(self.id, self.payload_type.clone(), payload, self.clock.wall_ms().cast_signed());
        self.finish(ToClaims::Response { from: Source::Local(self.run), body: response.encode() });
    }

    /// Responds with a definite failure, which retries receive too.
    pub fn fail(mut self, failure: Failure) {
        log_event!(warn, "local_handler_threw", payloadType = &*self.payload_type, correlationId = %self.id);
        let body = failure::encode(self.id, Failure { outcome: None, ..failure }, self.clock.wall_ms());
        self.finish(ToClaims::Response { from: Source::Local(self.run), body });
    }

    /// Reports that the request has had no effect, so that a retry runs.
    pub fn refuse(mut self, failure: Failure) {
        let session = self.run;
        self.finish(ToClaims::NotSent { session, alternative: Err(failure::as_refused(failure).into()) });
    }

    /// Tells the caller that the outcome is unknown. A later response replaces it.
    pub fn indeterminate(&self, failure: Failure) {
        self.send(ToClaims::Indeterminate { session: self.run, failure: failure.into() });
    }

    fn finish(&mut self, outcome: ToClaims) {
        self.send(outcome);
        self.outcomes = None;
    }

    fn send(&self, outcome: ToClaims) {
        if let Some(outcomes) = &self.outcomes {
            // If the bus has stopped, the next start finds the claim open and reports it as indeterminate.
            let _ = outcomes.send(Envelope::Claims(self.id, outcome));
        }
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if self.outcomes.is_some() {
            self.indeterminate(failure::illegal_state("local handler ended without a response"));
        }
    }
}
