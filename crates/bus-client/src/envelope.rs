//! Evento's typed envelopes, which commands, event queries and Java services use as their payload.
//!
//! Send one with [`Call::enveloped`](crate::Call::enveloped), read the result with [`open`], and handle one with
//! [`respond`].

use bytes::Bytes;
use plerion_clock::SystemClock;
use plerion_evento_wire::names::exception;
use plerion_evento_wire::typed::{EventoRequest, EventoResponse, ExceptionWrapper, Object, Typed};
use plerion_evento_wire::{DecodeError, Failure, Request};

use crate::HandlerResult;

/// Returns the body of a response envelope. A wrapped exception becomes the error.
pub fn open(payload: &Bytes) -> Result<Option<Object>, Failure> {
    match EventoResponse::decode(payload).map_err(invalid)?.body {
        Some(body) if body.is::<ExceptionWrapper>() => {
            let ExceptionWrapper { throwable, message, .. } = body.parse().map_err(invalid)?;
            Err(Failure { exception_class_name: throwable, message, ..Failure::default() })
        }
        body => Ok(body),
    }
}

/// Passes the body of a request envelope to `handle` and wraps its result or failure in a response envelope.
pub async fn respond<T, F>(request: Request, handle: impl FnOnce(T) -> F) -> HandlerResult
where
    T: Typed,
    F: Future<Output = Result<Object, Failure>>,
{
    let EventoRequest { correlation_id, body, timestamp: request_timestamp, timeout, unit, .. } =
        EventoRequest::decode(&request.payload).map_err(invalid)?;
    let body = body.ok_or(DecodeError::MissingKey("body")).and_then(|body| body.parse()).map_err(invalid)?;
    let result = handle(body).await.unwrap_or_else(|Failure { exception_class_name: throwable, message, .. }| {
        ExceptionWrapper { throwable, message, ..ExceptionWrapper::default() }.to_object()
    });
    let timestamp = SystemClock::shared().wall_ms().cast_signed();
    Ok(EventoResponse { correlation_id, body: Some(result), timestamp, request_timestamp, timeout, unit }.encode())
}

fn invalid(error: DecodeError) -> Failure {
    Failure::new(exception::ILLEGAL_STATE, format!("failed to decode envelope: {error}"))
}
