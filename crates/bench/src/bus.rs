//! A closed-loop benchmark of the server bus: each caller sends its next request when the last one has a response.

mod args;
mod callers;
mod workload;

use std::io::Write;

use plerion_bus_client::{Builder, CallError, Client, Failure};

pub use self::args::BusArgs;
use self::args::Role;

/// The loads of a capacity run, as multiples of `--callers`.
const CAPACITY_FACTORS: &[usize] = &[1, 4, 16];

/// The reason a bus benchmark stopped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BusError {
    /// A client could not connect.
    #[error("failed to join the bus at {address}: {source}")]
    Connect {
        /// The server's host and port.
        address: String,
        /// The cause.
        source: plerion_bus_client::Error,
    },
    /// A request failed.
    #[error(transparent)]
    Call(#[from] CallError),
    /// A command's response carries an exception.
    #[error("command failed: {0}")]
    Command(#[from] Failure),
    /// A response is not the one the benchmark's handler sends.
    #[error("unexpected response; start callers and handlers with the same workload and sizes")]
    UnexpectedResponse,
    /// The runtime or standard output failed.
    #[error("failed to run the benchmark: {0}")]
    Io(#[from] std::io::Error),
}

/// Runs the benchmark on one thread and writes its report to standard output.
pub fn run(args: &BusArgs) -> Result<(), BusError> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(run_roles(args))
}

async fn run_roles(args: &BusArgs) -> Result<(), BusError> {
    let handler_count = if args.role == Role::Caller { 0 } else { args.handlers.get() };
    let _handlers = connect(args, "bench-handler", handler_count, |builder| workload::register(builder, args)).await?;
    if args.role == Role::Handler {
        writeln!(std::io::stdout(), "ready")?;
        return Ok(tokio::signal::ctrl_c().await?);
    }
    let unbounded = |builder: Builder| builder.options(|options| options.max_in_flight = usize::MAX);
    let clients = connect(args, "bench-caller", args.connections.get(), unbounded).await?;
    let factors = if args.capacity { CAPACITY_FACTORS } else { &[1] };
    for factor in factors {
        let report = callers::measure(args, &clients, factor * usize::from(args.callers.get())).await?;
        std::io::stdout().write_all(if args.json { report.json() } else { report.text() }.as_bytes())?;
    }
    Ok(())
}

async fn connect(
    args: &BusArgs,
    service: &str,
    count: u16,
    configure: impl Fn(Builder) -> Builder,
) -> Result<Vec<Client>, BusError> {
    let mut clients = Vec::new();
    for _ in 0..count {
        let mut builder = configure(Client::builder(&args.address, service));
        if let Some(token) = &args.token {
            builder = builder.token(token.as_str());
        }
        clients.push(
            builder.connect().await.map_err(|source| BusError::Connect { address: args.address.clone(), source })?,
        );
    }
    Ok(clients)
}
