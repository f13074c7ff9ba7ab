//! Outgoing calls.

use std::time::Duration;

use plerion_bus_client::wire::names::exception;
use plerion_bus_client::*;
use plerion_test_log::Log;
use tokio::task::JoinHandle;

use crate::server::Server;

fn spawn(client: &Client, call: Call) -> JoinHandle<Result<Bytes, CallError>> {
    let client = client.clone();
    tokio::spawn(async move { client.call(call).await })
}

#[track_caller]
fn assert_error(result: Result<Bytes, CallError>, outcome: Outcome, class: &str) {
    let error = result.unwrap_err();
    assert_eq!((error.outcome, &*error.failure.exception_class_name), (outcome, class));
}

#[tokio::test]
async fn failure_is_reported_with_the_outcome_from_the_server() {
    let (_server, mut peer, client) = Server::with_client(|client| client).await;
    for outcome in [None, Some(Outcome::Refused), Some(Outcome::NoHandler), Some(Outcome::Indeterminate)] {
        let call = spawn(&client, Call::new("T", "x"));
        let request = peer.request().await;
        peer.fail(&request, outcome).await;
        assert_error(call.await.unwrap(), outcome.unwrap_or(Outcome::Failed), "C");
    }
}

#[tokio::test]
async fn retry_repeats_the_identical_request_until_a_handler_responds() {
    let (_server, mut peer, client) = Server::with_client(|client| client).await;
    let call = spawn(&client, Call::new("T", "x").retry());
    let request = peer.request().await;
    for outcome in [Outcome::Refused, Outcome::NoHandler, Outcome::Indeterminate] {
        peer.fail(&request, Some(outcome)).await;
        assert_eq!(peer.request().await, request);
    }
    peer.fail(&request, None).await;
    assert_error(call.await.unwrap(), Outcome::Failed, "C");
}

#[tokio::test]
async fn refusal_after_a_lost_attempt_is_never_reported_as_definite() {
    let (server, mut peer, client) = Server::with_client(|client| client).await;
    let call = spawn(&client, Call::new("T", "x"));
    let request = peer.request().await;
    drop(peer);
    let mut peer = server.accept().await;
    for _ in 0..2 {
        assert_eq!(peer.request().await, request);
        peer.fail(&request, Some(Outcome::NoHandler)).await;
    }
    peer.sync().await;
    client.close(Duration::ZERO).await;
    assert_error(call.await.unwrap(), Outcome::Indeterminate, exception::ILLEGAL_STATE);
}

#[tokio::test]
async fn refusal_of_an_abandoned_attempt_does_not_end_a_new_call_with_its_id() {
    let (_server, mut peer, client) = Server::with_client(|client| client).await;
    let call = Call::new("T", "x");
    let hasty = client.call(call.clone().timeout(Duration::ZERO)).await;
    assert_error(hasty, Outcome::Indeterminate, exception::REQUEST_TIMEOUT);
    let again = spawn(&client, call);
    let (first, second) = (peer.request().await, peer.request().await);
    peer.fail(&first, Some(Outcome::Refused)).await;
    peer.echo(second).await;
    assert_eq!(again.await.unwrap().unwrap(), "x");
}

#[tokio::test]
async fn full_client_does_not_report_an_abandoned_id_as_refused() {
    let (_server, mut peer, client) = Server::with_client(|client| client.options(|it| it.max_in_flight = 1)).await;
    let call = Call::new("T", "x");
    client.call(call.clone().timeout(Duration::ZERO)).await.unwrap_err();
    let _occupant = spawn(&client, Call::new("T", "y"));
    while peer.request().await.payload != "y" {}
    assert_error(client.call(call).await, Outcome::Indeterminate, exception::TOO_MANY_PENDING);
}

#[tokio::test]
async fn timeout_is_indeterminate_and_affects_only_its_call() {
    let log = Log::capture();
    let (_server, mut peer, client) = Server::with_client(|client| client).await;
    let patient = spawn(&client, Call::new("T", "x").timeout(Duration::MAX));
    let request = peer.request().await;
    let hasty = client.call(Call::new("T", "y").timeout(Duration::ZERO)).await;
    assert_error(hasty, Outcome::Indeterminate, exception::REQUEST_TIMEOUT);
    let late = peer.request().await;
    peer.echo(late).await;
    peer.echo(request).await;
    assert_eq!(patient.await.unwrap().unwrap(), "x");
    assert_eq!(log.count("bundle_correlation_expired count=1 pending=1 byType"), 1);
}

#[tokio::test]
async fn b08_t46_unsent_calls_are_refused() {
    let server = Server::bind().await;
    let builder = server.client().options(|options| options.request_timeout = Duration::from_millis(1));
    assert_error(builder.client().request("T", "before start").await, Outcome::Refused, exception::SEND_FAILED);
    let client = builder.start().unwrap();
    assert_error(client.request("T", "disconnected").await, Outcome::Refused, exception::SEND_FAILED);
    client.close(Duration::MAX).await;
    assert_error(client.request("T", "closed").await, Outcome::Refused, exception::SEND_FAILED);
}

#[tokio::test]
async fn t47_limits_refuse_one_call_and_calls_with_one_id_share_a_slot() {
    let limit = |options: &mut Options| (options.max_in_flight, options.limits.max_message) = (1, 1000);
    let (_server, mut peer, client) = Server::with_client(|client| client.options(limit)).await;
    assert_error(client.request("T", vec![0; 1000]).await, Outcome::Refused, exception::SEND_FAILED);

    let call = Call::new("T", "x");
    let twins = [spawn(&client, call.clone()), spawn(&client, call)];
    let request = peer.request().await;
    assert_error(client.request("T", "y").await, Outcome::Refused, exception::TOO_MANY_PENDING);
    let other_type = Call::new("U", "x").id(request.correlation_id);
    assert_error(client.call(other_type).await, Outcome::Refused, exception::ILLEGAL_STATE);
    peer.echo(request).await;
    for twin in twins {
        assert_eq!(twin.await.unwrap().unwrap(), "x");
    }
}
