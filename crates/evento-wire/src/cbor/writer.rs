//! A CBOR writer that makes the same encoding choices as Jackson.

use bytes::{BufMut, Bytes};

use super::{ARRAY, BREAK, BYTES, FALSE, FLOAT64, INDEFINITE, MAP, NEGATIVE, NULL, TEXT, TRUE, UNSIGNED};

/// Jackson splits longer strings into pieces of this many UTF-16 units.
const MAX_PIECE_UNITS: usize = 3996;
const INITIAL_CAPACITY: usize = 512;
/// Room for the fields that follow a large value, so that they do not double the buffer.
const TRAILER_CAPACITY: usize = 128;

pub(crate) struct Writer(Vec<u8>);

impl Writer {
    /// Returns the bytes that `write` produces.
    pub(crate) fn collect(write: impl FnOnce(&mut Self)) -> Bytes {
        let mut writer = Self(Vec::with_capacity(INITIAL_CAPACITY));
        write(&mut writer);
        writer.0.into()
    }

    /// Writes an indefinite map.
    pub(crate) fn map<T>(&mut self, entries: impl FnOnce(&mut Self) -> T) -> T {
        self.indefinite(MAP, entries)
    }

    /// Writes an indefinite array.
    pub(crate) fn array<T>(&mut self, elements: impl FnOnce(&mut Self) -> T) -> T {
        self.indefinite(ARRAY, elements)
    }

    /// Copies already encoded bytes.
    pub(crate) fn raw(&mut self, encoded: &[u8]) {
        if encoded.len() > self.0.capacity() - self.0.len() {
            self.0.reserve(encoded.len() + TRAILER_CAPACITY);
        }
        self.0.extend_from_slice(encoded);
    }

    #[inline]
    pub(crate) fn text(&mut self, text: &str) {
        if piece_length(text) == text.len() { self.piece(text) } else { self.long_text(text) }
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        self.head(BYTES, bytes.len() as u64);
        self.raw(bytes);
    }

    pub(super) fn integer(&mut self, value: i64) {
        if value < 0 { self.head(NEGATIVE, !value as u64) } else { self.head(UNSIGNED, value as u64) }
    }

    pub(super) fn float(&mut self, value: f64) {
        self.0.push(FLOAT64);
        self.0.put_f64(value);
    }

    pub(super) fn bool(&mut self, value: bool) {
        self.0.push(if value { TRUE } else { FALSE });
    }

    pub(super) fn null(&mut self) {
        self.0.push(NULL);
    }

    #[inline]
    pub(super) fn head(&mut self, major: u8, argument: u64) {
        let (code, width) = match argument {
            0..24 => return self.0.push(major | argument as u8),
            24..=0xff => (24, 1),
            0x100..=0xffff => (25, 2),
            0x1_0000..=0xffff_ffff => (26, 4),
            _ => (27, 8),
        };
        self.0.push(major | code);
        self.0.put_uint(argument, width);
    }

    fn long_text(&mut self, mut text: &str) {
        self.indefinite(TEXT, |writer| {
            while !text.is_empty() {
                let (piece, rest) = text.split_at(piece_length(text));
                writer.piece(piece);
                text = rest;
            }
        });
    }

    #[inline]
    fn piece(&mut self, text: &str) {
        self.head(TEXT, text.len() as u64);
        self.0.extend_from_slice(text.as_bytes());
    }

    fn indefinite<T>(&mut self, major: u8, content: impl FnOnce(&mut Self) -> T) -> T {
        self.0.push(major | INDEFINITE);
        let result = content(self);
        self.0.push(BREAK);
        result
    }
}

/// Returns the byte length of the longest prefix that fits in one piece without splitting a surrogate pair.
#[inline]
fn piece_length(text: &str) -> usize {
    if text.len() <= MAX_PIECE_UNITS {
        return text.len();
    }
    if text.as_bytes()[..MAX_PIECE_UNITS].is_ascii() {
        return MAX_PIECE_UNITS;
    }
    let mut units = 0;
    let overflows = |character: char| {
        units += character.len_utf16();
        units > MAX_PIECE_UNITS
    };
    text.find(overflows).unwrap_or(text.len())
}
