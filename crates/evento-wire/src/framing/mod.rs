//! Length-prefixed frames, and chunking of messages that exceed one frame.
//!
//! ```text
//! frame := length:u32be body
//! body  := 0x00 message | 0x01 stream:uuid last:u8 data
//! ```

mod budget;
mod decoder;
mod encoder;
mod limits;

pub use budget::Budget;
pub use decoder::{Decoder, ExpiredStream};
pub use encoder::{Encoder, frame};
pub use limits::{FrameError, Limits};

const FULL: u8 = 0;
const CHUNK: u8 = 1;
const PREFIX_BYTES: usize = 4;
const FULL_HEADER_BYTES: usize = PREFIX_BYTES + 1;
const CHUNK_HEADER_BYTES: usize = FULL_HEADER_BYTES + 16 + 1;

/// Java peers read the length prefix as a signed integer.
const MAX_FRAME_BYTES: usize = i32::MAX as usize;

/// Messages up to this size are accepted before the handshake and, in a single frame, regardless of the budget.
const SMALL_MESSAGE_BYTES: usize = 64 << 10;
