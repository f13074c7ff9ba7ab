//! Command-line arguments of the bus benchmark.

use std::num::{NonZeroU16, NonZeroU64};

use crate::Schedule;

const MAX_PAYLOAD_BYTES: i64 = 255 << 20;

/// Settings of `bench bus`.
#[derive(Clone, Debug, clap::Args)]
pub struct BusArgs {
    /// Host and port of the bus.
    #[arg(default_value = "127.0.0.1:3030")]
    pub(super) address: String,

    /// Shared secret of the bus.
    #[arg(long, env = "EVENTO_SERVER_BUS_AUTH_TOKEN", hide_env_values = true)]
    pub(super) token: Option<String>,

    /// The side that this process plays.
    #[arg(long, default_value = "both")]
    pub(super) role: Role,

    /// The kind of request.
    #[arg(long, default_value = "request")]
    pub(super) workload: Workload,

    /// Prefix of the payload type, to keep concurrent benchmarks apart.
    #[arg(long, default_value = "Bench")]
    pub(super) name: String,

    /// Requests in flight.
    #[arg(long, default_value = "64")]
    pub(super) callers: NonZeroU16,

    /// Connections that the callers share.
    #[arg(long, default_value = "1")]
    pub(super) connections: NonZeroU16,

    /// Handler instances, each with its own connection.
    #[arg(long, default_value = "1")]
    pub(super) handlers: NonZeroU16,

    /// Request payload in bytes.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u32).range(..=MAX_PAYLOAD_BYTES))]
    pub(super) size: u32,

    /// Response or event payload in bytes [default: the request's size].
    #[arg(long, value_parser = clap::value_parser!(u32).range(..=MAX_PAYLOAD_BYTES))]
    pub(super) response_size: Option<u32>,

    /// Milliseconds that a handler waits before it responds.
    #[arg(long, default_value_t = 0)]
    pub(super) service_time_ms: u32,

    /// Aggregates that commands address in turn.
    #[arg(long, default_value = "1000")]
    pub(super) aggregates: NonZeroU64,

    #[command(flatten)]
    pub(super) schedule: Schedule,

    /// Send exactly this many requests instead of running for a fixed time.
    #[arg(long, conflicts_with_all = ["seconds", "warmup"])]
    pub(super) requests: Option<NonZeroU64>,

    /// Measure overload: run with 1, 4 and 16 times --callers, which should be the server's concurrency limit.
    #[arg(long)]
    pub(super) capacity: bool,

    /// Print each report as one line of JSON.
    #[arg(long)]
    pub(super) json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Role {
    /// Callers and handlers.
    Both,
    /// Callers only.
    Caller,
    /// Handlers only: print "ready" and serve until interrupted.
    Handler,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Workload {
    /// Exactly-once requests, durable unless the server's durability setting says otherwise.
    Request,
    /// Queries, which the server does not write to disk.
    Query,
    /// Aggregate commands. Each adds an event to the event store for good.
    Command,
}

impl BusArgs {
    pub(super) fn payload_type(&self) -> String {
        format!("{}{:?}", self.name, self.workload)
    }

    pub(super) fn response_bytes(&self) -> usize {
        self.response_size.unwrap_or(self.size) as usize
    }
}
