//! The `plerion` binary, with the built-in load-balancing policies.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: plerion::Allocator = plerion::Allocator;

fn main() -> ExitCode {
    plerion::main(plerion::Registry::default())
}
