//! The table of request handlers.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use plerion_evento_wire::names::exception;
use plerion_evento_wire::{Discovery, Failure, Handler, HandlerKind, Hello, Registration, Request, Response, Text};
use uuid::Uuid;

use crate::Error;
use crate::config::Config;

/// The response payload, or the failure that the caller receives.
pub type HandlerResult = Result<Bytes, Failure>;

pub(crate) type HandlerFn = Arc<dyn Fn(Request) -> BoxFuture<'static, HandlerResult> + Send + Sync>;

#[derive(Default)]
pub(crate) struct Handlers(BTreeMap<Text, (HandlerKind, HandlerFn)>);

impl Handlers {
    pub(crate) fn add(&mut self, kind: HandlerKind, payload_type: &str, handler: HandlerFn) -> Result<(), Error> {
        match self.0.insert(payload_type.into(), (kind, handler)) {
            Some(_) => Err(Error::DuplicateHandler(payload_type.into())),
            None => Ok(()),
        }
    }

    pub(crate) fn is_query(&self, payload_type: &str) -> bool {
        matches!(self.0.get(payload_type), Some((HandlerKind::Query, _)))
    }

    pub(crate) fn describe(&self, hello: &Hello) -> (Registration, Discovery) {
        let bundle_version = hello.numeric_version();
        let handlers =
            self.0.iter().map(|(name, (kind, _))| Handler::new(*kind, hello.bundle_id.clone(), name.clone()));
        (
            Registration { bundle_version, handler_payload_types: self.0.keys().cloned().collect() },
            Discovery { bundle_version, handlers: handlers.collect(), ..Discovery::default() },
        )
    }

    /// Returns a task that runs the request's handler and always yields an encoded response.
    pub(crate) fn run(&self, request: Request, config: Arc<Config>) -> impl Future<Output = (Uuid, Bytes)> + use<> {
        let handler = self.0.get(&request.payload_type).map(|(_, handler)| Arc::clone(handler));
        async move {
            let (id, payload_type) = (request.correlation_id, request.payload_type.clone());
            let result = match handler {
                Some(handler) => invoke(handler, request).await,
                None => Err(Failure::new(exception::ILLEGAL_STATE, format!("no handler for {payload_type}"))),
            };
            (id, encode_response(id, payload_type, result, &config))
        }
    }
}

async fn invoke(handler: HandlerFn, request: Request) -> HandlerResult {
    let id = request.correlation_id;
    AssertUnwindSafe(async move { handler(request).await }).catch_unwind().await.unwrap_or_else(|_| {
        tracing::warn!(event = %"handler_threw", correlationId = %id);
        Err(Failure::new(exception::RUNTIME, "handler panicked"))
    })
}

fn encode_response(id: Uuid, payload_type: Text, result: HandlerResult, config: &Config) -> Bytes {
    let now = config.timestamp_ms();
    // This handler ran, whatever the outcome of a nested call whose failure it passes on.
    let failed = |failure| Response::failed(id, Failure { outcome: None, ..failure }, now).encode();
    let body = result.map_or_else(failed, |payload| Response::success(id, payload_type, payload, now).encode());
    match config.check_size(&body) {
        Ok(()) => body,
        Err(message) => {
            tracing::warn!(event = %"reply_send_failed", correlationId = %id, cause = message);
            failed(Failure::new(exception::SEND_FAILED, message))
        }
    }
}
