//! `plerion demo`: self-contained demonstrations that clean up after themselves.

use clap::Subcommand;

use crate::failure::Failure;

/// The available demonstrations.
#[derive(Debug, Subcommand)]
pub(crate) enum Demo {}

/// Runs a demonstration to completion.
pub(crate) fn run(demo: Demo) -> Result<(), Failure> {
    match demo {}
}
