//! Conversion between CBOR and JSON text, without a tree in between.
//!
//! Besides being slower, a [`serde_json::Value`] gives certain object keys a special meaning, and users choose the keys.

use std::cell::RefCell;
use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use serde::de::{DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::ser::{Error, SerializeMap, SerializeSeq};
use serde::{Deserializer, Serialize, Serializer};

use super::reader::Token;
use super::{Field, Reader, UNSIGNED, Writer};
use crate::Text;

/// The nesting that the JSON parser accepts. Deeper text could be written but never read back.
const MAX_JSON_DEPTH: usize = 127;

/// Converts one CBOR item as [`to_json`](super::to_json) does. [`from_json_text`] accepts every result.
pub fn to_json_text(item: &Bytes) -> serde_json::Result<String> {
    let reader = RefCell::new(Reader::new(item).map_err(Error::custom)?);
    serde_json::to_string(&NextItem { reader: &reader, depth: 0 })
}

/// Converts JSON text as [`from_json`](super::from_json) does.
pub fn from_json_text(text: &str) -> serde_json::Result<Bytes> {
    let (mut json, mut result) = (serde_json::Deserializer::from_str(text), Ok(()));
    let item = Writer::collect(|writer| result = Transcoder(writer).deserialize(&mut json));
    result.and_then(|()| json.end()).map(|()| item)
}

/// Consumes the reader's next item when serialized.
struct NextItem<'a, 'input> {
    reader: &'a RefCell<Reader<'input>>,
    depth: usize,
}

impl Serialize for NextItem<'_, '_> {
    fn serialize<S: Serializer>(&self, json: S) -> Result<S::Ok, S::Error> {
        let (reader, child) = (self.reader, Self { depth: self.depth + 1, ..*self });
        let token = reader.borrow_mut().token().map_err(Error::custom)?;
        match token {
            Token::Null => json.serialize_unit(),
            Token::Bool(value) => json.serialize_bool(value),
            Token::Unsigned(value) => json.serialize_u64(value),
            Token::Negative(value) => json.serialize_i64(!i64::try_from(value).map_err(Error::custom)?),
            Token::Float(value) => json.serialize_f64(value),
            Token::Bytes(bytes) => json.serialize_str(&BASE64_STANDARD.encode(bytes)),
            Token::Text(text) => json.serialize_str(str::from_utf8(&text).map_err(Error::custom)?),
            Token::Array(_) | Token::Map(_) if self.depth == MAX_JSON_DEPTH => {
                Err(Error::custom(format!("values are nested more than {MAX_JSON_DEPTH} levels deep")))
            }
            Token::Array(mut remaining) => {
                let mut elements = json.serialize_seq(None)?;
                while reader.borrow_mut().has_next(&mut remaining) {
                    elements.serialize_element(&child)?;
                }
                elements.end()
            }
            Token::Map(mut remaining) => {
                let mut entries = json.serialize_map(None)?;
                while reader.borrow_mut().has_next(&mut remaining) {
                    let key = Text::read(&mut reader.borrow_mut()).map_err(Error::custom)?;
                    entries.serialize_entry(&*key, &child)?;
                }
                entries.end()
            }
        }
    }
}

/// Writes the next JSON value as CBOR.
struct Transcoder<'a>(&'a mut Writer);

impl Transcoder<'_> {
    fn write<E>(self, value: impl FnOnce(&mut Writer)) -> Result<(), E> {
        value(self.0);
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Transcoder<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Transcoder<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.write(Writer::null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        self.write(|writer| writer.bool(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<(), E> {
        self.write(|writer| writer.head(UNSIGNED, value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<(), E> {
        self.write(|writer| writer.integer(value))
    }

    fn visit_f64<E>(self, value: f64) -> Result<(), E> {
        self.write(|writer| writer.float(value))
    }

    fn visit_str<E>(self, value: &str) -> Result<(), E> {
        self.write(|writer| writer.text(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        self.0.array(|writer| {
            while elements.next_element_seed(Transcoder(writer))?.is_some() {}
            Ok(())
        })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        self.0.map(|writer| {
            while entries.next_key_seed(Transcoder(writer))?.is_some() {
                entries.next_value_seed(Transcoder(writer))?;
            }
            Ok(())
        })
    }
}
