//! Incoming requests.

use std::future::{Ready, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use plerion_bus_client::wire::names::{exception, payload};
use plerion_bus_client::*;
use plerion_test_log::Log;
use tokio::sync::Semaphore;

use crate::server::{Peer, Server};

/// A handler that responds with the number of times it has run.
fn counter() -> impl Fn(Request) -> Ready<HandlerResult> {
    let runs = AtomicU32::new(1);
    move |_| ready(Ok(runs.fetch_add(1, Ordering::Relaxed).to_string().into()))
}

/// A handler that echoes its request once it has taken a permit from `gate`.
fn gated(gate: &Arc<Semaphore>) -> impl Fn(Request) -> BoxFuture<'static, HandlerResult> + use<> {
    let gate = Arc::clone(gate);
    move |request| {
        let permit = Arc::clone(&gate).acquire_owned();
        Box::pin(async move {
            permit.await.unwrap().forget();
            Ok(request.payload)
        })
    }
}

async fn call(peer: &mut Peer, id: u128, payload_type: &'static str) -> Bytes {
    peer.call(id, payload_type).await;
    peer.response().await.payload.unwrap()
}

#[tokio::test]
async fn t21_duplicates_are_replayed_except_for_queries() {
    let log = Log::capture();
    let (_server, mut peer, _client) =
        Server::with_client(|client| client.handler("H", counter()).query("Q", counter())).await;
    for (id, payload_type, run) in [(1, "H", "1"), (1, "H", "1"), (2, "H", "2"), (3, "Q", "1"), (3, "Q", "2")] {
        assert_eq!(call(&mut peer, id, payload_type).await, run);
    }
    assert_eq!(log.count("request_replayed correlationId"), 1);
}

#[tokio::test]
async fn t22_second_handler_for_a_type_is_rejected() {
    let builder = Server::bind().await.client().handler("H", counter()).query("H", counter());
    assert!(matches!(builder.start(), Err(Error::DuplicateHandler(_))));
}

#[tokio::test]
async fn t23_t24_t25_t26_every_request_gets_a_response() {
    let log = Log::capture();
    let (_server, mut peer, _client) = Server::with_client(|client| {
        client
            .options(|options| options.limits.max_message = 1000)
            .handler("Panics", |_| -> Ready<HandlerResult> { panic!("expected") })
            .handler("Nested", |_| ready(Err(Failure::new("C", "m").with_outcome(Outcome::Refused))))
            .handler("Large", |_| ready(Ok(vec![0; 1000].into())))
    })
    .await;
    peer.send(wire::Welcome::default()).await;
    let cases = [
        ("Unknown", exception::ILLEGAL_STATE),
        ("Panics", exception::RUNTIME),
        ("Nested", "C"),
        ("Large", exception::SEND_FAILED),
    ];
    for (id, (payload_type, class)) in (1..).zip(cases) {
        peer.call(id, payload_type).await;
        let failure = peer.response().await.failure.unwrap();
        assert_eq!((&*failure.exception_class_name, failure.outcome), (class, None));
    }
    assert_eq!(log.count("handler_threw correlationId"), 1);
    assert_eq!(log.count("reply_send_failed correlationId cause"), 1);
}

#[tokio::test]
async fn response_is_kept_and_resent_until_confirmed_whatever_the_cache_limits() {
    let limits: [fn(&mut Options); 3] = [
        |options| options.cache_entries = 0,
        |options| options.cache_bytes = 0,
        |options| options.cache_ttl = Duration::ZERO,
    ];
    for limit in limits {
        let (server, mut peer, _client) =
            Server::with_client(|client| client.options(limit).handler("H", counter())).await;
        assert_eq!(call(&mut peer, 1, "H").await, "1");
        drop(peer);

        let mut peer = server.accept().await;
        assert_eq!(peer.response().await.payload.unwrap(), "1");
        assert_eq!(call(&mut peer, 1, "H").await, "1");
        assert_eq!(call(&mut peer, 2, "H").await, "2");
        peer.confirm().await;
        assert_eq!(call(&mut peer, 1, "H").await, "3", "a confirmed response is evicted");
    }
}

#[tokio::test]
async fn close_waits_for_a_running_handler_whose_duplicate_was_dropped() {
    let log = Log::capture();
    let gate = Arc::new(Semaphore::new(0));
    let (_server, mut peer, client) = Server::with_client(|client| client.handler("H", gated(&gate))).await;
    peer.call(1, "H").await;
    peer.call(1, "H").await;
    tokio::join!(client.close(Duration::MAX), async {
        assert_eq!(peer.confirm().await, [payload::DISABLE]);
        peer.sync().await;
        gate.add_permits(2);
        assert_eq!(peer.response().await.payload.unwrap(), "H");
        peer.confirm().await;
        peer.confirm().await;
    });
    assert_eq!((client.state(), gate.available_permits()), (State::Closed, 1));
    assert_eq!(log.count("request_inflight_duplicate_dropped correlationId"), 1);
}

#[tokio::test]
async fn response_produced_while_disconnected_follows_the_next_handshake() {
    let (log, gate) = (Log::capture(), Arc::new(Semaphore::new(0)));
    let (server, mut peer, client) = Server::with_client(|client| client.handler("H", gated(&gate))).await;
    peer.call(1, "H").await;
    peer.sync().await;
    drop(peer);
    client.wait_for(State::Connecting).await.unwrap();
    gate.add_permits(1);
    log.wait_for(&format!("reply_send_failed correlationId={} cause", Uuid::from_u128(1))).await;
    assert_eq!(server.accept().await.response().await.payload.unwrap(), "H");
}
