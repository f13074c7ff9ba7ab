//! An async client for the server bus.
//!
//! A service registers handlers and calls other services through one connection. The client reconnects by itself,
//! resends unanswered calls under their original IDs, and runs a handler at most once per request ID.
//!
//! ```no_run
//! use plerion_bus_client::Client;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let _echo = Client::builder("127.0.0.1:3030", "echo")
//!     .handler("Echo", |request| async move { Ok(request.payload) })
//!     .connect()
//!     .await?;
//!
//! let caller = Client::builder("127.0.0.1:3030", "caller").connect().await?;
//! assert_eq!(caller.request("Echo", "hello").await?, "hello");
//! # Ok(())
//! # }
//! ```

mod backoff;
mod builder;
mod call;
mod client;
mod config;
mod connection;
mod driver;
pub mod envelope;
mod error;
mod handlers;
mod pending;
mod processed;
mod random;
mod session;

pub use backoff::Backoff;
pub use builder::Builder;
pub use bytes::Bytes;
pub use call::Call;
pub use client::Client;
pub use config::Options;
pub use connection::Connection;
pub use driver::State;
pub use error::{CallError, Error};
pub use handlers::HandlerResult;
pub use plerion_evento_wire::{self as wire, Failure, Outcome, Request};
pub use tokio_rustls::rustls;
pub use uuid::Uuid;
