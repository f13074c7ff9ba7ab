//! The recording as a list of steps, and random variations of it.

use std::collections::{BTreeSet, HashMap, HashSet};

use bytes::Bytes;
use plerion_bus_client::wire::names::{SERVER_BUNDLE_ID, payload};
use plerion_bus_client::wire::typed::{EventoRequest, EventoResponse, Typed};
use plerion_bus_client::wire::{Message, Request, Response};
use rand::Rng;
use rand::distr::{Alphanumeric, SampleString};
use serde::Deserialize;

pub(super) const RECORDING: &str = include_str!("../../../../../../evento-wire/tests/fixtures/recorded.jsonl");

/// Instance names, payload types and payload content that no server may depend on.
const ARBITRARY_TEXTS: [&str; 9] = [
    "pair-a-1",
    "pair-a-2",
    "pair-b-1",
    "EchoQuery",
    "PutCommand",
    "PutEvent",
    "NotifyCommand",
    "k-1796031380499",
    "you asked for it",
];

pub(super) type ConnectionId = u32;

#[derive(Debug)]
pub(super) enum Step {
    Send(ConnectionId, Message),
    Expect(ConnectionId, Message),
    Close(ConnectionId),
    RestartServer,
}

#[derive(Deserialize)]
struct Line {
    run: String,
    conn: ConnectionId,
    dir: char,
    /// Absent when this direction closed.
    hex: Option<String>,
}

/// Parses a recording. Its frames encode back to the recorded bytes, as the codec's tests show.
pub(super) fn parse(recording: &str) -> Vec<Step> {
    let lines: Vec<Line> = recording.lines().skip(1).map(|line| serde_json::from_str(line).unwrap()).collect();
    let (mut steps, mut open) = (Vec::new(), BTreeSet::new());
    for run in lines.chunk_by(|a, b| a.run == b.run) {
        for Line { conn, dir, hex, .. } in run {
            let frame = hex.as_ref().map(|hex| Bytes::from(hex::decode(hex).unwrap()));
            match (frame.map(|frame| Message::decode(&frame.slice(5..)).unwrap()), dir) {
                (Some(message), '>') => {
                    open.insert(*conn);
                    steps.push(Step::Send(*conn, message));
                }
                (Some(message), _) => steps.push(Step::Expect(*conn, message)),
                (None, _) if !open.remove(conn) => {}
                (None, '>') => steps.push(Step::Close(*conn)),
                (None, _) => {
                    open.clear();
                    steps.push(Step::RestartServer);
                }
            }
        }
        steps.extend(std::mem::take(&mut open).into_iter().map(Step::Close));
    }
    restore_thinned(steps)
}

/// Repetitive frames were left out of the recording. Restores those whose counterpart was kept.
fn restore_thinned(recorded: Vec<Step>) -> Vec<Step> {
    let (mut steps, mut sent, mut restored) = (Vec::new(), HashSet::new(), HashMap::new());
    let (mut caller, mut last_request) = (0, Request::default());
    for step in recorded {
        let mut consequence = None;
        match &step {
            Step::Send(connection, Message::Request(request)) => {
                sent.insert(request.correlation_id);
                (caller, last_request) = (*connection, request.clone());
            }
            Step::Send(_, message) => {
                consequence = restored.remove(&message.correlation_id()).map(|to| Step::Expect(to, message.clone()));
            }
            Step::Expect(_, message) if sent.contains(&message.correlation_id()) => {}
            Step::Expect(_, Message::Request(request)) if request.source_bundle_id != SERVER_BUNDLE_ID => {
                restored.insert(request.correlation_id, caller);
                steps.push(Step::Send(caller, request.clone().into()));
            }
            Step::Expect(_, Message::Response(response)) => {
                steps.push(Step::Send(caller, repeat_poll(&last_request, response).into()))
            }
            _ => {}
        }
        steps.extend([step].into_iter().chain(consequence));
    }
    steps
}

fn repeat_poll(previous: &Request, response: &Response) -> Request {
    let correlation_id = EventoResponse::decode(response.payload.as_ref().unwrap()).unwrap().correlation_id;
    let payload = EventoRequest { correlation_id, ..EventoRequest::decode(&previous.payload).unwrap() }.encode();
    Request { correlation_id: response.correlation_id, payload, ..previous.clone() }
}

/// Returns the steps with other IDs, names and payload bytes.
pub(super) fn redraw(rng: &mut impl Rng) -> Vec<Step> {
    let recording = ARBITRARY_TEXTS.iter().fold(RECORDING.to_owned(), |recording, text| {
        assert!(recording.contains(&hex::encode(text)), "{text}");
        recording.replace(&hex::encode(text), &hex::encode(Alphanumeric.sample_string(rng, text.len())))
    });
    // The wire ID is a byte string; the envelope's is text, of which the first group is replaced.
    let recording = replace_after(&recording, b"correlationId\x50", 16, || rng.random::<[u8; 16]>().into());
    parse(&replace_after(&recording, b"correlationId\x78\x24", 8, || format!("{:08x}", rng.random::<u32>()).into()))
}

/// Replaces the `length` bytes after each `prefix`, equal values alike.
fn replace_after(recording: &str, prefix: &[u8], length: usize, mut draw: impl FnMut() -> Vec<u8>) -> String {
    let (prefix, mut result, mut drawn) = (hex::encode(prefix), recording.to_owned(), HashMap::new());
    for (start, _) in recording.match_indices(&prefix) {
        let range = start + prefix.len()..start + prefix.len() + 2 * length;
        result.replace_range(range.clone(), drawn.entry(&recording[range]).or_insert_with(|| hex::encode(draw())));
    }
    result
}

/// Shuffles steps of different connections wherever the order cannot change a response.
pub(super) fn interleave(steps: &mut [Step], rng: &mut impl Rng) {
    for _ in 0..200 * steps.len() {
        let at = rng.random_range(1..steps.len());
        if let [Step::Send(a, first) | Step::Expect(a, first), Step::Send(b, second) | Step::Expect(b, second)] =
            &steps[at - 1..=at]
            && a != b
            && (is_background(first) || is_background(second) || !(is_call(first) || is_call(second)))
        {
            steps.swap(at - 1, at);
        }
    }
}

fn is_call(message: &Message) -> bool {
    matches!(message, Message::Request(_) | Message::Response(_))
}

fn is_background(message: &Message) -> bool {
    match message {
        Message::Notification(notification) => notification.payload_type == payload::ADMIN_NOTIFICATION,
        message => matches!(message, Message::Ping(_) | Message::Pong(_)),
    }
}
