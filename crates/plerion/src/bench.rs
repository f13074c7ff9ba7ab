//! `plerion bench`: benchmarks of the broker and the bus.

use crate::failure::Failure;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Bench {
    #[command(flatten)]
    Broker(plerion_bench::Args),
    /// Measure request/reply between services on the server bus.
    Bus(plerion_bench::bus::BusArgs),
}

pub(crate) fn run(bench: &Bench) -> Result<(), Failure> {
    match bench {
        Bench::Broker(args) => Ok(plerion_bench::run(args)?),
        Bench::Bus(args) => Ok(plerion_bench::bus::run(args)?),
    }
}
