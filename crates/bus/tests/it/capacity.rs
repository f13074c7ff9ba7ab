//! Concurrency limits, back-pressure and slow peers.

use std::time::Duration;

use plerion_bus::{Call, CallError, Durability, Target};
use plerion_evento_wire::{Outcome, Request};

use crate::facade::call;
use crate::peer::{Peer, TIMEOUT, assert_failure, hello, request, success};
use crate::server::Server;

async fn limited(max_running: usize, queue: usize) -> Server {
    Server::with(|config| (config.capacity.max_running, config.capacity.queue) = (max_running, queue)).await
}

async fn send_work(caller: &mut Peer, count: usize) {
    for _ in 0..count {
        caller.send(request("Work")).await;
    }
}

/// More than the socket buffers of both ends hold.
fn oversized() -> Request {
    Request { payload: vec![0; 48 << 20].into(), timeout_millis: 0, ..request("Work") }
}

#[tokio::test]
async fn x01_x02_x03_x04_requests_run_then_queue_then_saturate() {
    for (max, queue, count, expected) in [(8, 1000, 8, (8, 0, 0)), (2, 10, 5, (2, 3, 0)), (1, 1, 3, (1, 2, 1))] {
        let server = limited(max, queue).await;
        let (mut caller, mut handler) = server.pair().await;
        send_work(&mut caller, count).await;
        server.until(|m| (m.running, m.queued, m.saturated) == expected).await;
        for _ in 0..count {
            caller.finish(&handler.request().await, &mut handler).await;
        }
        server.until(|m| m.running + m.queued == 0).await;
    }
}

#[tokio::test]
async fn saturation_pauses_its_source_but_not_handshakes_heartbeats_or_responses() {
    let server = limited(1, 1).await;
    let (mut caller, mut handler) = server.pair().await;
    send_work(&mut caller, 3).await;
    server.logged(&["bus_business_executor_saturated total poolSize max queueDepth submitted hint"]).await;
    send_work(&mut caller, 20).await;
    server.join(hello("other")).await.assert_quiet().await;
    assert_eq!(server.facade().metrics().requests, 3);
    for _ in 0..23 {
        caller.finish(&handler.request().await, &mut handler).await;
    }
}

#[tokio::test]
async fn connection_at_its_own_limit_does_not_delay_others_and_its_queue_expires() {
    let server = Server::with(|config| config.capacity.max_running_per_connection = 1).await;
    let (mut caller, mut handler) = server.pair().await;
    caller.hand_over(request("Work"), &mut handler).await;
    caller.send(Request { timeout_millis: 10, ..request("Work") }).await;
    server.until(|m| m.queued == 1).await;
    server.join(hello("other")).await.round_trip(request("Work"), &mut handler).await;
    server.advance(10);
    assert_failure(caller.response().await, Outcome::Refused, "RequestTimeoutException");
    send_work(&mut caller, 5).await;
    drop((caller, handler));
    server.assert_no_leak().await;
}

#[tokio::test]
async fn nested_requests_finish_when_outer_ones_fill_the_limit() {
    let server = limited(1, 1).await;
    let (mut caller, mut handler) = server.pair().await;
    let mut inner = server.join(hello("inner")).await.handling("Inner").await;
    send_work(&mut caller, 30).await;
    for _ in 0..30 {
        let outer = handler.request().await;
        handler.round_trip(request("Inner"), &mut inner).await;
        caller.finish(&outer, &mut handler).await;
    }
}

#[tokio::test]
async fn full_claim_table_refuses_new_requests_and_keeps_open_ones() {
    let server = Server::with(|config| config.retention.max_open_claims = 4).await;
    let (mut caller, mut handler) = server.pair().await;
    let first = caller.hand_over(request("Work"), &mut handler).await;
    send_work(&mut caller, 40).await;
    caller.send(first.clone()).await;
    server.until(|m| m.joined == 1 && m.refused > 20).await;
    for _ in 0..server.facade().metrics().refused {
        assert_failure(caller.response().await, Outcome::Refused, "TooManyPendingRequestsException");
    }
    caller.finish(&first, &mut handler).await;
}

#[tokio::test]
async fn t32_t35_degraded_peer_is_still_routed_to_and_recovers() {
    let server = Server::with(|config| {
        (config.durability, config.retention.max_request_time) = (Durability::Off, Duration::MAX)
    })
    .await;
    let (mut caller, mut handler) = server.pair().await;
    let becomes_degraded = async |expected| {
        let mut polls = tokio::time::interval(Duration::from_millis(5));
        while server.facade().view().await[1].degraded != expected {
            server.advance(250);
            polls.tick().await;
        }
    };
    caller.send(oversized()).await;
    tokio::time::timeout(TIMEOUT, becomes_degraded(true)).await.unwrap();
    server
        .logged(&[
            "backpressure_engaged channel pendingBytes",
            "backpressure_sustained channel pendingBytes flapsSinceLast",
            "state_transition connection from to reason",
        ])
        .await;
    caller.send(request("Work")).await;
    caller.assert_quiet().await;
    for _ in 0..2 {
        caller.finish(&handler.request().await, &mut handler).await;
    }
    tokio::time::timeout(TIMEOUT, becomes_degraded(false)).await.unwrap();
    server.logged(&["backpressure_writable channel"]).await;
}

#[tokio::test]
async fn peer_that_does_not_read_is_closed_and_its_unsent_requests_are_not_indeterminate() {
    let server =
        Server::with(|config| (config.durability, config.max_outbound_bytes) = (Durability::Off, 49 << 20)).await;
    let (mut caller, _stuck) = server.pair().await;
    let (written, unsent) = (oversized(), oversized());
    caller.send(written.clone()).await;
    caller.assert_quiet().await;
    caller.send(unsent).await;
    for _ in 0..2 {
        let response = caller.response().await;
        let outcome =
            if response.correlation_id == written.correlation_id { Outcome::Indeterminate } else { Outcome::NoHandler };
        assert_failure(response, outcome, "handler");
    }
    server.until(|m| m.slow_sessions == 1).await;
}

#[tokio::test]
async fn call_that_was_never_written_to_a_lost_handler_goes_to_another() {
    let server = Server::start().await;
    let stuck = server.handler("stuck").await;
    let _blocking = server.facade().call(Call { payload: oversized().payload, ..call("stuck", 0) });
    let queued = server.facade().call(Call { target: Target::AnyHandler, ..call("", 0) });
    server.until(|m| m.pending_calls == 2).await;
    let mut other = server.handler("other").await;
    drop(stuck);
    let response = success(&other.request().await);
    other.send(response.clone()).await;
    assert_eq!(queued.response().await, Ok(response));
    server.logged(&[r#"forward_retry attempt=1 payloadType="Work" state backoffMs"#]).await;
}

#[tokio::test]
async fn call_above_the_message_limit_is_not_sent() {
    let server = Server::start().await;
    let mut handler = server.handler("handler").await;
    let huge = Call { payload: vec![0; 256 << 20].into(), ..call("handler", 0) };
    let result = tokio::time::timeout(TIMEOUT, server.facade().call(huge).response()).await.unwrap();
    assert!(matches!(result, Err(CallError::NotSent(_))));
    handler.assert_quiet().await;
}

#[tokio::test]
async fn n12_stop_does_not_wait_for_a_peer_that_never_reads() {
    let mut server = Server::start().await;
    let (mut caller, _stuck) = server.pair().await;
    caller.send(oversized()).await;
    server.until(|m| m.forwarded == 1).await;
    let stopping = tokio::spawn(server.bus.take().unwrap().stop(Duration::ZERO));
    server.logged(&["registry_cleared"]).await;
    server.advance(60_000);
    server.logged(&["child_close_timeout remote timeout_ms"]).await;
    stopping.await.unwrap();
    assert_eq!(server.facade().metrics().indeterminate, 1);
}
