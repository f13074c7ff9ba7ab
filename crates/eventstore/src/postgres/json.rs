//! Converts between typed CBOR and the JSON text of the same shape that Evento's tables hold.

use bytes::Bytes;
use plerion_evento_wire::typed::Object;

use crate::Error;

pub(super) fn format(message: &Bytes) -> Result<String, Error> {
    match Object::decode(message).and_then(|object| object.to_json()) {
        Ok(value) => Ok(value.to_string()),
        Err(error) => Err(Error::Invalid(format!("failed to convert message to JSON: {error}"))),
    }
}

pub(super) fn parse(text: &str) -> Result<Object, String> {
    let value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    Object::from_json(&value).map_err(|error| error.to_string())
}
