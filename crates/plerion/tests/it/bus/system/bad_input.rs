//! Malformed input closes its own connection, is logged, and leaks nothing.

use plerion_bus_client::wire::{Message, Ping, Request, cbor, frame};
use serde_json::{Value, json};

use super::support::{Peer, Server, service};

fn framed(body: &[u8]) -> Vec<u8> {
    frame(&body.to_vec().into()).into()
}

fn message(value: Value) -> Vec<u8> {
    framed(&cbor::from_json(&value))
}

fn open_streams(count: u128) -> Vec<u8> {
    (0..count).flat_map(|stream| [&[0, 0, 0, 19, 1][..], &stream.to_be_bytes(), b"\0x"].concat()).collect()
}

fn violations() -> Vec<(Vec<u8>, &'static str)> {
    let id = "00112233-4455-6677-8899-aabbccddeeff";
    vec![
        (vec![1, 0, 0, 0], "channel_exception"),
        (vec![0xff; 4], "channel_exception"),
        (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "channel_exception"),
        (vec![0, 0, 0, 2, 1, 0], "channel_exception"),
        (vec![0, 0, 0, 1, 7], "unknown_frame_type"),
        (open_streams(1025), "chunk_stream_limit_exceeded"),
        (framed(&[0, 1, 2, 3]), "decode_failure"),
        (framed(&[&b"\xbf\x61x"[..], &[0x81; 50_000]].concat()), "decode_failure"),
        (framed(&[&b"\xbf\x61x\x5b"[..], &[0xff; 8]].concat()), "decode_failure"),
        (message(json!({"@t": "BYE"})), "decode_failure"),
        (message(json!({"sequence": 1})), "decode_failure"),
        (message(json!({"@t": "REQ", "payloadType": "Echo"})), "decode_failure"),
        (message(json!({"@t": "REQ", "correlationId": id, "payload": "not base64"})), "decode_failure"),
    ]
}

#[tokio::test]
async fn violations_close_only_the_offending_connection() {
    let mut server = Server::start(&[]).await;
    let bystander = service(server.address(), "echo").handler("Echo", async |request| Ok(request.payload));
    let bystander = bystander.options(|options| options.backoff = options.backoff.max_attempts(0));
    let bystander = bystander.connect().await.unwrap();

    let mut cases = violations();
    cases.extend([(open_streams(2), "chunk_stream_limit_exceeded"), (vec![0, 2, 0, 0, 0], "chunk_message_too_large")]);
    cases.extend(violations().into_iter().map(|(bytes, event)| ([Peer::hello("bad").into(), bytes].concat(), event)));
    for (bytes, event) in &cases {
        let mut peer = Peer::connect(server.address(), bytes).await;
        while let Some(message) = peer.next().await {
            assert_eq!(message.tag(), "WLC");
        }
        server.await_event(event).await;
    }

    assert_eq!(bystander.request("Echo", "still here").await.unwrap(), "still here");
    drop(bystander);
    server.await_metric("plerion_bus_protocol_errors_total", cases.len()).await;
    for gauge in ["plerion_bus_sessions", "plerion_bus_reassembly_bytes", "evento_server_forwarding_table_size"] {
        server.await_metric(gauge, 0).await;
    }
}

#[tokio::test]
async fn harmless_oddities_keep_the_connection_open() {
    let server = Server::start(&[]).await;
    let empty_frames = [0, 0, 0, 0, 0, 0, 0, 1, 0];
    let mut peer = Peer::connect(server.address(), &empty_frames).await;
    peer.send(&[&Ping::default().encode()[..], b"trailing"].concat().into()).await;
    assert_eq!(peer.next().await.unwrap().tag(), "PON");

    let untyped = Request::default().encode();
    peer.send(&untyped).await;
    let Some(Message::Response(early)) = peer.next().await else { panic!("expected a response") };
    assert_eq!(early.failure.unwrap().message.unwrap(), "handshake required before requests");

    peer.send(&Peer::hello("odd").slice(5..)).await;
    assert_eq!(peer.next().await.unwrap().tag(), "WLC");
    peer.send(&untyped).await;
    assert!(matches!(peer.next().await, Some(Message::Response(response)) if response.failure.is_some()));
}
