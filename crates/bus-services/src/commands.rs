//! Command brokering: the server locks, forwards the command to a handler, and stores the resulting event.

pub(crate) mod aggregate;
mod reply;
mod retry;
pub(crate) mod service;
