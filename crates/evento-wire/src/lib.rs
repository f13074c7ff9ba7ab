//! The Evento v2 wire protocol: framing, chunking, the CBOR dialect and typed envelopes.
//!
//! The crate performs no I/O. A [`Decoder`] turns socket bytes into message bodies, and [`Message::decode`] parses a
//! body into fields that are slices of it. A relay hands the same body to an [`Encoder`], so nothing is re-encoded.
//!
//! ```
//! use std::time::Duration;
//! use plerion_evento_wire::{Budget, Decoder, Limits, Message, Ping, frame};
//!
//! let ping = Ping { sequence: 1, ..Ping::default() };
//! let received = frame(&ping.encode());
//!
//! let mut decoder = Decoder::new(Limits::default(), Budget::unlimited());
//! let body = decoder.decode(&mut &received[..], Duration::ZERO)?.ok_or("incomplete frame")?;
//! assert_eq!(Message::decode(&body)?, Message::Ping(ping));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod cbor;
mod discovery;
mod failure;
mod framing;
mod message;
pub mod names;
pub mod typed;

/// A cheaply cloned string. Decoded text is a slice of its message and keeps that message allocated.
pub use bytestring::ByteString as Text;
pub use cbor::DecodeError;
pub use discovery::{Discovery, Handler, HandlerKind, PayloadInfo, Registration};
pub use failure::{Failure, Outcome};
pub use framing::{Budget, Decoder, Encoder, ExpiredStream, FrameError, Limits, frame};
pub use message::{Hello, Message, Notification, Ping, Pong, Reject, Request, Response, Welcome};

/// The protocol version exchanged in [`Hello`] and [`Welcome`].
pub const PROTOCOL_VERSION: i64 = 2;
