//! Decoding errors.

use super::{MAX_COLLECTION_BYTES, MAX_DEPTH};

pub(crate) type Result<T> = std::result::Result<T, DecodeError>;

/// The reason a message or payload could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// There was no input.
    #[error("the input is empty")]
    Empty,
    /// The input ended inside an item.
    #[error("the input is truncated")]
    Truncated,
    /// An item is malformed or has the wrong type.
    #[error("expected {expected} before byte {offset}")]
    Unexpected {
        /// A description of the valid input.
        expected: &'static str,
        /// The number of bytes read.
        offset: usize,
    },
    /// Nesting exceeds [`MAX_DEPTH`].
    #[error("values are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    /// Collections exceed [`MAX_COLLECTION_BYTES`].
    #[error("collections would occupy more than {MAX_COLLECTION_BYTES} bytes")]
    TooManyElements,
    /// A required key is absent or null.
    #[error("the required key {0} is missing")]
    MissingKey(&'static str),
    /// The `@t` key names none of the eight message types.
    #[error("unknown message type {0:?}")]
    UnknownType(String),
    /// A typed value is of another class.
    #[error("expected class {expected}, found {found:?}")]
    WrongClass {
        /// The requested class.
        expected: &'static str,
        /// The class in the input.
        found: String,
    },
}

impl DecodeError {
    /// Truncates a peer's text to a length that is safe to log.
    pub(crate) fn excerpt(text: &str) -> String {
        text.chars().take(200).collect()
    }
}
