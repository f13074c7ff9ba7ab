//! Handshakes, heartbeats and reconnects.

use std::time::Duration;

use plerion_bus_client::wire::names::payload::{DISABLE, DISCOVERY, ENABLE, REGISTRATION};
use plerion_bus_client::*;
use plerion_test_log::Log;

use crate::server::Server;

#[tokio::test]
async fn n09_reconnect_keeps_identity_and_availability() {
    let log = Log::capture();
    let (server, first, client) = Server::with_client(|client| client).await;
    client.wait_for(State::Ready).await.unwrap();
    drop(first.connection);
    client.wait_for(State::Connecting).await.unwrap();

    let mut second = server.accept().await;
    assert_eq!(second.hello.instance_id, first.hello.instance_id);
    assert_eq!(second.hello.boot_id.unwrap(), first.hello.boot_id.unwrap());
    assert_eq!(second.confirm().await, [REGISTRATION, DISCOVERY, ENABLE]);
    assert_eq!(tokio::join!(client.disable(), second.confirm()).1, [DISABLE]);
    drop(second);
    assert_eq!(server.accept().await.confirm().await, [REGISTRATION, DISCOVERY]);
    assert_eq!(log.count("handshake_complete server"), 3);
    log.wait_for("supervisor_session_failed attempt=1 cause").await;
    log.wait_for("bundle_state_transition from=Ready to=Connecting").await;
}

#[tokio::test]
async fn e19_e20_service_can_defer_enabling() {
    let server = Server::bind().await;
    let client = server.client().options(|options| options.auto_enable = false).start().unwrap();
    let mut peer = server.accept().await;
    assert_eq!(peer.confirm().await, [REGISTRATION, DISCOVERY]);
    assert_eq!(tokio::join!(client.enable(), peer.confirm()).1, [ENABLE]);
}

#[tokio::test]
async fn n10_idle_client_sends_heartbeats() {
    let heartbeat = |options: &mut Options| options.write_idle = Duration::from_millis(5);
    let (_server, mut peer, client) = Server::with_client(|client| client.options(heartbeat)).await;
    for _ in 0..3 {
        assert!(peer.confirm().await.is_empty());
    }
    client.wait_for(State::Ready).await.unwrap();
}

#[tokio::test]
async fn silent_server_times_out_during_and_after_the_handshake() {
    let short = Duration::from_millis(10);
    let server = Server::bind().await;
    let idle = server.client().options(|options| (options.write_idle, options.read_idle) = (short, 2 * short));
    let (connected, _peer) = tokio::join!(idle.connect(), async {
        let mut peer = server.accept().await;
        peer.connection.flush().await.unwrap();
        peer
    });
    assert!(matches!(connected, Err(Error::Timeout("a heartbeat"))));
    let connected = server.client().options(|options| options.connect_timeout = short).connect().await;
    assert!(matches!(connected, Err(Error::Timeout("the handshake"))));
}

#[tokio::test]
async fn client_closes_when_it_may_not_reconnect_after_a_corrupt_message() {
    let log = Log::capture();
    let once = |options: &mut Options| options.backoff = options.backoff.max_attempts(0);
    let (_server, mut peer, client) = Server::with_client(|client| client.options(once)).await;
    peer.connection.send(&"not a message".into());
    assert!(peer.connection.receive().await.is_err());
    client.wait_for(State::Closed).await.unwrap();
    assert_eq!(log.count("supervisor_gave_up attempt=1 cause"), 1);
}

#[tokio::test]
async fn dropping_the_client_disconnects() {
    let (_server, mut peer, client) = Server::with_client(|client| client).await;
    drop(client);
    assert!(peer.connection.receive().await.is_err());
}
