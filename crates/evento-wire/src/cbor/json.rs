//! Order-preserving conversion between CBOR and JSON.

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use serde_json::{Map, Value};

use super::reader::{Length, Token};
use super::{DecodeError, Field, MAX_DEPTH, Reader, Result, UNSIGNED, Writer};
use crate::Text;

/// Converts one CBOR item to JSON. Byte strings become base64, integer keys become text and tags are dropped.
pub fn to_json(item: &Bytes) -> Result<Value> {
    read(&mut Reader::new(item)?, 0)
}

/// Converts JSON to CBOR with indefinite arrays and maps, the form that typed values have.
pub fn from_json(value: &Value) -> Bytes {
    Writer::collect(|writer| write(value, writer))
}

fn read(reader: &mut Reader<'_>, depth: usize) -> Result<Value> {
    reader.charge::<Value>()?;
    match reader.token()? {
        Token::Null => Ok(Value::Null),
        Token::Bool(value) => Ok(value.into()),
        Token::Unsigned(value) => Ok(value.into()),
        Token::Negative(value) => {
            i64::try_from(value).map(|value| Value::from(!value)).map_err(|_| reader.expected("a 64-bit integer"))
        }
        Token::Float(value) => Ok(value.into()),
        Token::Bytes(bytes) => Ok(BASE64_STANDARD.encode(bytes).into()),
        Token::Text(text) => {
            String::from_utf8(text.into_owned()).map(Value::String).map_err(|_| reader.expected("UTF-8 text"))
        }
        Token::Array(_) | Token::Map(_) if depth == MAX_DEPTH => Err(DecodeError::TooDeep),
        Token::Array(length) => read_array(reader, length, depth + 1),
        Token::Map(length) => read_map(reader, length, depth + 1),
    }
}

fn read_array(reader: &mut Reader<'_>, mut remaining: Length, depth: usize) -> Result<Value> {
    let mut elements = Vec::new();
    while reader.has_next(&mut remaining) {
        elements.push(read(reader, depth)?);
    }
    Ok(Value::Array(elements))
}

fn read_map(reader: &mut Reader<'_>, mut remaining: Length, depth: usize) -> Result<Value> {
    let mut entries = Map::new();
    while reader.has_next(&mut remaining) {
        entries.insert(Text::read(reader)?.to_string(), read(reader, depth)?);
    }
    Ok(Value::Object(entries))
}

fn write(value: &Value, writer: &mut Writer) {
    match value {
        Value::Null => writer.null(),
        Value::Bool(value) => writer.bool(*value),
        Value::Number(number) => match (number.as_u64(), number.as_i64()) {
            (Some(value), _) => writer.head(UNSIGNED, value),
            (None, Some(value)) => writer.integer(value),
            (None, None) => writer.float(number.as_f64().unwrap_or(f64::NAN)),
        },
        Value::String(text) => writer.text(text),
        Value::Array(elements) => writer.array(|writer| elements.iter().for_each(|element| write(element, writer))),
        Value::Object(entries) => writer.map(|writer| {
            for (key, value) in entries {
                writer.text(key);
                write(value, writer);
            }
        }),
    }
}
