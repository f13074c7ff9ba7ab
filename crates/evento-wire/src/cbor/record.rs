//! Records: structs that are encoded as maps.

use super::{Reader, Result, Writer};

/// A struct with one map entry per field. Implemented by the `record!` macro.
pub(crate) trait Record: Default {
    /// Reads the value of `key` into its field, or skips it if the key is unknown.
    fn read_entry(&mut self, key: &[u8], reader: &mut Reader<'_>) -> Result<()>;

    fn write_entries(&self, writer: &mut Writer);

    /// Reads keys in any order; the last duplicate wins.
    fn read_map(reader: &mut Reader<'_>) -> Result<Self> {
        let mut record = Self::default();
        let mut remaining = reader.map()?;
        while reader.has_next(&mut remaining) {
            let key = reader.key()?;
            record.read_entry(&key, reader)?;
        }
        Ok(record)
    }

    fn write_map(&self, writer: &mut Writer) {
        writer.map(|writer| self.write_entries(writer));
    }
}

/// Declares records as `"wireKey" => field: Type = default`, in the order the keys are written.
///
/// A null or absent key takes the default. An `extension` is optional and omitted when unset, so that stock peers
/// receive stock bytes. `struct Name in "java.package"` declares a typed record, encoded as `[class, map]`.
macro_rules! record {
    (@default) => { Default::default() };
    (@default $value:literal) => { $value.into() };
    (@field $name:ident $package:literal) => { $crate::typed::impl_typed!($name, $package); };
    (@field $name:ident) => {
        impl Field for $name {
            fn read(reader: &mut Reader<'_>) -> Result<Self> {
                Self::read_map(reader)
            }

            fn write(&self, writer: &mut Writer) {
                self.write_map(writer);
            }
        }
    };
    ($(
        $(#[$doc:meta])*
        pub struct $name:ident $(in $package:literal)? {
            $($(#[$field_doc:meta])* $key:literal => $field:ident: $type:ty $(= $default:literal)?,)*
        }
        $(extension {
            $(#[$extra_doc:meta])* $extra_key:literal => $extra:ident: $extra_type:ty,
        })?
    )*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $type,)*
            $($(#[$extra_doc])* pub $extra: $extra_type,)?
        }

        const _: () = {
            use $crate::cbor::{Field, Reader, Record, Result, Writer};

            impl Default for $name {
                fn default() -> Self {
                    Self { $($field: record!(@default $($default)?),)* $($extra: None,)? }
                }
            }

            #[allow(unused_variables, reason = "a record may have no fields")]
            impl Record for $name {
                #[inline]
                fn read_entry(&mut self, key: &[u8], reader: &mut Reader<'_>) -> Result<()> {
                    $(if key == $key.as_bytes() {
                        self.$field = if reader.null() { record!(@default $($default)?) } else { Field::read(reader)? };
                        return Ok(());
                    })*
                    $(if key == $extra_key.as_bytes() {
                        self.$extra = Field::read(reader)?;
                        return Ok(());
                    })?
                    reader.skip()
                }

                fn write_entries(&self, writer: &mut Writer) {
                    $(
                        writer.text($key);
                        self.$field.write(writer);
                    )*
                    $(if let Some(value) = &self.$extra {
                        writer.text($extra_key);
                        value.write(writer);
                    })?
                }
            }

            record!(@field $name $($package)?);
        };
    )*};
}

pub(crate) use record;
