//! Views, events, the server's own calls, and local handlers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use plerion_bus::{BusEvent, Call, CallError, LocalHandler, LocalRequest, Responder, Target};
use plerion_evento_wire::typed::{DomainCommandMessage, EventoRequest, Typed};
use plerion_evento_wire::{Failure, HandlerKind, Hello, Outcome, Request, Response};
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::peer::{TIMEOUT, assert_failure, hello, request, success};
use crate::server::Server;

pub(crate) fn call(instance: &str, timeout_ms: u64) -> Call {
    Call {
        id: Uuid::new_v4(),
        target: Target::Instance(instance.into()),
        payload_type: "Work".into(),
        payload: "input".into(),
        timeout: Duration::from_millis(timeout_ms),
    }
}

/// A local handler that passes each responder to the test.
struct Relay(mpsc::UnboundedSender<Responder>);

struct Runs(mpsc::UnboundedReceiver<Responder>);

impl LocalHandler for Relay {
    fn handle(self: Arc<Self>, _: LocalRequest, responder: Responder) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move { drop(self.0.send(responder)) })
    }
}

impl Runs {
    async fn next(&mut self) -> Responder {
        tokio::time::timeout(TIMEOUT, self.0.recv()).await.unwrap().unwrap()
    }
}

fn relay() -> (Arc<Relay>, Runs) {
    let (sender, receiver) = mpsc::unbounded_channel();
    (Arc::new(Relay(sender)), Runs(receiver))
}

/// Returns the runs of aggregate and of service commands.
fn intercept(server: &Server) -> (Runs, Runs) {
    let (aggregate, service) = (relay(), relay());
    server.facade().intercept_commands(aggregate.0, service.0);
    (aggregate.1, service.1)
}

#[tokio::test]
async fn f01_l10_l11_r15_views_show_availability_and_requests_in_flight() {
    let server = Server::start().await;
    let facade = server.facade();
    let mut caller = server.join(Hello { bundle_id: "web".into(), ..hello("caller") }).await;
    let (is_available, mut handler) = tokio::join!(facade.wait_until_available("shop", TIMEOUT), server.handler("a"));
    assert!(is_available && !facade.wait_until_available("web", Duration::from_millis(1)).await);
    assert_eq!(&*facade.available_view().await[0].instance_id, "a");
    let health = facade.health();
    assert_eq!((health.up, health.connected_nodes, health.available_nodes), (true, 2, 1));

    let work = caller.hand_over(request("Work"), &mut handler).await;
    server.advance(40);
    let open = &facade.in_flight(10).await[0];
    assert_eq!((open.id, open.handler.as_deref(), open.age_ms), (work.correlation_id, Some("a"), 40));
    assert_eq!(facade.view().await[0].in_flight, 1);
}

#[tokio::test]
async fn f02_r28_r29_r30_r31_r32_subscribers_are_independent() {
    let server = Server::start().await;
    let (mut peer, facade) = (server.caller().await, server.facade());
    let mut subscribers = std::thread::scope(|scope| {
        Vec::from([(); 16].map(|()| scope.spawn(|| facade.subscribe())).map(|thread| thread.join().unwrap()))
    });
    let mut stalled = facade.subscribe();
    drop(facade.subscribe());
    for _ in 0..5 {
        peer.notify("telemetry", vec![0; 8 << 20].into()).await;
        for events in &mut subscribers {
            assert!(matches!(events.recv().await, Some(BusEvent::AdminNotification { .. })));
        }
    }
    peer.discover(HandlerKind::Query, "Get").await;
    peer.assert_quiet().await;
    for _ in 0..4 {
        assert!(matches!(stalled.recv().await, Some(BusEvent::AdminNotification { .. })));
    }
    let Some(BusEvent::BundleDiscovered { discovery, .. }) = stalled.recv().await else { panic!("no discovery") };
    assert_eq!(discovery.handlers[0].handled_payload, "Get");
    assert_eq!(stalled.recv().await, Some(BusEvent::Lagged { dropped: 1 }));
}

#[tokio::test]
async fn f03_f10_l08_r21_r22_r24_call_gets_the_response_of_its_destination() {
    let server = Server::start().await;
    let (mut node, mut stranger) = server.pair().await;
    let pending = server.facade().call(call("caller", 0));
    let received = node.request().await;
    assert_eq!((&*received.source_bundle_id, &received.payload[..]), ("evento-server", &b"input"[..]));
    assert_eq!(received.source_instance_id, server.facade().server_instance_id());
    server.advance(3_600_000);
    stranger.send(success(&received)).await;
    server.until(|m| (m.orphan_responses, m.pending_calls) == (1, 1)).await;
    let large = Response { payload: Some(vec![7; 80_000_000].into()), ..success(&received) };
    node.send(large.clone()).await;
    assert!(pending.response().await == Ok(large));
    server.until(|m| m.pending_calls == 0).await;
}

#[tokio::test]
async fn f04_l09_r25_calls_fail_with_their_own_destination_only() {
    let server = Server::start().await;
    let (mut a, mut b) = (server.handler("a").await, server.handler("b").await);
    let [ghost, lost, kept] = ["ghost", "a", "b"].map(|instance| server.facade().call(call(instance, 0)));
    assert!(
        matches!(ghost.response().await, Err(CallError::NotSent(f)) if f.to_string().ends_with("no connection for ghost"))
    );
    a.request().await;
    drop(a);
    assert!(
        matches!(lost.response().await, Err(CallError::Indeterminate(f)) if f.to_string().ends_with("peer disconnected: a"))
    );
    let response = success(&b.request().await);
    b.send(response.clone()).await;
    assert_eq!(kept.response().await, Ok(response));
}

#[tokio::test]
async fn r23_expired_call_fails_and_its_late_response_is_an_orphan() {
    let server = Server::start().await;
    let mut node = server.handler("a").await;
    let pending = server.facade().call(call("a", 100));
    let response = success(&node.request().await);
    server.advance(100);
    let error = pending.response().await.unwrap_err();
    assert_eq!(error.failure().exception_class_name, "com.evento.transport.RequestTimeoutException");
    server.logged(&["correlations_expired count pending"]).await;
    node.send(response).await;
    server.until(|m| m.orphan_responses == 1).await;
}

#[tokio::test]
async fn r26_r27_stop_fails_pending_and_later_calls() {
    let mut server = Server::start().await;
    let mut node = server.handler("a").await;
    let pending = server.facade().call(call("a", 0));
    node.request().await;
    server.bus.take().unwrap().stop(Duration::ZERO).await;
    assert!(matches!(pending.response().await, Err(CallError::Indeterminate(_))));
    assert!(matches!(server.facade().call(call("a", 0)).response().await, Err(CallError::NotSent(_))));
}

#[tokio::test]
async fn named_local_handler_runs_for_every_retry() {
    let (server, (handler, mut runs)) = (Server::start().await, relay());
    server.facade().register_local_handler("Fetch", handler);
    let (mut caller, fetch) = (server.caller().await, request("Fetch"));
    for payload in ["first", "second"].map(Bytes::from) {
        caller.send(fetch.clone()).await;
        runs.next().await.respond(payload.clone());
        assert_eq!(caller.response().await.payload, Some(payload));
    }
}

#[tokio::test]
async fn p14_commands_are_intercepted_before_discovery_and_across_reconnects() {
    let server = Server::start().await;
    let ((mut aggregate, _), mut caller) = (intercept(&server), server.caller().await);
    let envelope =
        EventoRequest { body: Some(DomainCommandMessage::default().to_object()), ..EventoRequest::default() };
    for payload in [envelope.encode(), Bytes::new()] {
        let mut handler = server.join(hello("handler")).await;
        handler.enable("Work").await;
        server.advance(250);
        caller.send(Request { payload, ..request("Work") }).await;
        aggregate.next().await.respond(Bytes::new());
        assert_eq!(caller.response().await.failure, None);
        handler.discover(HandlerKind::AggregateCommand, "Work").await;
        handler.assert_quiet().await;
    }
    server.logged(&["aggregate_command_handler_registered payloadType"]).await;
}

#[tokio::test]
async fn aggregate_command_runs_again_until_it_has_a_response() {
    let server = Server::start().await;
    let (mut aggregate, _) = intercept(&server);
    server.join(hello("handler")).await.handling_as(HandlerKind::AggregateCommand, "Work").await;
    let (mut caller, work) = (server.caller().await, request("Work"));
    caller.send(work.clone()).await;
    drop(aggregate.next().await);
    assert_failure(caller.response().await, Outcome::Indeterminate, "without a response");
    caller.send(work.clone()).await;
    let overtaken = aggregate.next().await;
    server.advance(30_000);
    assert_failure(caller.response().await, Outcome::Indeterminate, "expired");
    caller.send(work.clone()).await;
    let current = aggregate.next().await;
    overtaken.respond("stale".into());
    current.fail(Failure::new("Invalid", "rejected"));
    let response = caller.response().await;
    assert_eq!(response.failure, Some(Failure::new("Invalid", "rejected")));
    assert_eq!(caller.call(&work).await, response);
    server.logged(&["local_handler_threw payloadType correlationId"]).await;
}

#[tokio::test]
async fn service_command_runs_again_only_after_a_refusal() {
    let server = Server::start().await;
    let (_, mut service) = intercept(&server);
    server.join(hello("handler")).await.handling_as(HandlerKind::ServiceCommand, "Work").await;
    server.logged(&["service_command_handler_registered payloadType"]).await;
    let (mut caller, work) = (server.caller().await, request("Work"));
    caller.send(work.clone()).await;
    service.next().await.refuse(Failure::new("Busy", "locked"));
    assert_failure(caller.response().await, Outcome::Refused, "locked");
    caller.send(work.clone()).await;
    let responder = service.next().await;
    responder.indeterminate(Failure::new("Lost", "gone"));
    assert_failure(caller.response().await, Outcome::Indeterminate, "gone");
    assert_failure(caller.call(&work).await, Outcome::Indeterminate, "gone");
    responder.respond("late".into());
    assert_eq!(caller.response().await.payload, Some("late".into()));
}

#[tokio::test]
async fn p05_twice_the_limit_of_brokered_commands_finish() {
    let server = Server::with(|config| (config.capacity.max_running, config.capacity.queue) = (8, 1)).await;
    let ((mut aggregate, _), mut caller) = (intercept(&server), server.caller().await);
    let mut handler = server.join(hello("handler")).await.handling_as(HandlerKind::AggregateCommand, "Work").await;
    for _ in 0..16 {
        caller.send(request("Work")).await;
    }
    for _ in 0..16 {
        let responder = aggregate.next().await;
        let inner = server.facade().call(Call { target: Target::AnyHandler, ..call("", 0) });
        let response = success(&handler.request().await);
        handler.send(response.clone()).await;
        responder.respond(inner.response().await.unwrap().payload.unwrap());
        assert_eq!(caller.response().await.payload, response.payload);
    }
}

#[tokio::test]
async fn type_that_is_no_longer_a_command_is_relayed() {
    let server = Server::start().await;
    let _runs = intercept(&server);
    let mut caller = server.caller().await;
    for kind in [HandlerKind::AggregateCommand, HandlerKind::ServiceCommand] {
        let _old = server.join(hello("handler")).await.handling_as(kind, "Work").await;
        caller.round_trip(request("Work"), &mut server.handler("handler").await).await;
    }
}
