//! Restarts, power loss and storage failures.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use plerion_bus::Durability;
use plerion_clock::SystemClock;
use plerion_evento_wire::names::payload;
use plerion_evento_wire::{HandlerKind, Outcome, Request, Response};
use plerion_ledger::LedgerId;
use plerion_ledger::disk::sim::{Faults, Machine};
use plerion_ledger::embedded::{self, EmbeddedStore};
use plerion_metadata::{Fate, FaultyStore};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use uuid::Uuid;

use crate::peer::{assert_failure, hello, request, success};
use crate::server::{Server, eventually};

/// Cuts the power, so that only synced bytes are sure to remain, and starts again.
async fn reboot(server: &mut Server, machine: &Machine, seed: u64) {
    machine.die();
    server.bus = None;
    server.storage.ledgers = Arc::new(|| unreachable!("the power is off"));
    machine.reboot(&mut SmallRng::seed_from_u64(seed));
    let config = embedded::Config {
        segment_bytes: 64 << 10,
        first_segment_bytes: 64 << 10,
        reserve_bytes: 0,
        ..embedded::Config::default()
    };
    let store = EmbeddedStore::open(config, machine.disk(), SystemClock::shared()).unwrap();
    server.storage.ledgers = Arc::new(move || store.shard());
    server.restart().await;
}

fn stored_ledgers(server: &Server) -> Vec<LedgerId> {
    (0..100).map(LedgerId).filter(|ledger| server.ledgers.counts(*ledger).is_some()).collect()
}

#[tokio::test]
async fn p12_power_loss_keeps_every_claim_and_response_that_a_peer_has_seen() {
    let (mut server, machine) = (Server::start().await, Machine::default());
    reboot(&mut server, &machine, 0).await;
    for seed in 0..8 {
        let name = format!("caller-{seed}");
        let (mut caller, mut handler) = (server.join(hello(&name)).await, server.handler("handler").await);
        let work = caller.hand_over(request("Work"), &mut handler).await;
        reboot(&mut server, &machine, seed).await;

        let (mut caller, mut handler) = (server.join(hello(&name)).await, server.handler("handler").await);
        assert_failure(caller.call(&work).await, Outcome::Indeterminate, "server restarted");
        caller.finish(&work, &mut handler).await;
        reboot(&mut server, &machine, seed).await;

        let mut caller = server.join(hello(&name)).await;
        assert_eq!(caller.response().await, success(&work), "redelivered without a retry");
        assert_eq!(caller.call(&work).await, success(&work));
    }
}

#[tokio::test]
async fn one_outstanding_request_costs_a_flush_before_each_of_its_two_hops() {
    let (mut server, machine) = (Server::start().await, Machine::default());
    reboot(&mut server, &machine, 0).await;
    let (mut caller, mut handler) = server.pair().await;
    for _ in 0..20 {
        let before = machine.segment_syncs();
        let work = caller.hand_over(request("Work"), &mut handler).await;
        let claimed = machine.segment_syncs();
        caller.finish(&work, &mut handler).await;
        assert!(before < claimed && claimed < machine.segment_syncs());
    }
}

#[tokio::test]
async fn stalled_log_holds_back_requests_and_responses_until_their_deadlines() {
    let server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let answered = caller.hand_over(Request { timeout_millis: 10, ..request("Work") }, &mut handler).await;
    server.ledgers.hold();
    let unclaimed = request("Work");
    caller.send(unclaimed.clone()).await;
    caller.assert_quiet().await;
    handler.send(success(&answered)).await;
    handler.assert_quiet().await;
    server.advance(10);
    assert_failure(caller.response().await, Outcome::Indeterminate, "expired");
    server.advance(30_000);
    assert_failure(caller.response().await, Outcome::Refused, "expired");
    server.ledgers.release();
    assert_eq!(caller.response().await, success(&answered));
    caller.round_trip(unclaimed, &mut handler).await;
}

#[tokio::test]
async fn p07_handler_that_leaves_before_the_first_byte_is_replaced_or_reported() {
    let mut server = Server::start().await;
    let (mut caller, work) = (server.caller().await, request("Work"));
    for has_replacement in [true, false] {
        server.until(|m| m.sessions == 1).await;
        let leaving = server.handler("leaving").await;
        server.ledgers.hold();
        caller.send(if has_replacement { request("Work") } else { work.clone() }).await;
        caller.assert_quiet().await;
        drop(leaving);
        server.until(|m| m.sessions == 1).await;
        if has_replacement {
            let mut replacement = server.handler("replacement").await;
            server.ledgers.release();
            caller.finish(&replacement.request().await, &mut replacement).await;
        }
    }
    server.ledgers.release();
    assert_failure(caller.response().await, Outcome::NoHandler, "handler vanished: leaving");
    server.restart().await;
    server.join(hello("other")).await.round_trip(work, &mut server.handler("handler").await).await;
}

#[tokio::test]
async fn failed_log_refuses_requests_and_recovers_without_losing_a_response() {
    let mut server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let (answered, refused) = (caller.hand_over(request("Work"), &mut handler).await, request("Work"));
    server.ledgers.refuse_appends(Some("disk full"));
    handler.send(success(&answered)).await;
    assert_failure(caller.call(&refused).await, Outcome::Refused, "storage is unavailable");
    assert_eq!(server.facade().health().reason, Some("storage unavailable"));
    server.ledgers.refuse_appends(None);
    assert_eq!(caller.response().await, success(&answered));
    server.until(|m| m.failed_partitions == 0).await;
    caller.round_trip(refused, &mut handler).await;
    server.restart().await;
    assert_eq!(server.join(hello("other")).await.call(&answered).await, success(&answered));
}

#[tokio::test]
async fn unreadable_log_keeps_the_bus_down() {
    let mut server = Server::start().await;
    server.caller().await.round_trip(request("Work"), &mut server.handler("handler").await).await;
    server.bus = None;
    stored_ledgers(&server).into_iter().for_each(|ledger| server.ledgers.corrupt(ledger, 0));
    server.restart().await;
    let _waiting = server.connect().await;
    server.logged(&["partition_recovery_failed partition error"]).await;
    server.until(|m| (m.failed_partitions, m.sessions) == (1, 0)).await;
}

#[tokio::test]
async fn fenced_server_dispatches_nothing() {
    let mut server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    caller.round_trip(request("Work"), &mut handler).await;
    let _old = server.bus.take();
    server.restart().await;
    server.join(hello("other")).await;
    for _ in 0..12 {
        assert_failure(caller.call(&request("Work")).await, Outcome::Refused, "storage is unavailable");
    }
    handler.assert_quiet().await;
}

#[tokio::test]
async fn durability_setting_selects_what_survives_a_restart() {
    use HandlerKind::{Other, Query, ServiceCommand};
    for (durability, kind, survives) in [
        (Durability::All, Other, true),
        (Durability::All, Query, false),
        (Durability::Commands, ServiceCommand, true),
        (Durability::Commands, Other, false),
        (Durability::Off, ServiceCommand, false),
    ] {
        let mut server = Server::with(|config| config.durability = durability).await;
        let mut handler = server.join(hello("handler")).await.handling_as(kind, "Work").await;
        let work = server.caller().await.round_trip(request("Work"), &mut handler).await;
        server.restart().await;
        let retried = server.join(hello("other")).await.call(&work).await;
        assert_eq!(retried == success(&work), survives, "{durability:?} {kind:?}");
    }
}

#[tokio::test]
async fn large_response_is_streamed_from_the_log_until_it_expires_and_is_trimmed() {
    let mut server = Server::start().await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(Request { correlation_id: Uuid::from_u128(1), ..request("Work") }, &mut handler).await;
    let large = Response { payload: Some((0..251).collect::<Vec<u8>>().repeat(80_000).into()), ..success(&work) };
    handler.send(large.clone()).await;
    assert!(caller.response().await == large);
    let old_ledgers = stored_ledgers(&server);

    server.restart().await;
    let (mut caller, mut handler) = server.pair().await;
    assert!(caller.response().await == large);
    caller.confirm().await;
    server.advance(200_000);
    assert!(caller.call(&work).await == large);
    server.advance(200_000);
    caller.round_trip(work, &mut handler).await;
    drop((caller, handler));
    server.assert_no_leak().await;
    assert!(eventually(|| stored_ledgers(&server).iter().all(|ledger| !old_ledgers.contains(ledger))).await);
}

#[tokio::test]
async fn failed_read_of_a_large_response_is_retried_for_a_while() {
    let (mut server, machine) = (Server::start().await, Machine::default());
    reboot(&mut server, &machine, 0).await;
    let (mut caller, mut handler) = server.pair().await;
    let work = caller.hand_over(request("Work"), &mut handler).await;
    let large = Response { payload: Some(vec![7; 600_000].into()), ..success(&work) };
    handler.send(large.clone()).await;
    assert!(caller.response().await == large);

    reboot(&mut server, &machine, 0).await;
    let mut other = server.join(hello("other")).await;
    machine.set_faults(Faults { failing_reads: Some(std::io::ErrorKind::Other), ..Faults::default() });
    other.send(work.clone()).await;
    server.logged(&["stored_response_read_retry partition error"]).await;
    server.advance(5_000);
    assert_failure(other.response().await, Outcome::Indeterminate, "storage is unavailable");

    let retries = server.times_logged("stored_response_read_retry");
    other.send(work).await;
    assert!(eventually(|| server.times_logged("stored_response_read_retry") > retries).await);
    machine.set_faults(Faults::default());
    assert!(other.response().await == large);
}

#[tokio::test]
async fn handler_that_is_disabled_while_a_claim_is_written_is_replaced() {
    let server = Server::start().await;
    let ((mut caller, mut leaving), work) = (server.pair().await, request("Work"));
    server.ledgers.hold();
    caller.send(work.clone()).await;
    caller.assert_quiet().await;
    leaving.notify(payload::DISABLE, bytes::Bytes::new()).await;
    leaving.assert_quiet().await;
    let mut replacement = server.handler("replacement").await;
    server.ledgers.release();
    assert_eq!(replacement.request().await, work);
    caller.finish(&work, &mut replacement).await;
    leaving.assert_quiet().await;
}

#[tokio::test]
async fn refusal_for_a_caller_that_has_left_is_dropped_and_its_retry_runs() {
    let server = Server::start().await;
    let ((mut caller, mut handler), work) = (server.pair().await, request("Work"));
    server.ledgers.hold();
    caller.send(work.clone()).await;
    caller.assert_quiet().await;
    drop(caller);
    server.until(|m| m.sessions == 1).await;
    server.advance(30_000);
    server.logged(&[&format!("error_reply_send_failed correlationId={}", work.correlation_id)]).await;
    server.ledgers.release();
    server.caller().await.round_trip(work, &mut handler).await;
}

#[tokio::test]
async fn indeterminate_request_does_not_run_again_after_its_type_has_become_a_query() {
    let mut server = Server::start().await;
    let work = server.caller().await.hand_over(request("Work"), &mut server.handler("handler").await).await;
    server.restart().await;
    let mut query = server.join(hello("query")).await.handling_as(HandlerKind::Query, "Work").await;
    assert_failure(server.join(hello("other")).await.call(&work).await, Outcome::Indeterminate, "");
    query.assert_quiet().await;
}

#[tokio::test]
async fn refusal_reaches_every_instance_that_has_joined_the_request() {
    let server = Server::start().await;
    let (_handler, work) = (server.handler("handler").await, request("Work"));
    let mut callers = [server.caller().await, server.join(hello("other")).await];
    server.ledgers.hold();
    for caller in &mut callers {
        caller.send(work.clone()).await;
        caller.assert_quiet().await;
    }
    server.advance(30_000);
    for caller in &mut callers {
        assert_failure(caller.response().await, Outcome::Refused, "RequestTimeoutException");
    }
    server.ledgers.release();
}

#[tokio::test]
async fn failed_trim_is_reported_and_retried() {
    let (mut server, is_down) = (Server::start().await, Arc::new(AtomicBool::new(false)));
    server.caller().await.round_trip(request("Work"), &mut server.handler("handler").await).await;
    let (old_ledgers, outage) = (stored_ledgers(&server), Arc::clone(&is_down));
    server.storage.metadata = Arc::new(FaultyStore::new(server.storage.metadata.clone(), move |_| {
        if outage.load(Ordering::Relaxed) { Fate::Refused } else { Fate::Done }
    }));
    server.restart().await;
    // These start a second ledger in every partition.
    let (mut caller, mut handler) = (server.join(hello("other")).await, server.handler("handler").await);
    for correlation_id in (0..16).map(Uuid::from_u128) {
        caller.round_trip(Request { correlation_id, ..request("Work") }, &mut handler).await;
    }

    is_down.store(true, Ordering::Relaxed);
    server.advance(400_000);
    server.logged(&["bus_maintenance_failed error"]).await;
    is_down.store(false, Ordering::Relaxed);
    server.advance(400_000);
    assert!(eventually(|| stored_ledgers(&server).iter().all(|ledger| !old_ledgers.contains(ledger))).await);
}
