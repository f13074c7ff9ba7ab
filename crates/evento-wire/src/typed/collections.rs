//! Java collections. Any implementation class is accepted when reading.

use std::collections::BTreeMap;

use super::object::{read_typed, write_typed};
use crate::Text;
use crate::cbor::{Field, Reader, Result, Writer};

macro_rules! sequence {
    ($name:ident, $class:literal) => {
        #[doc = concat!("A collection written as a `", $class, "`.")]
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name<T>(pub Vec<T>);

        impl<T> Default for $name<T> {
            fn default() -> Self {
                Self(Vec::new())
            }
        }

        impl<T: Field> Field for $name<T> {
            fn read(reader: &mut Reader<'_>) -> Result<Self> {
                read_typed(reader, |_, reader| Field::read(reader)).map(Self)
            }

            fn write(&self, writer: &mut Writer) {
                write_typed(writer, $class, |writer| {
                    writer.array(|writer| self.0.iter().for_each(|element| element.write(writer)));
                });
            }
        }
    };
}

sequence!(List, "java.util.ArrayList");
sequence!(Set, "java.util.HashSet");

/// A map with text keys, written as a `java.util.HashMap`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Map<V>(pub BTreeMap<Text, V>);

impl<V: Field + Default> Field for Map<V> {
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        read_typed(reader, |_, reader| Field::read(reader)).map(Self)
    }

    fn write(&self, writer: &mut Writer) {
        write_typed(writer, "java.util.HashMap", |writer| self.0.write(writer));
    }
}
