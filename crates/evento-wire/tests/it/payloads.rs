//! Registration, discovery and typed payloads.

use std::time::Duration;

use plerion_evento_wire::typed::*;
use plerion_evento_wire::*;
use serde_json::json;

use crate::fixtures::{recorded_frames, vector, vectors};

/// Parses and re-encodes an object if its class is one that we write exactly as Java does.
pub(crate) fn reencode(object: &Object) -> Option<Result<Object, DecodeError>> {
    macro_rules! attempt {
        ($($type:ident)*) => {$(
            if object.is::<$type>() {
                return Some(object.parse::<$type>().map(|record| record.to_object()));
            }
        )*};
    }
    attempt! {
        EventoRequest EventoResponse EventoMessage ExceptionWrapper DomainCommandMessage ServiceCommandMessage
        QueryMessage DomainEventMessage ServiceEventMessage DomainCommandResponseMessage EventFetchRequest
        EventFetchResponse EventLastSequenceNumberRequest EventLastSequenceNumberResponse
        BundleConsumerRegistrationMessage PerformanceInvocationsMessage PerformanceServiceTimeMessage
    }
    None
}

pub(crate) fn body_of(envelope: &Object) -> Option<Object> {
    let request = envelope.parse::<EventoRequest>().map(|request| request.body);
    let response = envelope.parse::<EventoResponse>().map(|response| response.body);
    let message = envelope.parse::<EventoMessage>().map(|message| message.body);
    request.or(response).or(message).ok()?
}

fn golden_body(group: &str, name: &str) -> Object {
    body_of(&Object::decode(&vector(group, name)).unwrap()).unwrap()
}

#[test]
fn golden_and_recorded_envelopes_are_reproduced() {
    let recorded =
        recorded_frames().into_iter().filter_map(|frame| match Message::decode(&frame.slice(5..)).unwrap() {
            Message::Request(request) => Some(request.payload),
            Message::Response(response) => response.payload,
            Message::Notification(sent) if sent.payload_type == names::payload::ADMIN_NOTIFICATION => {
                Some(sent.payload)
            }
            _ => None,
        });
    let passed_through = ["Single", "DecoratedDomainCommandMessage", "ConsumerFetchStatusRequestMessage"];
    for bytes in vectors("typed").map(|(_, bytes)| bytes).chain(recorded) {
        let envelope = Object::decode(&bytes).unwrap();
        assert_eq!(reencode(&envelope).unwrap().unwrap().bytes(), &bytes);
        if let Some(body) = body_of(&envelope).filter(|body| !passed_through.contains(&body.simple_class())) {
            assert_eq!(reencode(&body), Some(Ok(body)));
        }
    }
}

#[test]
fn decorated_command_accepts_any_list_class_and_definite_lengths() {
    for (group, name, events) in [
        ("typed", "EventoRequest(Decorated)", 1),
        ("typed", "EventoRequest(Decorated toList)", 1),
        ("accepted_by_java", "EventoRequest(Decorated, definite)", 2),
    ] {
        let body = golden_body(group, name);
        let decorated: DecoratedDomainCommandMessage = body.parse().unwrap();
        let mut expected = body.to_json().unwrap();
        expected[1]["eventStream"][0] = json!("java.util.ArrayList");
        assert_eq!(decorated.to_object().to_json(), Ok(expected));
        assert_eq!(decorated.serialized_aggregate_state, SerializedAggregateState::default());
        assert_eq!(decorated.event_stream.0.len(), events);
        let command: DomainCommandMessage = decorated.command_message.unwrap().parse().unwrap();
        assert_eq!(command.serialized_payload.name(), Some("Gold$PlaceOrder"));
    }
}

#[test]
fn event_survives_conversion_to_json_text() {
    let event = golden_body("typed", "EventoResponse(DomainEventMessage)");
    let text = event.to_json().unwrap().to_string();
    assert!(text.ends_with(r#""metadata":null,"forceTelemetry":false,"context":"default"}]"#));
    assert_eq!(Object::from_json(&serde_json::from_str(&text).unwrap()), Ok(event));
}

#[test]
fn wrong_class_or_shape_is_an_error() {
    assert!(matches!(EventoRequest::decode(&EventoResponse::default().encode()), Err(DecodeError::WrongClass { .. })));
    for value in [json!([]), json!(["C"]), json!(["C", {}, 1]), json!({})] {
        assert!(Object::from_json(&value).is_err(), "{value}");
    }
}

#[test]
fn class_name_matches_in_any_encoding_but_not_as_a_prefix() {
    let decode = |head: &[u8], suffix: &[u8]| {
        EventoRequest::decode(&[&[0x82], head, EventoRequest::CLASS.as_bytes(), suffix, &[0xa0]].concat().into())
    };
    let length = u8::try_from(EventoRequest::CLASS.len()).unwrap();
    assert_eq!(decode(&[0x78, length], b""), Ok(EventoRequest::default()));
    assert_eq!(decode(&[0x79, 0, length], b""), Ok(EventoRequest::default()));
    assert!(matches!(decode(&[0x78, length + 1], b"2"), Err(DecodeError::WrongClass { .. })));
}

#[test]
fn envelope_timeout_applies_its_unit() {
    let timeout =
        |timeout, unit: &str| EventoRequest { timeout, unit: unit.into(), ..Default::default() }.timeout_duration();
    assert_eq!(timeout(1500, "MILLISECONDS"), Duration::from_millis(1500));
    assert_eq!(timeout(i64::MAX, "DAYS"), Duration::from_nanos(u64::MAX));
    assert_eq!([timeout(0, "DAYS"), timeout(-1, "DAYS"), timeout(1, "WEEKS")], [Duration::from_secs(30); 3]);
}

#[test]
fn t17_registration_and_discovery_match_the_golden_bytes() {
    let registration = Registration::decode(&vector("payload", "Registration")).unwrap();
    assert_eq!(registration.handler_payload_types, ["PlaceOrder", "OrderPlaced"]);
    assert_eq!(registration.encode(), vector("payload", "Registration"));

    let mut discovery = Discovery::decode(&vector("payload", "Discovery")).unwrap();
    assert_eq!(discovery.encode(), vector("payload", "Discovery"));
    assert_eq!(discovery.handlers[0].kind(), HandlerKind::AggregateCommand);
    assert_eq!(discovery.handlers[0].invoked_commands[&300], "Bar");
    (discovery.handlers[0].executor, discovery.repository_url) = ("io".into(), "https://example.com".into());
    assert_eq!(Discovery::decode(&discovery.encode()), Ok(discovery));
}

#[test]
fn t15_t16_discovery_of_newer_and_older_peers_is_accepted() {
    let payload = json!({"bundleVersion": 3, "new": [{}], "handlers": [{"handledPayload": "P", "new": {"a": [1]}}]});
    let discovery = Discovery::decode(&cbor::from_json(&payload)).unwrap();
    assert_eq!((discovery.bundle_version, &*discovery.line_prefix, &*discovery.detail), (3, "L", ""));
    assert_eq!(discovery.handlers, [Handler { handled_payload: "P".into(), ..Handler::default() }]);
}
