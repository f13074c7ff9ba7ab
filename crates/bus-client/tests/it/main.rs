//! The client against a scripted server.
#![allow(clippy::unwrap_used)]

mod backoff;
mod calls;
mod handlers;
mod server;
mod sessions;
