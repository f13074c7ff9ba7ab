//! The CBOR dialect of Jackson, which Evento peers use.
//!
//! Encoding reproduces Jackson's bytes. Decoding also accepts every alternative form that Jackson accepts.

mod error;
mod field;
mod json;
mod json_text;
mod reader;
mod record;
mod writer;

pub use error::DecodeError;
pub(crate) use error::Result;
pub(crate) use field::Field;
pub use json::{from_json, to_json};
pub use json_text::{from_json_text, to_json_text};
pub(crate) use reader::Reader;
pub(crate) use record::{Record, record};
pub(crate) use writer::Writer;

/// Maximum nesting of arrays and maps within a value.
pub const MAX_DEPTH: usize = 512;

/// Maximum memory for the collection elements decoded from one input; a one-byte element can expand to hundreds.
pub const MAX_COLLECTION_BYTES: usize = 128 << 20;

// Major types, in the position they have in an item's initial byte.
const UNSIGNED: u8 = 0x00;
const NEGATIVE: u8 = 0x20;
const BYTES: u8 = 0x40;
const TEXT: u8 = 0x60;
const ARRAY: u8 = 0x80;
const MAP: u8 = 0xa0;
const TAG: u8 = 0xc0;

const INDEFINITE: u8 = 0x1f;
const FALSE: u8 = 0xf4;
const TRUE: u8 = 0xf5;
const NULL: u8 = 0xf6;
const UNDEFINED: u8 = 0xf7;
const FLOAT16: u8 = 0xf9;
const FLOAT32: u8 = 0xfa;
const FLOAT64: u8 = 0xfb;
const BREAK: u8 = 0xff;
