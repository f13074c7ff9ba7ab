//! Command outcomes across lost connections and server crashes, with the bus's own logs on.

use plerion_bus_client::{Call, Client, Outcome, envelope};
use plerion_evento_wire::typed::{ExceptionWrapper, Object, Typed};
use plerion_evento_wire::{Failure, Request};
use tokio::join;
use uuid::Uuid;

use crate::domain::*;
use crate::peer::Peer;
use crate::server::{Disk, Server};

fn sold_out(_: &Request) -> Object {
    ExceptionWrapper::new("shop.SoldOut", "sold out").to_object()
}

/// Disconnects the handler once it has received the command.
async fn lose_handler(caller: &Client, mut shop: Peer, command: &Call) -> Request {
    let (result, request) = join!(caller.call(command.clone()), async move { shop.request().await });
    assert_eq!(result.unwrap_err().outcome, Outcome::Indeterminate);
    request
}

/// Crashes a server once the handler has received the command, and starts it again.
async fn crash_after_handover(disk: &Disk, command: &Call) -> (Server, Request) {
    let server = Server::durable(disk, 1).await;
    let (mut shop, caller) = (Peer::join(&server, "shop-1").await, server.caller().await);
    let request = tokio::select! {
        early = caller.call(command.clone()) => panic!("completed without the handler: {early:?}"),
        request = shop.request() => request,
    };
    drop(server);
    disk.ledgers.crash(0);
    (Server::durable(disk, 2).await, request)
}

#[tokio::test]
async fn service_command_is_sent_again_to_the_same_process_only() {
    let (server, boot_id) = (Server::start().await, Uuid::new_v4());
    let (caller, command) = (server.caller().await, notify(Some("a")));
    let first = lose_handler(&caller, Peer::join_as_process(&server, "shop-1", boot_id).await, &command).await;

    let _other = Peer::join(&server, "shop-2").await;
    let _restarted = Peer::join_as_process(&server, "shop-1", Uuid::new_v4()).await;
    assert_eq!(caller.call(command.clone()).await.unwrap_err().outcome, Outcome::Indeterminate);

    let mut same = Peer::join_as_process(&server, "shop-1", boot_id).await;
    let (event, second) = join!(send(&caller, command), same.serve(|_| notified("mail")));
    assert_eq!((event, second.correlation_id), (notified("mail"), first.correlation_id));
    assert_eq!(fetch(&caller, "*", 0, 10).await.len(), 1);
}

#[tokio::test]
async fn service_command_is_not_sent_again_if_its_response_arrives_during_the_lock_wait() {
    let (server, boot_id) = (Server::start().await, Uuid::new_v4());
    let (caller, command) = (server.caller().await, notify(Some("a")));
    let first = lose_handler(&caller, Peer::join_as_process(&server, "shop-1", boot_id).await, &command).await;

    let mut shop = Peer::join_as_process(&server, "shop-1", boot_id).await;
    join!(send(&caller, add("a")), async {
        let holder = shop.request().await;
        let (event, ()) = join!(send(&caller, command), async {
            server.wait_for("/requests", "/1/payloadType", NOTIFY).await;
            shop.respond(&first, notified("mail")).await;
            shop.respond(&holder, count(&holder)).await;
        });
        assert_eq!(event, notified("mail"));
    });
    assert_eq!(join!(send(&caller, add("a")), shop.serve(count)).1.payload_type, ADD);
    assert_eq!(fetch(&caller, "mail", 0, 10).await.len(), 1);
}

#[tokio::test]
async fn service_command_whose_handler_leaves_during_the_lock_wait_goes_to_another() {
    let server = Server::start().await;
    let (mut first, caller) = (Peer::join(&server, "shop-1").await, server.caller().await);
    let (holder, event) = join!(caller.call(notify(Some("a"))), async {
        first.request().await;
        let (event, _second) = join!(send(&caller, notify(Some("a"))), async {
            server.wait_for("/requests", "/1/payloadType", NOTIFY).await;
            let mut second = Peer::join(&server, "shop-2").await;
            drop(first);
            second.serve(|_| notified("mail")).await;
            second
        });
        event
    });
    assert_eq!((holder.unwrap_err().outcome, event), (Outcome::Indeterminate, notified("mail")));
}

#[tokio::test]
async fn late_service_response_after_a_crash_stores_its_event_without_a_retry() {
    let (disk, command) = (Disk::new(), notify(Some("a")));
    let (server, request) = crash_after_handover(&disk, &command).await;
    let (mut other, mut shop) = (Peer::join(&server, "shop-2").await, Peer::join(&server, "shop-1").await);
    other.respond(&request, notified("foreign")).await;
    for _ in 0..2 {
        shop.respond(&request, notified("late")).await;
    }
    server.wait_for("/events", "/events/0/context", "late").await;
    let caller = server.caller().await;
    assert_eq!(send(&caller, command.retry()).await, notified("late"));
    assert_eq!(fetch(&caller, "*", 0, 10).await.len(), 1);
}

#[tokio::test]
async fn aggregate_command_that_was_handed_over_is_never_reported_as_not_run() {
    let (disk, command) = (Disk::new(), add("a"));
    let (server, _) = crash_after_handover(&disk, &command).await;
    let caller = server.caller().await;
    assert_eq!(caller.call(command.clone()).await.unwrap_err().outcome, Outcome::Indeterminate);
    let _shop = counter_service(&server).await;
    assert_eq!(send(&caller, command).await, added(1));
}

#[tokio::test]
async fn aggregate_handler_failures_are_replayed_after_a_crash() {
    let (disk, rejected, malformed) = (Disk::new(), add("a"), add("a"));
    let server = Server::durable(&disk, 1).await;
    let (mut shop, caller) = (Peer::join(&server, "shop-1").await, server.caller().await);
    let (rejection, _) = join!(caller.call(rejected.clone()), shop.serve(sold_out));
    let (failure, _) = join!(caller.call(malformed.clone()), shop.serve(|_| added(1)));
    drop((server, caller));
    disk.ledgers.crash(0);

    let server = Server::durable(&disk, 2).await;
    let (_shop, caller) = (counter_service(&server).await, server.caller().await);
    assert_eq!(caller.call(rejected).await.unwrap(), rejection.unwrap());
    assert_eq!(caller.call(malformed).await.unwrap_err().to_string(), failure.unwrap_err().to_string());
    assert_counted(&caller, 0).await;
}

#[tokio::test]
async fn rejection_of_a_retry_stops_every_other_attempt_from_storing_an_event() {
    let (disk, command) = (Disk::new(), add("a"));
    let server = Server::on(disk.backend(1)).await;
    let caller = server.caller().await;
    lose_handler(&caller, Peer::join(&server, "shop-1").await, &command).await;
    let mut shop = Peer::join(&server, "shop-1").await;
    join!(caller.call(command.clone()), shop.serve(sold_out)).0.unwrap();
    drop((server, caller));

    // Like an attempt that stalled on another broker, this one knows nothing of the bus's outcome.
    let server = Server::on(disk.backend(2)).await;
    let (_shop, caller) = (counter_service(&server).await, server.caller().await);
    assert_eq!(envelope::open(&caller.call(command).await.unwrap()), Err(Failure::new("shop.SoldOut", "sold out")));
    assert_counted(&caller, 0).await;
}
