//! One authenticated connection: handshake, heartbeats and delivery confirmation.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use plerion_evento_wire::names::capability;
use plerion_evento_wire::{Hello, Message, Notification, PROTOCOL_VERSION, Ping, Reject, Text, Welcome};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;

use crate::config::Config;
use crate::{Connection, Error, random};

/// Why a ping was sent. The server reads in order, so the pong confirms everything sent before the ping.
pub(crate) enum Barrier {
    Heartbeat,
    Registration,
    /// Confirms this many of the responses produced since the client started.
    Responses(u64),
    Waiter(oneshot::Sender<()>),
}

pub(crate) struct Session {
    pub(crate) connection: Connection,
    pub(crate) reports_outcomes: bool,
    config: Arc<Config>,
    last_ping: Instant,
    ping_sequence: i64,
    barriers: VecDeque<(i64, Barrier)>,
    responses_pinged: u64,
}

impl Session {
    pub(crate) async fn open(config: Arc<Config>) -> Result<Self, Error> {
        let opening = timeout(config.options.connect_timeout, async {
            let mut connection = dial(&config).await?;
            handshake(&mut connection, &config).await.map(|welcome| (connection, welcome))
        });
        let (connection, welcome) = opening.await.map_err(|_| Error::Timeout("the handshake"))??;
        tracing::info!(event = %"handshake_complete", server = ?welcome.server_instance_id);
        Ok(Self {
            connection,
            reports_outcomes: welcome.accepted_capabilities.iter().any(|name| name == capability::OUTCOME),
            config,
            last_ping: Instant::now(),
            ping_sequence: 0,
            barriers: VecDeque::new(),
            responses_pinged: 0,
        })
    }

    pub(crate) fn notify(&mut self, payload_type: impl Into<Text>, payload: Bytes) {
        let (correlation_id, timestamp_ms) = (random::id(), self.config.timestamp_ms());
        let notification = Notification { correlation_id, payload_type: payload_type.into(), payload, timestamp_ms };
        self.connection.send(&notification.encode());
    }

    pub(crate) fn ping(&mut self, barrier: Barrier) {
        self.ping_sequence += 1;
        self.last_ping = Instant::now();
        self.barriers.push_back((self.ping_sequence, barrier));
        let (correlation_id, timestamp_ms) = (random::id(), self.config.timestamp_ms());
        self.connection.send(&Ping { correlation_id, sequence: self.ping_sequence, timestamp_ms }.encode());
    }

    /// Requests confirmation of the first `count` responses, unless that was already done on this connection.
    pub(crate) fn confirm_responses(&mut self, count: u64) {
        if count > std::mem::replace(&mut self.responses_pinged, count) {
            self.ping(Barrier::Responses(count));
        }
    }

    /// Removes the next barrier that a pong with this sequence number completes.
    pub(crate) fn pop_barrier(&mut self, pong_sequence: i64) -> Option<Barrier> {
        self.barriers.pop_front_if(|(sequence, _)| *sequence <= pong_sequence).map(|(_, barrier)| barrier)
    }

    /// Sends a heartbeat if either direction is idle; returns the time until the next check.
    pub(crate) fn heartbeat(&mut self) -> Result<Duration, Error> {
        let (write_idle, read_idle) = (self.config.options.write_idle, self.config.options.read_idle);
        let Connection { last_read, last_write, .. } = self.connection;
        let until_timeout = read_idle.checked_sub(last_read.elapsed()).ok_or(Error::Timeout("a heartbeat"))?;
        let idle = last_read.min(last_write).max(self.last_ping).elapsed();
        let until_ping = write_idle.checked_sub(idle).unwrap_or_else(|| {
            self.ping(Barrier::Heartbeat);
            write_idle
        });
        Ok(until_ping.min(until_timeout))
    }
}

async fn dial(config: &Config) -> Result<Connection, Error> {
    let socket = TcpStream::connect(&config.address).await?;
    socket.set_nodelay(true)?;
    let limits = config.options.limits;
    Ok(match config.tls.clone() {
        Some((tls, name)) => Connection::new(TlsConnector::from(tls).connect(name, socket).await?, limits),
        None => Connection::new(socket, limits),
    })
}

async fn handshake(connection: &mut Connection, config: &Config) -> Result<Welcome, Error> {
    let hello = Hello { correlation_id: random::id(), timestamp_ms: config.timestamp_ms(), ..config.hello.clone() };
    connection.send(&hello.encode());
    loop {
        match Message::decode(&connection.receive().await?)? {
            Message::Welcome(welcome) if welcome.protocol_version != PROTOCOL_VERSION => {
                return Err(Error::UnsupportedVersion(welcome.protocol_version));
            }
            Message::Welcome(welcome) if welcome.correlation_id == hello.correlation_id => return Ok(welcome),
            Message::Reject(Reject { code, reason, .. }) => return Err(Error::Rejected { code, reason }),
            Message::Ping(ping) => connection.send(&ping.pong(config.timestamp_ms()).encode()),
            other => tracing::warn!(event = %"unrouted_message", r#type = other.tag()),
        }
    }
}
