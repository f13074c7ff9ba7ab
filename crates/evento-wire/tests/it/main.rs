//! Tests of the wire protocol against bytes produced by Evento's Java codec.
#![allow(clippy::unwrap_used)]

mod dialect;
mod fixtures;
mod framing;
mod fuzz;
mod golden;
mod payloads;
