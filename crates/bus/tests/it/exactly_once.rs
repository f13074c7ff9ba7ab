//! What a retry receives, by the point at which the first attempt broke.

use plerion_evento_wire::{Failure, HandlerKind, Hello, Message, Outcome, Request, Response};
use uuid::Uuid;

use crate::peer::{assert_failure, hello, request, success};
use crate::server::{START_MS, Server};

#[tokio::test]
async fn r18_retry_replays_the_first_response_until_the_ttl_after_completion() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    server.advance(20_000);
    caller.finish(&work, &mut handler).await;
    handler.send(Response { timestamp_ms: 8, ..success(&work) }).await;
    server.logged(&["orphan_response"]).await;
    server.advance(300_000);
    assert_eq!(server.join(hello("other")).await.call(&work).await, success(&work));
    server.logged(&["request_dedup_replay correlationId payloadType"]).await;
    server.advance(1);
    caller.round_trip(work, &mut handler).await;
}

#[tokio::test]
async fn handler_failure_is_replayed_and_cannot_pose_as_a_refusal() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    let failure = Failure::new("Nested", "no handler for Inner");
    handler.send(Response::failed(work.correlation_id, failure.clone().with_outcome(Outcome::NoHandler), 7)).await;
    assert_eq!(caller.response().await.failure, Some(failure.clone()));
    assert_eq!(caller.call(&work).await.failure, Some(failure));
}

#[tokio::test]
async fn retry_under_another_payload_type_is_refused() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    let other = Request { payload_type: "Other".into(), ..work.clone() };
    assert_failure(caller.call(&other).await, Outcome::Refused, "already in use");
    caller.finish(&work, &mut handler).await;
    assert_failure(caller.call(&other).await, Outcome::Refused, "already in use");
    assert_eq!(caller.call(&work).await, success(&work));
}

#[tokio::test]
async fn l25_p11_r20_duplicate_in_flight_gets_one_response_on_the_newest_connection() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    drop(caller);
    server.until(|m| (m.sessions, m.open_claims) == (1, 1)).await;
    let mut caller = server.caller().await;
    caller.send(work.clone()).await;
    server.logged(&["request_dedup_drop_inflight correlationId payloadType"]).await;
    caller.finish(&work, &mut handler).await;
    caller.assert_quiet().await;
    handler.assert_quiet().await;
}

#[tokio::test]
async fn l19_l26_p06_response_for_an_absent_caller_is_redelivered_until_confirmed() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    drop(caller);
    server.until(|m| m.sessions == 1).await;
    handler.send(success(&work)).await;
    server.logged(&["response_buffered_for_reconnect correlationId originator"]).await;
    assert_eq!(server.caller().await.response().await, success(&work));
    server.logged(&["buffered_response_delivered correlationId originator"]).await;

    let mut caller = server.caller().await;
    assert_eq!(caller.response().await, success(&work));
    caller.confirm().await;
    server.caller().await.assert_quiet().await;
}

#[tokio::test]
async fn l18_p03_p16_lost_handler_is_indeterminate_until_it_responds_late() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    let mut stranger = server.handler("stranger").await;
    stranger.send(success(&work)).await;
    stranger.assert_quiet().await;
    drop(handler);
    let lost = caller.response().await;
    assert_failure(lost.clone(), Outcome::Indeterminate, "IllegalStateException: peer disconnected: handler");

    let mut handler = server.handler("handler").await;
    stranger.send(success(&work)).await;
    stranger.assert_quiet().await;
    assert_eq!(caller.call(&work).await, lost);
    caller.finish(&work, &mut handler).await;
    assert_eq!(caller.call(&work).await, success(&work));
    server.until(|m| (m.forwarded, m.late_responses, m.orphan_responses) == (2, 1, 2)).await;
}

#[tokio::test]
async fn retry_is_sent_again_only_to_the_same_process() {
    let server = Server::start().await;
    let boot =
        async |id| server.join(Hello { boot_id: Some(Uuid::from_u128(id)), ..hello("h") }).await.handling("Work").await;
    let mut caller = server.caller().await;
    let work = caller.hand_over(request("Work"), &mut boot(1).await).await;
    let lost = caller.response().await;
    assert_eq!(caller.call(&work).await, lost);
    let _restarted = boot(2).await;
    assert_eq!(caller.call(&work).await, lost);
    caller.round_trip(work, &mut boot(1).await).await;
}

#[tokio::test]
async fn queries_and_idempotent_types_run_again_after_an_indeterminate_outcome() {
    let server = Server::with(|config| config.idempotent_types = ["Put".into()].into()).await;
    let mut caller = server.caller().await;
    for (kind, name) in [(HandlerKind::Query, "Get"), (HandlerKind::Other, "Put")] {
        let handler = async |instance| server.join(hello(instance)).await.handling_as(kind, name).await;
        let work = caller.hand_over(request(name), &mut handler("first").await).await;
        assert_failure(caller.response().await, Outcome::Indeterminate, "first");
        let work = caller.round_trip(work, &mut handler("second").await).await;
        assert_eq!(caller.call(&work).await, success(&work));
    }
}

#[tokio::test]
async fn type_that_is_no_longer_a_query_does_not_run_again() {
    let server = Server::start().await;
    let _old = server.join(hello("handler")).await.handling_as(HandlerKind::Query, "Work").await;
    let mut caller = server.caller().await;
    let work = caller.hand_over(request("Work"), &mut server.handler("handler").await).await;
    assert_eq!(caller.response().await, caller.call(&work).await);
}

#[tokio::test]
async fn type_is_no_query_while_any_ready_handler_declares_otherwise() {
    let server = Server::with(|config| config.pick_strategy = plerion_bus::PickStrategy::First).await;
    let (mut caller, mut new) = server.pair().await;
    let mut old = server.join(hello("old")).await.handling_as(HandlerKind::Query, "Work").await;
    let work = caller.hand_over(request("Work"), &mut new).await;
    drop(new);
    assert_eq!(caller.response().await, caller.call(&work).await);

    let query = caller.hand_over(request("Work"), &mut old).await;
    drop(old);
    assert_failure(caller.response().await, Outcome::Indeterminate, "old");
    caller.round_trip(query, &mut server.handler("other").await).await;
}

#[tokio::test]
async fn r19_silent_handler_ends_a_claim_at_its_deadline_or_after_five_minutes() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    for (timeout_millis, ms) in [(1_000, 1_000), (0, 300_000), (i64::MAX, 300_000)] {
        let work = caller.hand_over(Request { timeout_millis, ..request("Work") }, &mut handler).await;
        server.advance(ms);
        let text = format!("RequestTimeoutException: request expired after {ms}ms (timeout={ms})");
        assert_failure(caller.response().await, Outcome::Indeterminate, &text);
        assert_failure(caller.call(&work).await, Outcome::Indeterminate, &text);
    }
    drop((caller, handler));
    server.assert_no_leak().await;
    server.logged(&["forwarding_table_pruned count remaining", "reconnect_buffer_pruned removed"]).await;
    server.logged(&["buffered_response_expired correlationId originator"]).await;
}

#[tokio::test]
async fn p08_expired_request_is_refused_but_a_slow_clock_is_tolerated() {
    let server = Server::start().await;
    let mut handler = server.handler("handler").await;
    for timestamp_ms in [START_MS, START_MS - 3_600_000] {
        let mut caller = server.join(Hello { timestamp_ms, ..hello(&timestamp_ms.to_string()) }).await;
        let stale = Request { timestamp_ms: timestamp_ms - 30_001, ..request("Work") };
        assert_failure(caller.call(&stale).await, Outcome::Refused, "RequestTimeoutException");
        caller.round_trip(Request { timestamp_ms, ..stale }, &mut handler).await;
    }
}

#[tokio::test]
async fn confirmed_traffic_evicts_neither_open_claims_nor_unconfirmed_outcomes() {
    let server = Server::with(|config| config.retention.max_outcomes = 4).await;
    let (mut caller, mut handler) = server.pair().await;
    let unconfirmed = caller.round_trip(request("Work"), &mut handler).await;
    let open = caller.hand_over(request("Work"), &mut handler).await;
    let mut busy = server.join(hello("busy")).await;
    for _ in 0..50 {
        busy.round_trip(request("Work"), &mut handler).await;
        busy.confirm().await;
    }
    server.until(|m| m.evicted_outcomes >= 30 && m.retained_outcomes <= 21).await;
    assert_eq!(caller.call(&unconfirmed).await, success(&unconfirmed));
    caller.finish(&open, &mut handler).await;
}

#[tokio::test]
async fn least_recently_retried_outcome_is_evicted_first() {
    let server = Server::with(|config| config.retention.max_outcomes = 4).await;
    let (mut caller, mut handler) = server.pair().await;
    let numbered = |number| Request { correlation_id: Uuid::from_u128(number), ..request("Work") };
    for number in 1..=64 {
        caller.round_trip(numbered(number), &mut handler).await;
        assert_eq!(caller.call(&numbered(1)).await, success(&numbered(1)));
    }
    caller.round_trip(numbered(2), &mut handler).await;
}

#[tokio::test]
async fn byte_budgets_bound_outcomes_and_the_reconnect_buffer() {
    let server = Server::with(|config| {
        (config.retention.max_outcome_bytes, config.retention.max_reconnect_bytes) = (1024, 4096);
    })
    .await;
    let (mut caller, mut handler) = server.pair().await;
    for _ in 0..20 {
        caller.round_trip(request("Work"), &mut handler).await;
    }
    server.until(|m| m.retained_outcomes <= 8 && m.unconfirmed_deliveries <= 4 && m.dropped_deliveries >= 16).await;
}

#[tokio::test]
async fn caller_whose_clock_is_set_back_is_served_again_after_a_ping() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = Request { timestamp_ms: START_MS - 3_600_000, ..request("Work") };
    assert_failure(caller.call(&work).await, Outcome::Refused, "RequestTimeoutException");
    let Some((Message::Ping(ping), _)) = caller.next_frame().await else { panic!("expected a Ping") };
    caller.send(ping.pong(work.timestamp_ms)).await;
    caller.round_trip(work, &mut handler).await;
}
