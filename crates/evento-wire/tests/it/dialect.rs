//! Alternative encodings that must be accepted, and malformed ones that must not.

use bytes::Bytes;
use plerion_evento_wire::*;
use serde_json::{Value, json};

use crate::fixtures::{ID, unhex, vector};

fn decode(value: Value) -> Result<Message, DecodeError> {
    Message::decode(&cbor::from_json(&value))
}

/// Decodes the golden request with one more entry, which overrides an earlier one of the same key.
fn request_with(key: &str, value_hex: &str) -> Result<Request, DecodeError> {
    let body = vector("message", "Request");
    let parts = [body.slice(..body.len() - 1), cbor::from_json(&json!(key)), unhex(value_hex), unhex("ff")];
    let Message::Request(request) = Message::decode(&parts.concat().into())? else { panic!("not a request") };
    Ok(request)
}

#[test]
fn t11_t12_t13_empty_garbage_and_null_are_not_messages() {
    assert!(Message::decode(&Bytes::new()).unwrap_err().to_string().contains("empty"));
    for hex in ["00010203", "f6"] {
        assert_eq!(Message::decode(&unhex(hex)), Err(DecodeError::Unexpected { expected: "a map", offset: 1 }));
    }
}

#[test]
fn t14_message_decodes_from_a_window_with_trailing_bytes() {
    let body = vector("message", "Request");
    let buffer = Bytes::from([b"head", &body[..], b"tail"].concat());
    assert_eq!(Message::decode(&buffer.slice(4..)).unwrap().encode(), body);
}

#[test]
fn t18_keys_may_be_unknown_absent_or_in_any_order() {
    let message = json!({"new": {"@t": [1.5, {"a": null}]}, "capabilities": ["x"], "@t": "HEL", "bundleId": "b"});
    let expected = Hello { bundle_id: "b".into(), capabilities: vec!["x".into()], ..Hello::default() };
    assert_eq!(decode(message), Ok(expected.into()));
}

#[test]
fn type_must_be_present_and_known() {
    assert_eq!(decode(json!({"sequence": 1})), Err(DecodeError::MissingKey("@t")));
    assert_eq!(decode(json!({"@t": "BYE"})), Err(DecodeError::UnknownType("BYE".into())));
}

#[test]
fn requests_and_responses_need_a_correlation_id() {
    for message in [json!({"@t": "REQ"}), json!({"@t": "RSP", "correlationId": null})] {
        assert_eq!(decode(message), Err(DecodeError::MissingKey("correlationId")));
    }
    assert!(Message::decode(&Request::default().encode()).is_ok());
    assert_eq!(decode(json!({"@t": "REQ", "correlationId": ID.to_string()})).unwrap().correlation_id(), ID);
}

#[test]
fn integers_may_be_wide_text_float_or_tagged() {
    for hex in ["05", "1805", "190005", "1b0000000000000005", "6135", "f94500", "fa40a00000", "c105"] {
        assert_eq!(request_with("timeoutMillis", hex).unwrap().timeout_millis, 5, "{hex}");
    }
    for hex in ["1b8000000000000000", "3b8000000000000000", "6178", "f97e00", "f97c00", "80", "1c", "1f"] {
        assert!(request_with("timeoutMillis", hex).is_err(), "{hex}");
    }
}

#[test]
fn bytes_may_be_indefinite_base64_or_null() {
    for hex in ["590002 6869", "5f 4168 40 4169 ff", "64 61476b3d"] {
        assert_eq!(request_with("payload", hex).unwrap().payload, "hi", "{hex}");
    }
    assert_eq!(request_with("payload", "f6").unwrap().payload, "");
    for hex in ["62 2121", "5f 6168 ff", "5f 5f ff ff", "01"] {
        assert!(request_with("payload", hex).is_err(), "{hex}");
    }
}

#[test]
fn invalid_text_and_uuids_are_rejected() {
    assert!(request_with("payloadType", "62 c328").is_err());
    assert!(request_with("correlationId", "43 010203").is_err());
}

#[test]
fn unknown_outcome_is_indeterminate() {
    let message = decode(json!({"@t": "RSP", "correlationId": ID.to_string(), "failure": {"outcome": "new"}}));
    assert_eq!(message, Ok(Response::failed(ID, Failure::default().with_outcome(Outcome::Indeterminate), 0).into()));
}

#[test]
fn p18_long_text_is_split_like_jackson_and_joined_again() {
    let cases = [
        ("a".repeat(3996), format!("790f9c{}", "61".repeat(3996))),
        ("é".repeat(3996), format!("791f38{}", "c3a9".repeat(3996))),
        ("a".repeat(3997), format!("7f 790f9c{} 6161 ff", "61".repeat(3996))),
        ("a".repeat(3995) + "😀", format!("7f 790f9b{} 64f09f9880 ff", "61".repeat(3995))),
    ];
    for (text, hex) in cases {
        assert_eq!(cbor::from_json(&json!(text)), unhex(&hex));
        assert_eq!(*request_with("payloadType", &hex).unwrap().payload_type, *text);
    }
}

#[test]
fn nesting_is_bounded() {
    let nested = |depth| "a100".repeat(depth) + "00";
    assert!(request_with("new", &nested(cbor::MAX_DEPTH)).is_ok());
    assert!(cbor::to_json(&unhex(&nested(cbor::MAX_DEPTH))).is_ok());
    assert_eq!(request_with("new", &nested(cbor::MAX_DEPTH + 1)), Err(DecodeError::TooDeep));
    assert_eq!(cbor::to_json(&unhex(&nested(100_000))), Err(DecodeError::TooDeep));
}

#[test]
fn huge_declared_lengths_are_errors() {
    for initial in ["5b", "7b", "9b", "bb"] {
        let item = format!("{initial} ffffffffffffffff");
        assert!(request_with("new", &item).is_err());
        assert_eq!(cbor::to_json(&unhex(&item)), Err(DecodeError::Truncated));
    }
}

#[test]
fn tiny_elements_cannot_exhaust_memory() {
    let payload = [b"\xbf\x68handlers\x9f".to_vec(), vec![0xf6; 1 << 20], vec![0xff; 2]].concat();
    assert_eq!(Discovery::decode(&payload.into()), Err(DecodeError::TooManyElements));
}
