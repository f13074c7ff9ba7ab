//! Messages match the Java codec byte for byte.

use bytes::Bytes;
use plerion_evento_wire::names::{exception, payload};
use plerion_evento_wire::*;

use crate::fixtures::{ID, NOW, VECTORS, recorded_frames, vector, vectors};

const PAYLOAD: Bytes = Bytes::from_static(&[1, 2, 3]);

#[track_caller]
fn assert_golden(name: &str, message: impl Into<Message>) {
    let message = message.into();
    assert_eq!(message.encode(), vector("message", name));
    assert_eq!(Message::decode(&vector("message", name)), Ok(message));
}

fn hello() -> Hello {
    Hello {
        correlation_id: ID,
        protocol_version: PROTOCOL_VERSION,
        bundle_id: "orders".into(),
        instance_id: "orders-1".into(),
        bundle_version: "100".into(),
        timestamp_ms: NOW,
        ..Hello::default()
    }
}

#[test]
fn t01_t02_t03_handshake_messages_match() {
    let (correlation_id, timestamp_ms, capabilities) = (ID, NOW, vec![Text::from("ping-pong")]);
    assert_golden("HelloMin", hello());
    assert_golden("Hello", Hello { capabilities: capabilities.clone(), auth_token: Some("s3cret".into()), ..hello() });
    let welcome = Welcome { correlation_id, protocol_version: 2, timestamp_ms, ..Welcome::default() };
    assert_golden(
        "Welcome",
        Welcome { server_instance_id: "server-0".into(), accepted_capabilities: capabilities, ..welcome },
    );
    assert_golden(
        "Reject",
        Reject { correlation_id, code: "AUTH_FAILED".into(), reason: "token mismatch".into(), timestamp_ms },
    );
}

#[test]
fn t04_t05_t10_heartbeats_match() {
    let ping = Ping { correlation_id: ID, sequence: 1, timestamp_ms: NOW };
    assert_golden("Pong", ping.pong(NOW + 5));
    assert_golden("PingNeg", Ping { sequence: -1, timestamp_ms: -5, ..ping });
    assert_eq!(Message::decode(&vector("accepted_by_java", "Ping definite")), Ok(ping.clone().into()));
    assert_golden("Ping", ping);
}

#[test]
fn t06_request_matches() {
    let request = Request {
        correlation_id: ID,
        source_bundle_id: "orders".into(),
        source_instance_id: "orders-1".into(),
        source_bundle_version: "100".into(),
        payload_type: "PlaceOrder".into(),
        payload: PAYLOAD,
        timeout_millis: 30_000,
        timestamp_ms: NOW,
    };
    assert_golden("Request", request);
}

#[test]
fn t07_t08_responses_match() {
    assert_golden("Response", Response::success(ID, "PlaceOrder".into(), PAYLOAD, NOW));
    assert_golden("ResponseErr", Response::failed(ID, Failure::new(exception::ILLEGAL_STATE, "no handler for X"), NOW));
}

#[test]
fn t09_notification_matches() {
    let payload_type = payload::ENABLE.into();
    assert_golden(
        "Notification",
        Notification { correlation_id: ID, payload_type, payload: Bytes::new(), timestamp_ms: NOW },
    );
}

#[test]
fn p17_every_golden_and_recorded_frame_is_reproduced() {
    let frames: Vec<_> = vectors("frame").map(|(_, bytes)| bytes).chain(recorded_frames()).collect();
    assert!(frames.len() > 240);
    for bytes in frames {
        assert_eq!(frame(&Message::decode(&bytes.slice(5..)).unwrap().encode()), bytes);
    }
}

#[test]
fn decoded_fields_are_slices_of_the_body() {
    let body = vector("message", "Request");
    let Ok(Message::Request(request)) = Message::decode(&body) else { panic!("not a request") };
    for field in [request.payload.as_ptr(), request.payload_type.as_ptr(), request.source_bundle_id.as_ptr()] {
        assert!(body.as_ptr_range().contains(&field));
    }
}

#[test]
fn extensions_round_trip() {
    let outcomes = [Outcome::Refused, Outcome::NoHandler, Outcome::Failed, Outcome::Indeterminate];
    let failures = outcomes.map(|outcome| Response::failed(ID, Failure::new("C", "m").with_outcome(outcome), NOW));
    for message in failures.into_iter().map(Message::from).chain([Hello { boot_id: Some(ID), ..hello() }.into()]) {
        assert_eq!(Message::decode(&message.encode()), Ok(message));
    }
}

#[test]
fn non_numeric_versions_use_the_java_hash() {
    let hashes = VECTORS["java_string_hash"].as_object().unwrap();
    let hashes = hashes.iter().map(|(text, hash)| (text.as_str(), hash.as_i64().unwrap()));
    for (text, number) in hashes.chain([("100", 100), ("", 0), ("polygenelubricants", i32::MIN.into())]) {
        assert_eq!(Hello { bundle_version: text.into(), ..hello() }.numeric_version(), number);
    }
}
