//! Errors of the Pulsar client, and the retrying of transient ones.

use std::io;
use std::time::Duration;

use plerion_auth::SetupError;
use plerion_wire::ServerError;

const RETRY_INTERVAL: Duration = Duration::from_millis(50);
const MAX_RETRIES: u32 = 600;

/// Why a client operation failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("invalid service URL `{0}`: expected pulsar://HOST:PORT or pulsar+ssl://HOST:PORT")]
    Url(String),
    #[error(transparent)]
    Credentials(#[from] SetupError),
    #[error("failed to connect to {url}: {cause}")]
    Connect { url: String, cause: io::Error },
    #[error("lost the connection to the broker: {0}")]
    Disconnected(#[from] io::Error),
    #[error("the broker unloaded the topic")]
    Unloaded,
    #[error("timed out waiting for the broker")]
    Timeout(#[from] tokio::time::error::Elapsed),
    #[error("the broker rejected the request: {}: {message}", code.as_str_name())]
    Rejected { code: ServerError, message: String },
    #[error("invalid response from the broker: {0}")]
    Protocol(String),
    #[error("a message of {size} bytes exceeds the broker's limit of {limit}")]
    TooLarge { size: usize, limit: usize },
    #[error("{0} messages are not supported; the message was not acknowledged")]
    Unsupported(&'static str),
}

impl Error {
    pub(super) fn protocol(cause: impl ToString) -> Self {
        Self::Protocol(cause.to_string())
    }

    pub(super) fn rejected(code: ServerError, message: &str) -> Self {
        Self::Rejected { code, message: message.to_owned() }
    }

    /// Whether reconnecting may help.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Connect { .. } | Self::Disconnected(_) | Self::Unloaded => true,
            Self::Rejected { code, .. } => matches!(code, ServerError::ServiceNotReady | ServerError::TooManyRequests),
            _ => false,
        }
    }
}

/// The retry budget of one operation.
#[derive(Default)]
pub(super) struct Retries(u32);

impl Retries {
    /// Waits before the next attempt, or returns `error` if it is permanent or the budget is spent.
    pub(super) async fn after(&mut self, error: Error) -> Result<(), Error> {
        self.0 += 1;
        if !error.is_transient() || self.0 > MAX_RETRIES {
            return Err(error);
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
        Ok(())
    }
}
