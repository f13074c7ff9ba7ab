//! Converts between typed CBOR and the JSON text of the same shape that Evento's tables hold.

use bytes::Bytes;
use plerion_evento_wire::cbor::{from_json_text, to_json_text};
use plerion_evento_wire::typed::Object;

use crate::Error;

/// Rejects whatever [`parse`] could not read back, because an unreadable event would stall every consumer.
pub(super) fn format(message: &Bytes) -> Result<String, Error> {
    let invalid = |problem: String| Error::Invalid(format!("failed to convert message to JSON: {problem}"));
    let object = Object::decode(message).map_err(|error| invalid(error.to_string()))?;
    to_json_text(object.bytes()).map_err(|error| invalid(error.to_string()))
}

pub(super) fn parse(text: &str) -> Result<Object, String> {
    let message = from_json_text(text).map_err(|error| error.to_string())?;
    Object::decode(&message).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn message_too_deep_to_read_back_is_rejected() {
        let nested =
            |depth: usize| Object::from_json(&(0..depth).fold(json!(0), |inner, _| json!(["a.B", inner]))).unwrap();
        assert_eq!(parse(&format(nested(127).bytes()).unwrap()), Ok(nested(127)));
        assert!(matches!(format(nested(128).bytes()), Err(Error::Invalid(_))));
    }

    #[test]
    fn keys_that_the_json_library_reserves_are_plain_text() {
        for key in ["$serde_json::private::RawValue", "$serde_json::private::Number"] {
            let message = Object::from_json(&json!(["a.B", { key: "x" }])).unwrap();
            assert_eq!(parse(&format(message.bytes()).unwrap()), Ok(message));
        }
    }
}
