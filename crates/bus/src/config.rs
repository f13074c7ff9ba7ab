//! The configuration of a bus. Build each struct from its `Default`, because fields may be added.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use crate::authentication::Authentication;

/// Returns the TLS configuration for the next connection, so that certificates can be reloaded.
pub type TlsProvider = Arc<dyn Fn() -> Arc<rustls::ServerConfig> + Send + Sync>;

/// Selects the requests whose claims and responses survive a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// All requests except types discovered as queries.
    #[default]
    All,
    /// Aggregate and service commands.
    Commands,
    /// None: deduplication is in memory only.
    Off,
}

/// Chooses among the nodes that handle a payload type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PickStrategy {
    /// Of two random nodes, the one with fewer requests in flight.
    #[default]
    LeastInFlight,
    /// A random node.
    Random,
    /// The node that has been connected longest.
    First,
}

/// Limits on concurrent requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// Requests that run at once.
    pub max_running: usize,
    /// Requests of one connection that run at once.
    pub max_running_per_connection: usize,
    /// Waiting requests beyond which their connections are no longer read.
    pub queue: usize,
    /// The minimum time between two warnings about saturation.
    pub warn_interval: Duration,
}

impl Default for Capacity {
    fn default() -> Self {
        Self { max_running: 8192, max_running_per_connection: 2048, queue: 256, warn_interval: Duration::from_secs(10) }
    }
}

/// Bounds on the exactly-once state. Each partition enforces an equal share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retention {
    /// How long an outcome is kept after completion.
    pub outcome_ttl: Duration,
    /// Outcomes kept in each class: unconfirmed, confirmed, query and large.
    pub max_outcomes: usize,
    /// Response bytes kept in memory in each class.
    pub max_outcome_bytes: usize,
    /// Open claims beyond which requests are refused.
    pub max_open_claims: usize,
    /// The longest time that a claim stays open, whatever the request's timeout.
    pub max_request_time: Duration,
    /// How long an unconfirmed response is kept for redelivery.
    pub reconnect_ttl: Duration,
    /// Bytes kept for redelivery.
    pub max_reconnect_bytes: usize,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            outcome_ttl: Duration::from_secs(300),
            max_outcomes: 50_000,
            max_outcome_bytes: 128 << 20,
            max_open_claims: 50_000,
            max_request_time: Duration::from_secs(300),
            reconnect_ttl: Duration::from_secs(120),
            max_reconnect_bytes: 512 << 20,
        }
    }
}

/// The configuration of a [`Bus`](crate::Bus). The default listens on a free loopback port.
#[derive(Clone)]
pub struct Config {
    /// The address to listen on.
    pub address: SocketAddr,
    /// The name sent in Welcome and in the server's own requests.
    pub server_instance_id: String,
    /// Token validation.
    pub authentication: Authentication,
    /// If set, every connection must use TLS.
    pub tls: Option<TlsProvider>,
    /// Whether a Hello may supersede a connected instance of a different bundle.
    pub allow_takeover: bool,
    /// Which requests are durable. A bus without storage behaves as [`Durability::Off`].
    pub durability: Durability,
    /// Payload types that run again after an indeterminate outcome.
    pub idempotent_types: BTreeSet<String>,
    /// The choice among handlers.
    pub pick_strategy: PickStrategy,
    /// Limits on concurrent requests.
    pub capacity: Capacity,
    /// Bounds on the exactly-once state.
    pub retention: Retention,
    /// How often deadlines are checked and deliveries confirmed.
    pub check_interval: Duration,
    /// The time from accepting a connection to a valid Hello.
    pub handshake_timeout: Duration,
    /// The time that a closing connection has to flush.
    pub close_timeout: Duration,
    /// A Ping is sent after this long without a byte written.
    pub write_idle: Duration,
    /// A connection is closed after this long without a byte read.
    pub read_idle: Duration,
    /// The largest frame, which must match the peers' setting.
    pub max_frame_bytes: usize,
    /// Bytes of incomplete messages across all connections.
    pub max_reassembly_bytes: usize,
    /// Unwritten bytes above which a connection becomes degraded.
    pub high_water_mark: usize,
    /// Unwritten bytes below which it recovers.
    pub low_water_mark: usize,
    /// Unwritten bytes above which it is closed.
    pub max_outbound_bytes: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            address: (Ipv4Addr::LOCALHOST, 0).into(),
            server_instance_id: format!("server-{}", uuid::Uuid::new_v4()),
            authentication: Authentication::default(),
            tls: None,
            allow_takeover: false,
            durability: Durability::default(),
            idempotent_types: BTreeSet::new(),
            pick_strategy: PickStrategy::default(),
            capacity: Capacity::default(),
            retention: Retention::default(),
            check_interval: Duration::from_millis(100),
            handshake_timeout: Duration::from_secs(10),
            close_timeout: Duration::from_secs(5),
            write_idle: Duration::from_secs(15),
            read_idle: Duration::from_secs(45),
            max_frame_bytes: 16 << 20,
            max_reassembly_bytes: 1 << 30,
            high_water_mark: 1 << 20,
            low_water_mark: 256 << 10,
            max_outbound_bytes: 512 << 20,
        }
    }
}
