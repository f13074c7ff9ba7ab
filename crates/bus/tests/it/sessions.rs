//! Handshake, routing, supersede, heartbeats and shutdown.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use plerion_bus::{BusEvent, Subscription};
use plerion_evento_wire::names::payload;
use plerion_evento_wire::{HandlerKind, Hello, Message, Outcome, Request, frame};
use tokio::io::AsyncWriteExt;

use crate::peer::{Peer, TIMEOUT, assert_failure, hello, request, success};
use crate::server::Server;

async fn assert_events(events: &mut Subscription, expected: &str) {
    for name in expected.split_whitespace() {
        match tokio::time::timeout(TIMEOUT, events.recv()).await.unwrap().unwrap() {
            BusEvent::NodeLeft { reason, .. } => assert_eq!(format!("NodeLeft:{reason}"), name),
            event => assert!(format!("{event:?}").starts_with(name), "expected {name}, got {event:?}"),
        }
    }
}

#[tokio::test]
async fn l01_l02_l06_l07_l13_p04_r08_r10_r12_r14_r33_session_events_follow_its_frames() {
    let server = Server::start().await;
    let (mut events, mut peer) = (server.facade().subscribe(), server.connect().await);
    let hello = Hello { capabilities: vec!["lz4".into(), "ping-pong".into()], ..hello("a") };
    peer.send(hello.clone()).await;
    let Some(Message::Welcome(welcome)) = peer.next().await else { panic!("no Welcome") };
    assert_eq!((welcome.correlation_id, welcome.protocol_version), (hello.correlation_id, 2));
    assert_eq!(welcome.server_instance_id, server.facade().server_instance_id());
    assert_eq!(welcome.accepted_capabilities, ["ping-pong"]);
    assert_events(&mut events, "NodeJoined ViewChanged").await;

    peer.enable("Work").await;
    peer.notify(payload::ENABLE, Bytes::new()).await;
    peer.discover(HandlerKind::Query, "Work").await;
    assert_events(&mut events, "BundleRegistered NodeEnabled AvailableViewChanged BundleDiscovered").await;
    assert!(server.facade().is_bundle_available("shop").await);

    peer.notify(payload::DISABLE, Bytes::new()).await;
    assert_events(&mut events, "NodeDisabled AvailableViewChanged").await;
    assert!(!server.facade().view().await[0].available);
    drop(peer);
    assert_events(&mut events, "NodeLeft:transport_disconnected ViewChanged AvailableViewChanged").await;
    server.assert_no_leak().await;
    server.logged(&["lifecycle_started port", "server_started port", "bus_started port server_instance"]).await;
    server.logged(&["bus_auth_disabled", "bus_business_executor_configured max queue", "session_accepted token"]).await;
    server.logged(&["handshake_accepted bundle instance version caps", "handlers_registered node count"]).await;
    server.logged(&["node_removed node emptyTypes", "channel_inactive channel"]).await;
}

#[tokio::test]
async fn l03_l14_l16_l17_requests_and_responses_are_relayed_byte_for_byte() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let with_trailer = |body: Bytes| Bytes::from([&body[..], b"lost by re-encoding"].concat());
    for _ in 0..10 {
        let request = request("Work");
        let (sent, returned) = (with_trailer(request.encode()), with_trailer(success(&request).encode()));
        caller.send_raw(&sent).await;
        assert_eq!(handler.next_raw().await, Some(sent));
        handler.send_raw(&returned).await;
        assert_eq!(caller.next_raw().await, Some(returned));
    }
    server.until(|m| (m.forwarded, m.reencoded) == (20, 0)).await;
}

#[tokio::test]
async fn l04_l15_l21_request_without_a_handler_fails_at_once_and_its_retry_runs() {
    let server = Server::start().await;
    let (mut caller, handler) = server.pair().await;
    drop(handler);
    server.until(|m| m.available_nodes == 0).await;
    let work = request("Work");
    assert_failure(caller.call(&work).await, Outcome::NoHandler, "IllegalStateException: no handler for Work");
    let mut stock = server.join(Hello { capabilities: Vec::new(), ..hello("stock") }).await;
    assert_eq!(stock.call(&request("Other")).await.failure.unwrap().outcome, None);
    // The refusal is not redelivered to the new connection.
    let (mut caller, mut handler) = server.pair().await;
    caller.round_trip(work, &mut handler).await;
}

#[tokio::test]
async fn r03_disabled_node_finishes_its_requests_and_gets_no_more() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    handler.notify(payload::DISABLE, Bytes::new()).await;
    caller.finish(&work, &mut handler).await;
    assert_failure(caller.call(&request("Work")).await, Outcome::NoHandler, "Work");
    assert_eq!(server.facade().view().await[1].payload_types, ["Work"]);
}

#[tokio::test]
async fn l12_l23_p13_p15_r09_r11_new_session_supersedes_and_starts_unrouted() {
    let server = Server::start().await;
    let (mut caller, mut old) = server.pair().await;
    let mut events = server.facade().subscribe();
    let new = server.join(Hello { bundle_version: "77".into(), ..hello("handler") }).await;
    assert_eq!(old.next().await, None);
    server.logged(&["hello_will_supersede instance", "connection_superseded node old_token new_token"]).await;
    server.logged(&["disconnect_superseded_skip node token", "unregister_token_mismatch node expected actual"]).await;
    assert_failure(caller.call(&request("Work")).await, Outcome::NoHandler, "Work");

    caller.round_trip(request("Work"), &mut new.handling("Work").await).await;
    assert_events(&mut events, "NodeLeft:superseded").await;
    assert!(matches!(events.recv().await, Some(BusEvent::NodeJoined(node)) if node.version == 77));
    assert_events(&mut events, "ViewChanged AvailableViewChanged BundleDiscovered").await;
}

#[tokio::test]
async fn r17_racing_hellos_of_one_instance_leave_one_session() {
    let server = Server::start().await;
    let mut events = server.facade().subscribe();
    let mut peers = join_all((0..32).map(|_| server.connect())).await;
    join_all(peers.iter_mut().map(|peer| peer.send(hello("a")))).await;
    assert_events(&mut events, &["NodeJoined ViewChanged"; 32].join(" NodeLeft:superseded ")).await;
    server.until(|m| (m.sessions, m.connected_nodes) == (1, 1)).await;
}

#[tokio::test]
async fn l20_l22_l27_departures_affect_only_their_own_node() {
    let server = Server::start().await;
    drop(server.connect().await);
    server.logged(&["preregistered_disconnect token"]).await;
    for _ in 0..10 {
        let mut peers = join_all(["a", "b", "c", "d", "e", "f"].map(|name| server.handler(name))).await;
        peers.pop();
        server.until(|m| (m.sessions, m.available_nodes) == (5, 5)).await;
    }
    server.assert_no_leak().await;
}

#[tokio::test]
async fn request_waits_for_discovery_or_the_end_of_its_grace() {
    for sends_discovery in [true, false] {
        let server = Server::start().await;
        let (mut caller, mut handler) = (server.caller().await, server.join(hello("handler")).await);
        handler.enable("Work").await;
        caller.send(request("Work")).await;
        server.until(|m| (m.running, m.open_claims) == (1, 0)).await;
        if sends_discovery {
            handler.discover(HandlerKind::Other, "Work").await;
        } else {
            server.advance(250);
        }
        handler.request().await;
    }
}

#[tokio::test]
async fn p10_pings_do_not_extend_the_handshake_timeout() {
    let server = Server::start().await;
    let mut peer = server.connect().await;
    for ms in [9_999, 1] {
        peer.assert_quiet().await;
        server.advance(ms);
    }
    assert_eq!(peer.next().await, None);
    server.until(|m| m.timed_out_sessions == 1).await;
    server.logged(&["state_forced connection from=HANDSHAKING to=CLOSING reason"]).await;
}

#[tokio::test]
async fn half_open_peer_is_pinged_then_closed() {
    let server = Server::with(|config| config.read_idle = Duration::from_secs(45)).await;
    let mut peer = server.handler("a").await;
    let mut events = server.facade().subscribe();
    assert_eq!(server.facade().view().await.len(), 1);
    server.advance(15_000);
    assert!(matches!(peer.next_frame().await, Some((Message::Ping(ping), _)) if ping.sequence == 1));
    server.advance(30_000);
    assert_eq!(peer.next().await, None);
    assert_events(&mut events, "HeartbeatTimeout NodeLeft:transport_disconnected").await;
    server.logged(&["reader_idle_close channel reason"]).await;
}

#[tokio::test]
async fn p09_message_that_takes_minutes_to_arrive_keeps_its_connection() {
    let server = Server::with(|config| config.read_idle = Duration::from_secs(45)).await;
    let mut socket = server.socket().await;
    socket.write_all(&frame(&hello("a").encode())).await.unwrap();
    let mut message = frame(&Request { payload: vec![0; 100_000].into(), ..request("Work") }.encode());
    for part in 1..=4 {
        socket.write_all(&message.split_to(20_000)).await.unwrap();
        server.until(|m| m.reassembly_bytes == part * 20_000 - 5).await;
        server.advance(40_000);
    }
    socket.write_all(&message).await.unwrap();
    let mut peer = Peer::new(socket);
    assert!(matches!(peer.next().await, Some(Message::Welcome(_))));
    assert_failure(peer.response().await, Outcome::NoHandler, "Work");
}

#[tokio::test]
async fn stop_refuses_new_requests_and_drains_running_ones() {
    let mut server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    let stopping = tokio::spawn(server.bus.take().unwrap().stop(10 * TIMEOUT));
    server.logged(&["lifecycle_stopping deadline_ms", "shutdown_started pending deadline_ms"]).await;
    assert_eq!(server.facade().health().reason, Some("transport not bound"));
    caller.send(work.clone()).await;
    assert_failure(caller.call(&request("Work")).await, Outcome::Refused, "shutdown");
    caller.finish(&work, &mut handler).await;
    assert_eq!(caller.next().await, None);
    stopping.await.unwrap();
    server.logged(&["shutdown_complete", "registry_cleared reason", "server_stopped", "lifecycle_stopped"]).await;
}

#[tokio::test]
async fn l24_r16_stop_records_unfinished_requests_as_indeterminate() {
    let mut server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    server.bus.take().unwrap().stop(Duration::ZERO).await;
    let response = caller.response().await;
    assert_failure(response.clone(), Outcome::Indeterminate, "shutdown");
    assert_eq!((caller.next().await, handler.next().await), (None, None));
    server.until(|m| m.connected_nodes + m.available_nodes == 0).await;
    server.logged(&["shutdown_force_cancel remaining"]).await;
    server.restart().await;
    assert_eq!(server.caller().await.call(&work).await, response);
}

#[tokio::test]
async fn view_changes_and_heartbeats_are_logged() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    caller.round_trip(request("Work"), &mut handler).await;
    caller.confirm().await;
    server.logged(&["view_changed nodes", "available_view_changed nodes"]).await;
    server.logged(&["ping_sent", "pong_received", "pong_replied"]).await;
}
