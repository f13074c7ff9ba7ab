//! Encodings of field values, with the coercions that Jackson applies when reading.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use uuid::Uuid;

use super::reader::Token;
use super::{ARRAY, Reader, Result, Writer};
use crate::Text;

/// A value that can be a field of a record.
pub(crate) trait Field: Sized {
    fn read(reader: &mut Reader<'_>) -> Result<Self>;
    fn write(&self, writer: &mut Writer);
}

impl Field for i64 {
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let value = match reader.token()? {
            Token::Unsigned(value) => Self::try_from(value).ok(),
            Token::Negative(value) => Self::try_from(value).ok().map(|value| !value),
            Token::Float(value) if value.abs() < Self::MAX as f64 => Some(value as Self),
            Token::Text(digits) => str::from_utf8(&digits).ok().and_then(|digits| digits.trim().parse().ok()),
            _ => None,
        };
        value.ok_or_else(|| reader.expected("a 64-bit integer"))
    }

    fn write(&self, writer: &mut Writer) {
        writer.integer(*self);
    }
}

impl Field for bool {
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        match reader.token()? {
            Token::Bool(value) => Ok(value),
            _ => Err(reader.expected("a boolean")),
        }
    }

    fn write(&self, writer: &mut Writer) {
        writer.bool(*self);
    }
}

impl Field for Text {
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        match reader.token()? {
            Token::Text(content) => reader.share_text(content),
            Token::Unsigned(value) => Ok(value.to_string().into()),
            Token::Negative(value) => Ok((-1 - i128::from(value)).to_string().into()),
            _ => Err(reader.expected("text")),
        }
    }

    fn write(&self, writer: &mut Writer) {
        writer.text(self);
    }
}

impl Field for Bytes {
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let value = match reader.token()? {
            Token::Bytes(content) => Some(reader.share(content)),
            Token::Text(encoded) => BASE64_STANDARD.decode(encoded).ok().map(Self::from),
            _ => None,
        };
        value.ok_or_else(|| reader.expected("bytes or base64 text"))
    }

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self);
    }
}

impl Field for Uuid {
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let value = match reader.token()? {
            Token::Bytes(bytes) => Self::from_slice(&bytes).ok(),
            Token::Text(text) => Self::try_parse_ascii(&text).ok(),
            _ => None,
        };
        value.ok_or_else(|| reader.expected("a UUID"))
    }

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.as_bytes());
    }
}

impl<T: Field> Field for Option<T> {
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        if reader.null() { Ok(None) } else { T::read(reader).map(Some) }
    }

    fn write(&self, writer: &mut Writer) {
        match self {
            Some(value) => value.write(writer),
            None => writer.null(),
        }
    }
}

/// Null elements are dropped.
impl<T: Field> Field for Vec<T> {
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let mut elements = Self::new();
        let mut remaining = reader.array()?;
        while reader.has_next(&mut remaining) {
            reader.charge::<T>()?;
            elements.extend(Option::<T>::read(reader)?);
        }
        Ok(elements)
    }

    fn write(&self, writer: &mut Writer) {
        writer.head(ARRAY, self.len() as u64);
        self.iter().for_each(|element| element.write(writer));
    }
}

impl<K: Field + Ord, V: Field + Default> Field for BTreeMap<K, V> {
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let mut entries = Self::new();
        let mut remaining = reader.map()?;
        while reader.has_next(&mut remaining) {
            reader.charge::<(K, V)>()?;
            entries.insert(K::read(reader)?, Option::<V>::read(reader)?.unwrap_or_default());
        }
        Ok(entries)
    }

    fn write(&self, writer: &mut Writer) {
        writer.map(|writer| {
            for (key, value) in self {
                key.write(writer);
                value.write(writer);
            }
        });
    }
}
