//! Load managers steering a live cluster.

mod constraints;
mod history;
mod leader;
mod managers;
mod support;
mod traffic;
