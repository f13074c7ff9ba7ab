//! `plerion demo`: self-contained demonstrations that clean up after themselves.

mod bus;
mod rebalance;

use clap::Subcommand;

use crate::failure::Failure;

/// The available demonstrations.
#[derive(Debug, Subcommand)]
pub(crate) enum Demo {
    /// Start three brokers, put all load on one, and watch the cluster rebalance.
    Rebalance(rebalance::Rebalance),
    /// Kill the server during a call between two services; the effect happens once.
    Bus,
}

/// Runs a demonstration to completion.
pub(crate) fn run(demo: Demo) -> Result<(), Failure> {
    match demo {
        Demo::Rebalance(demo) => demo.run(),
        Demo::Bus => Ok(bus::run()?),
    }
}
