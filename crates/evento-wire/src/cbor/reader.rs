//! A bounds-checked CBOR reader that returns slices of its input.

use std::borrow::Cow;

use bytes::Bytes;

use super::{
    ARRAY, BREAK, BYTES, DecodeError, FALSE, FLOAT16, FLOAT32, FLOAT64, INDEFINITE, MAP, MAX_COLLECTION_BYTES,
    MAX_DEPTH, NEGATIVE, NULL, Result, TAG, TEXT, TRUE, UNDEFINED, UNSIGNED,
};
use crate::Text;

/// The declared length of a collection; `None` if a break byte ends it.
pub(crate) type Length = Option<u64>;

/// A scalar, or the header of a collection.
pub(crate) enum Token<'a> {
    Null,
    Bool(bool),
    Unsigned(u64),
    /// The integer `-1 - n`.
    Negative(u64),
    Float(f64),
    Bytes(Cow<'a, [u8]>),
    /// Not yet validated as UTF-8.
    Text(Cow<'a, [u8]>),
    Array(Length),
    Map(Length),
}

#[derive(Clone)]
pub(crate) struct Reader<'a> {
    input: &'a Bytes,
    rest: &'a [u8],
    collection_bytes: usize,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(input: &'a Bytes) -> Result<Self> {
        if input.is_empty() {
            return Err(DecodeError::Empty);
        }
        Ok(Self { input, rest: input, collection_bytes: 0 })
    }

    pub(crate) fn offset(&self) -> usize {
        self.input.len() - self.rest.len()
    }

    /// Returns the input from `start` to the current offset.
    pub(crate) fn since(&self, start: usize) -> Bytes {
        self.input.slice(start..self.offset())
    }

    pub(crate) fn expected(&self, expected: &'static str) -> DecodeError {
        DecodeError::Unexpected { expected, offset: self.offset() }
    }

    /// Consumes the next item if it is null.
    #[inline]
    pub(crate) fn null(&mut self) -> bool {
        self.consume(NULL) || self.consume(UNDEFINED)
    }

    #[inline]
    pub(super) fn token(&mut self) -> Result<Token<'a>> {
        let (initial, argument) = self.untagged_head()?;
        Ok(match (major(initial), argument) {
            (UNSIGNED, Some(value)) => Token::Unsigned(value),
            (NEGATIVE, Some(value)) => Token::Negative(value),
            (BYTES, length) => Token::Bytes(self.string(BYTES, length)?),
            (TEXT, length) => Token::Text(self.string(TEXT, length)?),
            (ARRAY, length) => Token::Array(length),
            (MAP, length) => Token::Map(length),
            (_, Some(bits)) => simple(initial, bits),
            (_, None) => return Err(self.expected("a value")),
        })
    }

    /// Consumes the next item if it is exactly `text` with a one-byte length, as class names are.
    #[inline]
    pub(crate) fn consume_text(&mut self, text: &str) -> bool {
        let [0x78, length, rest @ ..] = self.rest else { return false };
        let after = rest.strip_prefix(text.as_bytes()).filter(|_| usize::from(*length) == text.len());
        after.inspect(|after| self.rest = after).is_some()
    }

    pub(crate) fn array(&mut self) -> Result<Length> {
        match self.token()? {
            Token::Array(length) => Ok(length),
            _ => Err(self.expected("an array")),
        }
    }

    pub(crate) fn map(&mut self) -> Result<Length> {
        match self.token()? {
            Token::Map(length) => Ok(length),
            _ => Err(self.expected("a map")),
        }
    }

    /// Advances to the next element or map entry; returns false at the end of the collection.
    #[inline]
    pub(crate) fn has_next(&mut self, remaining: &mut Length) -> bool {
        match remaining {
            None => !self.consume(BREAK),
            Some(0) => false,
            Some(count) => {
                *count -= 1;
                true
            }
        }
    }

    /// Reads a record's key. An integer key matches no field, so it is returned as empty.
    #[inline]
    pub(crate) fn key(&mut self) -> Result<Cow<'a, [u8]>> {
        if let [initial @ 0x60..=0x77, rest @ ..] = self.rest {
            self.rest = rest;
            return self.take(u64::from(initial - TEXT)).map(Cow::Borrowed);
        }
        match self.token()? {
            Token::Text(key) | Token::Bytes(key) => Ok(key),
            Token::Unsigned(_) | Token::Negative(_) => Ok(Cow::Borrowed(&[])),
            _ => Err(self.expected("a map key")),
        }
    }

    /// Reads a map up to the first non-null value of `key`.
    pub(crate) fn seek(mut self, key: &'static str) -> Result<Self> {
        let mut remaining = self.map()?;
        while self.has_next(&mut remaining) {
            if *self.key()? != *key.as_bytes() {
                self.skip()?;
            } else if !self.null() {
                return Ok(self);
            }
        }
        Err(DecodeError::MissingKey(key))
    }

    /// Skips one item without allocating.
    pub(crate) fn skip(&mut self) -> Result<()> {
        self.skip_nested(0)
    }

    /// Accounts for one decoded collection element.
    pub(super) fn charge<T>(&mut self) -> Result<()> {
        self.collection_bytes += size_of::<T>();
        if self.collection_bytes > MAX_COLLECTION_BYTES { Err(DecodeError::TooManyElements) } else { Ok(()) }
    }

    /// Converts the content of a token of this reader without copying it.
    #[inline]
    pub(super) fn share(&self, content: Cow<'a, [u8]>) -> Bytes {
        match content {
            Cow::Borrowed(slice) => self.input.slice_ref(slice),
            Cow::Owned(joined) => joined.into(),
        }
    }

    #[inline]
    pub(super) fn share_text(&self, content: Cow<'a, [u8]>) -> Result<Text> {
        Text::try_from(self.share(content)).map_err(|_| self.expected("UTF-8 text"))
    }

    /// Most items are short keys and one-byte scalars, which are skipped here without a call.
    #[inline]
    fn skip_nested(&mut self, depth: usize) -> Result<()> {
        let length = match *self.rest {
            [initial @ 0x60..=0x77, ..] => 1 + initial - TEXT,
            [0..24 | FALSE | TRUE | NULL, ..] => 1,
            _ => return self.skip_any(depth),
        };
        self.take(length.into()).map(drop)
    }

    fn skip_any(&mut self, depth: usize) -> Result<()> {
        let (initial, mut length) = self.untagged_head()?;
        match (major(initial), length) {
            (BYTES | TEXT, Some(length)) => self.take(length).map(drop),
            (kind @ (BYTES | TEXT), None) => self.pieces(kind, |_| {}),
            (ARRAY | MAP, _) if depth == MAX_DEPTH => Err(DecodeError::TooDeep),
            (kind @ (ARRAY | MAP), _) => {
                while self.has_next(&mut length) {
                    if kind == MAP {
                        self.skip_nested(depth + 1)?;
                    }
                    self.skip_nested(depth + 1)?;
                }
                Ok(())
            }
            (_, Some(_)) => Ok(()),
            (_, None) => Err(self.expected("a value")),
        }
    }

    #[inline]
    fn string(&mut self, kind: u8, length: Length) -> Result<Cow<'a, [u8]>> {
        match length {
            Some(length) => self.take(length).map(Cow::Borrowed),
            None => self.join_pieces(kind).map(Cow::Owned),
        }
    }

    #[cold]
    fn join_pieces(&mut self, kind: u8) -> Result<Vec<u8>> {
        let mut length = 0;
        self.clone().pieces(kind, |piece| length += piece.len())?;
        let mut joined = Vec::with_capacity(length);
        self.pieces(kind, |piece| joined.extend_from_slice(piece))?;
        Ok(joined)
    }

    fn pieces(&mut self, kind: u8, mut visit: impl FnMut(&[u8])) -> Result<()> {
        while !self.consume(BREAK) {
            match self.head()? {
                (initial, Some(length)) if major(initial) == kind => visit(self.take(length)?),
                _ => return Err(self.expected("a definite piece of the same string type")),
            }
        }
        Ok(())
    }

    #[inline]
    fn untagged_head(&mut self) -> Result<(u8, Option<u64>)> {
        loop {
            match self.head()? {
                (initial, Some(_)) if major(initial) == TAG => {}
                head => return Ok(head),
            }
        }
    }

    /// Reads an initial byte and its argument, which need not be in shortest form.
    #[inline]
    fn head(&mut self) -> Result<(u8, Option<u64>)> {
        let initial = self.take(1)?[0];
        let argument = match initial & INDEFINITE {
            value @ 0..24 => Some(u64::from(value)),
            width @ 24..28 => {
                Some(self.take(1 << (width - 24))?.iter().fold(0, |value, &byte| (value << 8) | u64::from(byte)))
            }
            INDEFINITE => None,
            _ => return Err(self.expected("a valid CBOR header")),
        };
        Ok((initial, argument))
    }

    #[inline]
    fn take(&mut self, length: u64) -> Result<&'a [u8]> {
        let Some((taken, rest)) = usize::try_from(length).ok().and_then(|at| self.rest.split_at_checked(at)) else {
            return Err(DecodeError::Truncated);
        };
        self.rest = rest;
        Ok(taken)
    }

    #[inline]
    fn consume(&mut self, byte: u8) -> bool {
        let found = self.rest.first() == Some(&byte);
        if found {
            self.rest = &self.rest[1..];
        }
        found
    }
}

fn major(initial: u8) -> u8 {
    initial & !INDEFINITE
}

fn simple(initial: u8, bits: u64) -> Token<'static> {
    match initial {
        FALSE => Token::Bool(false),
        TRUE => Token::Bool(true),
        FLOAT16 => Token::Float(half_float(bits as u16)),
        FLOAT32 => Token::Float(f32::from_bits(bits as u32).into()),
        FLOAT64 => Token::Float(f64::from_bits(bits)),
        _ => Token::Null,
    }
}

fn half_float(bits: u16) -> f64 {
    let fraction = bits & 0x3ff;
    let magnitude = match i32::from((bits >> 10) & 0x1f) {
        0 => f64::from(fraction) * 2f64.powi(-24),
        31 if fraction == 0 => f64::INFINITY,
        31 => f64::NAN,
        exponent => f64::from(fraction + 1024) * 2f64.powi(exponent - 25),
    };
    if bits & 0x8000 == 0 { magnitude } else { -magnitude }
}
