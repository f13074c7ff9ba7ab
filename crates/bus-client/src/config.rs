//! Client identity, timeouts and limits.

use std::sync::Arc;
use std::time::Duration;

use plerion_clock::SharedClock;
use plerion_evento_wire::{Hello, Limits};
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::{Backoff, Error};

/// Timeouts and limits of a client. Change them with [`Builder::options`](crate::Builder::options).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Options {
    /// Time allowed for TCP, TLS and the handshake together. Default: 10 s.
    pub connect_timeout: Duration,
    /// The timeout of calls that do not set one. Default: 30 s.
    pub request_timeout: Duration,
    /// Send a heartbeat after writing nothing for this long. Default: 15 s.
    pub write_idle: Duration,
    /// Reconnect after reading nothing for this long. Default: 45 s.
    pub read_idle: Duration,
    /// Delays between connection attempts.
    pub backoff: Backoff,
    /// Calls beyond this many are refused. Default: 2048.
    pub max_in_flight: usize,
    /// Delivered responses kept for duplicate requests. Default: 10 000.
    pub cache_entries: usize,
    /// The total size of those responses. Default: 64 MiB.
    pub cache_bytes: usize,
    /// How long those responses are kept. Default: 5 min.
    pub cache_ttl: Duration,
    /// Whether to accept requests without waiting for [`Client::enable`](crate::Client::enable). Default: true.
    pub auto_enable: bool,
    /// Frame and message sizes, which must match the server's.
    pub limits: Limits,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(30),
            write_idle: Duration::from_secs(15),
            read_idle: Duration::from_secs(45),
            backoff: Backoff::default(),
            max_in_flight: 2048,
            cache_entries: 10_000,
            cache_bytes: 64 << 20,
            cache_ttl: Duration::from_secs(300),
            auto_enable: true,
            limits: Limits::default(),
        }
    }
}

impl Options {
    pub(crate) fn validate(&self) -> Result<(), Error> {
        if self.write_idle.is_zero() || self.read_idle <= self.write_idle {
            return Err(Error::InvalidOption("heartbeats require 0 < write_idle < read_idle"));
        }
        if self.max_in_flight == 0 {
            return Err(Error::InvalidOption("max_in_flight must be at least 1"));
        }
        Ok(())
    }
}

/// Everything that is fixed once a client has started.
pub(crate) struct Config {
    pub(crate) address: String,
    pub(crate) tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    /// The template of each connection's first message.
    pub(crate) hello: Hello,
    pub(crate) options: Options,
    pub(crate) clock: SharedClock,
}

impl Config {
    pub(crate) fn timestamp_ms(&self) -> i64 {
        self.clock.wall_ms().cast_signed()
    }

    /// Describes the violation if the server would close the connection on a message of this size.
    pub(crate) fn check_size(&self, body: &[u8]) -> Result<(), String> {
        match (body.len(), self.options.limits.max_message) {
            (size, limit) if size > limit => Err(format!("a message of {size} bytes exceeds the limit of {limit}")),
            _ => Ok(()),
        }
    }
}
