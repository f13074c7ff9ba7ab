//! Connection and call errors.

use plerion_evento_wire::names::exception;
use plerion_evento_wire::{DecodeError, Failure, FrameError, Outcome, Text};
use uuid::Uuid;

/// A configuration or connection error.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An option is out of range.
    #[error("invalid option: {0}")]
    InvalidOption(&'static str),
    /// A payload type was registered twice.
    #[error("a handler for {0} is already registered")]
    DuplicateHandler(Text),
    /// The socket or TLS failed.
    #[error("bus connection failed: {0}")]
    Io(#[from] std::io::Error),
    /// The server rejected the handshake.
    #[error("server rejected handshake: code={code} reason={reason}")]
    Rejected {
        /// For example `AUTH_FAILED`.
        code: Text,
        /// The server's explanation.
        reason: Text,
    },
    /// The server speaks another protocol version.
    #[error("server speaks unsupported protocol version {0}")]
    UnsupportedVersion(i64),
    /// The server did not respond in time.
    #[error("timed out waiting for {0}")]
    Timeout(&'static str),
    /// The connection is closed or not yet established.
    #[error("not connected to the bus")]
    Disconnected,
    /// The peer violated the framing rules.
    #[error("invalid frame: {0}")]
    Frame(#[from] FrameError),
    /// The peer sent an undecodable message.
    #[error("invalid message: {0}")]
    Decode(#[from] DecodeError),
}

/// A call that did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("request {id} ({}): {failure}", outcome.as_str())]
#[non_exhaustive]
pub struct CallError {
    /// The request ID. Pass it to [`Call::id`](crate::Call::id) to retry without a second effect.
    pub id: Uuid,
    /// Whether the handler ran.
    pub outcome: Outcome,
    /// The exception class and message.
    pub failure: Box<Failure>,
}

impl CallError {
    pub(crate) fn new(id: Uuid, outcome: Outcome, class: &str, message: impl Into<Text>) -> Self {
        Self { id, outcome, failure: Box::new(Failure::new(class, message)) }
    }

    /// Classifies a failure response. A server that reports outcomes labels every failure but the handler's own.
    pub(crate) fn from_response(id: Uuid, failure: Failure, server_reports_outcomes: bool) -> Self {
        let unlabelled = || if server_reports_outcomes { Outcome::Failed } else { infer_outcome(&failure) };
        Self { id, outcome: failure.outcome.unwrap_or_else(unlabelled), failure: Box::new(failure) }
    }
}

/// Recognizes the routing failures of Evento's own server by their text.
fn infer_outcome(failure: &Failure) -> Outcome {
    let message = failure.message.as_deref().unwrap_or_default();
    match &*failure.exception_class_name {
        exception::REQUEST_TIMEOUT => Outcome::Indeterminate,
        exception::ILLEGAL_STATE if message.starts_with("peer disconnected: ") => Outcome::Indeterminate,
        exception::ILLEGAL_STATE if message.starts_with("no handler for ") => Outcome::NoHandler,
        _ => Outcome::Failed,
    }
}

/// Lets a handler propagate the failure of a nested call with `?`.
impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        *error.failure
    }
}
