//! Converts between typed CBOR and the JSON text of the same shape that Evento's tables hold.

use bytes::Bytes;
use plerion_evento_wire::typed::Object;
use serde_json::Value;

use crate::Error;

/// The JSON parser accepts less nesting than the CBOR one, and an unreadable event would stall every consumer.
const MAX_DEPTH: usize = 127;

pub(super) fn format(message: &Bytes) -> Result<String, Error> {
    let invalid = |problem: String| Error::Invalid(format!("failed to convert message to JSON: {problem}"));
    let value = Object::decode(message).and_then(|object| object.to_json());
    let value = value.map_err(|error| invalid(error.to_string()))?;
    if depth(&value) > MAX_DEPTH {
        return Err(invalid(format!("values are nested more than {MAX_DEPTH} levels deep")));
    }
    serde_json::to_string(&value).map_err(|error| invalid(error.to_string()))
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(elements) => 1 + elements.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

pub(super) fn parse(text: &str) -> Result<Object, String> {
    let value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    Object::from_json(&value).map_err(|error| error.to_string())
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
}
