//! The `[class, value]` wrapper.

use bytes::Bytes;
use serde_json::Value;

use crate::Text;
use crate::cbor::{self, DecodeError, Field, Reader, Record, Result, Writer};

/// A record that corresponds to a Java class.
pub trait Typed: Sized {
    /// The fully qualified class name.
    const CLASS: &'static str;

    /// Parses `[class, fields]`; fails if the class is not [`Self::CLASS`].
    fn decode(encoded: &Bytes) -> Result<Self>;

    /// Encodes `[class, fields]`.
    fn encode(&self) -> Bytes;

    /// Encodes the record for use inside another.
    fn to_object(&self) -> Object {
        Object { class: Text::from_static(Self::CLASS), encoded: self.encode() }
    }
}

/// A well-formed typed value of any class, kept as the bytes it arrived in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Object {
    class: Text,
    encoded: Bytes,
}

impl Object {
    /// Validates the structure of `[class, value]`.
    pub fn decode(encoded: &Bytes) -> Result<Self> {
        Self::read(&mut Reader::new(encoded)?)
    }

    /// Converts from the JSON form `["class", value]`.
    pub fn from_json(value: &Value) -> Result<Self> {
        Self::decode(&cbor::from_json(value))
    }

    /// Converts to the JSON form `["class", value]`, which Evento keeps in PostgreSQL.
    pub fn to_json(&self) -> Result<Value> {
        cbor::to_json(&self.encoded)
    }

    /// Returns the encoding, including the class name.
    pub fn bytes(&self) -> &Bytes {
        &self.encoded
    }

    /// Returns the fully qualified class name.
    pub fn class(&self) -> &str {
        &self.class
    }

    /// Returns the class name without its package.
    pub fn simple_class(&self) -> &str {
        simple_name(&self.class)
    }

    /// Returns whether the value has the class of `T`.
    pub fn is<T: Typed>(&self) -> bool {
        self.class() == T::CLASS
    }

    /// Parses the value as a `T`.
    pub fn parse<T: Typed>(&self) -> Result<T> {
        T::decode(&self.encoded)
    }
}

impl Field for Object {
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let start = reader.offset();
        let class = read_typed(reader, |class, reader| reader.skip().map(|()| class))?;
        Ok(Self { class, encoded: reader.since(start) })
    }

    fn write(&self, writer: &mut Writer) {
        writer.raw(&self.encoded);
    }
}

pub(super) fn simple_name(class: &str) -> &str {
    class.rsplit_once('.').map_or(class, |(_, name)| name)
}

pub(super) fn read_typed<T>(
    reader: &mut Reader<'_>,
    read_value: impl FnOnce(Text, &mut Reader<'_>) -> Result<T>,
) -> Result<T> {
    read_pair(reader, |reader| read_value(Text::read(reader)?, reader))
}

fn read_pair<T>(reader: &mut Reader<'_>, read_both: impl FnOnce(&mut Reader<'_>) -> Result<T>) -> Result<T> {
    const PAIR: &str = "an array of a class name and a value";
    let mut remaining = match reader.array()? {
        None => None,
        Some(2) => Some(0),
        Some(_) => return Err(reader.expected(PAIR)),
    };
    let value = read_both(reader)?;
    if reader.has_next(&mut remaining) { Err(reader.expected(PAIR)) } else { Ok(value) }
}

pub(crate) fn read_record<T: Typed + Record>(reader: &mut Reader<'_>) -> Result<T> {
    read_pair(reader, |reader| {
        if !reader.consume_text(T::CLASS)
            && let class = Text::read(reader)?
            && class != T::CLASS
        {
            return Err(DecodeError::WrongClass { expected: T::CLASS, found: DecodeError::excerpt(&class) });
        }
        T::read_map(reader)
    })
}

pub(crate) fn write_typed(writer: &mut Writer, class: &str, write_value: impl FnOnce(&mut Writer)) {
    writer.array(|writer| {
        writer.text(class);
        write_value(writer);
    });
}

/// The part of `record!` that applies to typed records. `$package` is relative to Evento's root package.
macro_rules! impl_typed {
    ($name:ident, $package:literal) => {
        use $crate::typed::{Typed, read_record, write_typed};

        impl Typed for $name {
            const CLASS: &'static str = concat!("com.evento.common.", $package, ".", stringify!($name));

            fn decode(encoded: &bytes::Bytes) -> Result<Self> {
                Self::read(&mut Reader::new(encoded)?)
            }

            fn encode(&self) -> bytes::Bytes {
                Writer::collect(|writer| self.write(writer))
            }
        }

        impl Field for $name {
            fn read(reader: &mut Reader<'_>) -> Result<Self> {
                read_record(reader)
            }

            fn write(&self, writer: &mut Writer) {
                write_typed(writer, Self::CLASS, |writer| self.write_map(writer));
            }
        }
    };
}

pub(crate) use impl_typed;
