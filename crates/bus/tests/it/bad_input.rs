//! Malformed and unexpected input gets its specified reaction, is counted, and leaks nothing.

use bytes::Bytes;
use plerion_evento_wire::names::payload;
use plerion_evento_wire::{Message, Notification, Outcome, Pong, Registration, Welcome, frame};
use tokio::io::AsyncWriteExt;

use crate::peer::{Peer, assert_failure, hello, request, success};
use crate::server::Server;

fn full(body: impl Into<Bytes>) -> Vec<u8> {
    frame(&body.into()).into()
}

fn chunk(stream: u128, is_last: bool, data: &[u8]) -> Vec<u8> {
    [&(18 + data.len() as u32).to_be_bytes()[..], &[1], &stream.to_be_bytes(), &[is_last.into()], data].concat()
}

fn notification(payload_type: &str, payload: Bytes) -> Vec<u8> {
    full(Notification { payload_type: payload_type.into(), payload, ..Notification::default() }.encode())
}

fn after_hello(bytes: Vec<u8>) -> Vec<u8> {
    [full(hello("bad").encode()), bytes].concat()
}

#[tokio::test]
async fn malformed_input_closes_only_its_own_connection() {
    let long_name = Registration { bundle_version: 1, handler_payload_types: vec!["x".repeat(1025).into()] };
    let undecodable = "decode_failure channel bytes";
    for (input, event) in [
        (vec![1, 0, 0, 0], "channel_exception channel"),
        (vec![0xff; 4], "channel_exception channel"),
        (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "channel_exception channel"),
        (vec![0, 0, 0, 2, 1, 0], "channel_exception channel"),
        (vec![0, 0, 0, 1, 7], "unknown_frame_type type channel"),
        (vec![0, 2, 0, 0, 0], "chunk_message_too_large limit channel"),
        (chunk(1, false, &[0; 1000]).repeat(66), "chunk_message_too_large limit stream channel"),
        ([chunk(1, false, b"a"), chunk(2, false, b"b")].concat(), "chunk_stream_limit_exceeded limit channel"),
        (after_hello((0..1025).flat_map(|id| chunk(id, false, b"a")).collect()), "chunk_stream_limit_exceeded"),
        (after_hello(chunk(1, false, &[0; 1000]).repeat(101)), "reassembly_budget_exhausted"),
        (full(vec![0, 1, 2, 3]), undecodable),
        (full(&b"\xa0"[..]), undecodable),
        (full(&b"\xa1\x62@t\x63XYZ"[..]), undecodable),
        (full(&b"\xa1\x62@t\x63REQ"[..]), undecodable),
        (full(&b"\xa2\x62@t\x63NTF\x67payload\x61!"[..]), undecodable),
        (full(&b"\xa2\x62@t\x63NTF\x67payload\x5b\xff\xff\xff\xff\xff\xff\xff\xff"[..]), undecodable),
        (full([&b"\xa2\x62@t\x63PNG\x61x"[..], &[0x81; 50_000], &[0]].concat()), undecodable),
        (after_hello(notification(payload::REGISTRATION, "garbage".into())), undecodable),
        (after_hello(notification(payload::REGISTRATION, long_name.encode())), undecodable),
        (after_hello(notification(payload::DISCOVERY, "garbage".into())), undecodable),
    ] {
        let server = Server::with(|config| config.max_reassembly_bytes = 100_000).await;
        let (mut caller, mut handler) = server.pair().await;
        let work = caller.hand_over(request("Work"), &mut handler).await;
        let mut socket = server.socket().await;
        // The server may close before it has read everything.
        let _ = socket.write_all(&input).await;
        server.logged(&[event]).await;
        server.until(|m| (m.protocol_errors, m.sessions) == (1, 2)).await;
        caller.finish(&work, &mut handler).await;
        drop((caller, handler));
        server.assert_no_leak().await;
    }
}

#[tokio::test]
async fn l05_p02_messages_before_the_handshake_have_no_effect() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    let mut early = server.connect().await;
    early.send(success(&work)).await;
    early.notify(payload::DISCOVERY, Bytes::new()).await;
    let failure = early.call(&work).await.failure.unwrap();
    assert_eq!(failure.to_string(), "java.lang.IllegalStateException: handshake required before requests");
    server.until(|m| (m.protocol_errors, m.open_claims, m.available_nodes) == (3, 1, 1)).await;
    server.logged(&["notification_before_handshake type", "discovery_before_handshake"]).await;
    caller.assert_quiet().await;
}

#[tokio::test]
async fn unexpected_messages_leave_the_session_usable() {
    let server = Server::start().await;
    let mut peer = server.caller().await;
    peer.send(hello("another")).await;
    peer.send(Welcome::default()).await;
    peer.send(Pong { sequence: 99, ..Pong::default() }).await;
    for payload_type in [String::new(), "x".repeat(1025)] {
        assert_failure(peer.call(&request(&payload_type)).await, Outcome::Refused, "payloadType");
    }
    server.until(|m| (m.protocol_errors, m.connected_nodes) == (4, 1)).await;
    server.logged(&["duplicate_hello session", "unrouted_message type session"]).await;
}

#[tokio::test]
async fn empty_frames_are_skipped_and_abandoned_chunks_expire() {
    let server = Server::start().await;
    let (mut socket, work) = (server.socket().await, request("Work").encode());
    let frames =
        [vec![0; 4], full(""), chunk(1, false, &work[..9]), chunk(2, false, b"abc"), chunk(1, true, &work[9..])];
    socket.write_all(&after_hello(frames.concat())).await.unwrap();
    let mut peer = Peer::new(socket);
    assert!(matches!(peer.next().await, Some(Message::Welcome(_))));
    assert_failure(peer.response().await, Outcome::NoHandler, "Work");
    server.advance(60_000);
    peer.assert_quiet().await;
    server.logged(&["chunk_stream_expired stream bytes"]).await;
    server.until(|m| (m.reassembly_bytes, m.protocol_errors) == (0, 0)).await;
}

#[tokio::test]
async fn all_unexpected_messages_are_counted_but_only_the_first_are_logged() {
    let server = Server::start().await;
    let mut early = server.connect().await;
    for _ in 0..20 {
        early.notify(payload::ENABLE, Bytes::new()).await;
    }
    server.until(|m| m.protocol_errors == 20).await;
    assert_eq!(server.times_logged("notification_before_handshake"), 8);
}
