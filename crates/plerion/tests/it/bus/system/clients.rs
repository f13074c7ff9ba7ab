//! The Rust client against the real server.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use plerion_bus_client::wire::names::exception;
use plerion_bus_client::*;
use rand::rngs::SmallRng;
use rand::{RngCore, SeedableRng};

use super::support::{Link, Server, TIMEOUT, service, within};

fn failure() -> Failure {
    Failure { stack_trace: Some("at Handler.run".into()), ..Failure::new("java.lang.ArithmeticException", "bad") }
}

/// Connects a handler and a caller.
async fn pair(address: std::net::SocketAddr, configure: impl Fn(Builder) -> Builder) -> (Client, Client) {
    let handler = configure(service(address, "handler"))
        .handler("Echo", async |request| Ok(request.payload))
        .query("EchoQuery", async |request| Ok(request.payload))
        .handler("Draw", async |_| Ok(Uuid::new_v4().to_string().into()))
        .handler("Fail", async |_| Err(failure()))
        .handler("Hang", |_| std::future::pending());
    tokio::try_join!(handler.connect(), configure(service(address, "caller")).connect()).unwrap()
}

fn noise(length: usize) -> Bytes {
    // A prime period, so that misplaced chunks cannot compare equal.
    let mut block = vec![0; 10_007];
    SmallRng::seed_from_u64(1).fill_bytes(&mut block);
    Bytes::from(block.repeat(length.div_ceil(block.len()))).slice(..length)
}

#[tokio::test]
async fn b01_n05_n06_n08_t43_t45_e16_e17_concurrent_calls_get_their_own_responses() {
    let server = Server::start(&[]).await;
    let (_handler, caller) = pair(server.address(), |client| client).await;
    server.await_metric("evento_server_connections_available", 2).await;
    let responses = join_all((0..64u8).map(|number| caller.request("Echo", vec![number]))).await;
    assert_eq!(responses, (0..64).map(|number| Ok(Bytes::from(vec![number]))).collect::<Vec<_>>());
    server.await_metric("evento_server_forwarded_total", 128).await;
}

#[tokio::test]
async fn b02_n07_t44_e13_failures_have_distinct_outcomes() {
    let server = Server::start(&["durability=off"]).await;
    let (_handler, caller) = pair(server.address(), |client| client).await;
    assert_eq!(caller.request("Unknown", "").await.unwrap_err().outcome, Outcome::NoHandler);
    let late = caller.call(Call::new("Hang", "").timeout(Duration::from_millis(100))).await.unwrap_err();
    assert_eq!(late.failure.exception_class_name, exception::REQUEST_TIMEOUT);
    let failed = caller.request("Fail", "").await.unwrap_err();
    assert_eq!((failed.outcome, *failed.failure), (Outcome::Failed, failure()));
    assert_eq!(caller.call(Call::new("Echo", "").id(failed.id)).await.unwrap_err().outcome, Outcome::Refused);
}

#[tokio::test]
async fn b03_b04_shared_secret_is_required() {
    let server = Server::start(&["auth-token=s3cret"]).await;
    let (_handler, caller) = pair(server.address(), |client| client.token("s3cret")).await;
    let intruder = || service(server.address(), "handler");
    for (client, reason) in [(intruder().token("wrong"), "token mismatch"), (intruder(), "missing token")] {
        let error = client.connect().await.unwrap_err().to_string();
        assert_eq!(error, format!("server rejected handshake: code=AUTH_FAILED reason={reason}"));
    }
    assert_eq!(caller.request("Echo", "x").await.unwrap(), "x");
}

#[tokio::test]
async fn b05_e18_e21_n11_services_and_responses_outlive_the_server() {
    let mut server = Server::start(&[]).await;
    let (handler, caller) = pair(Link::to(&server).await.address, |client| client).await;
    let call = Call::new("Draw", "");
    let first = caller.call(call.clone()).await.unwrap();
    assert_eq!(caller.call(call.clone()).await.unwrap(), first);

    server.restart().await;
    assert_eq!(caller.call(Call::new("EchoQuery", "x").retry()).await.unwrap(), "x");
    drop(handler);
    server.await_metric("evento_server_connections", 1).await;
    assert_eq!(caller.call(call).await.unwrap(), first);
    server.process.signal("TERM");
    within("the client to close", caller.close(2 * TIMEOUT)).await;
}

#[tokio::test]
async fn b06_disabled_handler_serves_again_after_enable_and_reconnect() {
    let server = Server::start(&[]).await;
    let link = Link::to(&server).await;
    let (handler, caller) = pair(link.address, |client| client).await;
    handler.disable().await.unwrap();
    assert_eq!(caller.request("Echo", "x").await.unwrap_err().outcome, Outcome::NoHandler);
    link.cut();
    assert!(handler.enable().await.is_err());
    assert_eq!(caller.call(Call::new("Echo", "x").retry()).await.unwrap(), "x");
}

/// Starts a server that trusts its own certificate. Returns client configurations without and with that certificate.
async fn start_tls(settings: &[&str]) -> (Server, [Arc<rustls::ClientConfig>; 2]) {
    let identity = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let server = Server::start_with(settings, |command, directory| {
        std::fs::write(directory.join("certificate.pem"), identity.cert.pem()).unwrap();
        std::fs::write(directory.join("key.pem"), identity.signing_key.serialize_pem()).unwrap();
        command.current_dir(directory).args([
            "--set=tlsCertificateFilePath=certificate.pem",
            "--set=tlsKeyFilePath=key.pem",
            "--set=tlsTrustCertsFilePath=certificate.pem",
        ]);
    })
    .await;
    let mut roots = rustls::RootCertStore::empty();
    roots.add(identity.cert.der().clone()).unwrap();
    let config = rustls::ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into());
    let config = config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let key = rustls::pki_types::PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
    let certified = config.clone().with_client_auth_cert(vec![identity.cert.der().clone()], key).unwrap();
    (server, [config.with_no_client_auth(), certified].map(Arc::new))
}

#[tokio::test]
async fn mutual_tls_and_bundle_credentials_are_both_required() {
    let (server, [anonymous, certified]) = start_tls(&["tls=mutual", "bundle-credentials=shop=a,web=b"]).await;
    let shop = |tls, token| service(server.address(), "shop").tls(tls, "localhost".try_into().unwrap()).token(token);
    assert!(shop(anonymous, "a").connect().await.is_err());
    assert!(matches!(shop(certified.clone(), "b").connect().await, Err(Error::Rejected { .. })));
    shop(certified, "a").connect().await.unwrap();
}

#[tokio::test]
async fn b07_tls_round_trip_verifies_the_server() {
    let (server, [config, _]) = start_tls(&["tls=on"]).await;
    let (_handler, caller) =
        pair(server.address(), |client| client.tls(config.clone(), "localhost".try_into().unwrap())).await;
    assert!(caller.request("Echo", noise(1 << 20)).await.unwrap() == noise(1 << 20));
    let wrong_name = service(server.address(), "other").tls(config, "other.test".try_into().unwrap());
    assert!(matches!(wrong_name.connect().await, Err(Error::Io(_))));
    assert!(service(server.address(), "plaintext").connect().await.is_err());
}

#[tokio::test]
async fn n13_chunked_response_is_relayed_and_replayed_after_a_crash() {
    let mut server = Server::start(&["max-frame-length=65536"]).await;
    let small_frames = |client: Builder| client.options(|options| options.limits.max_frame = 65_536);
    let (handler, caller) = pair(server.address(), small_frames).await;
    let (id, payload) = (Uuid::new_v4(), noise(5 << 20));
    assert!(caller.call(Call::new("Echo", payload.clone()).id(id)).await.unwrap() == payload);
    drop((handler, caller));

    server.restart().await;
    let caller = small_frames(service(server.address(), "other")).connect().await.unwrap();
    assert!(caller.call(Call::new("Echo", "").id(id)).await.unwrap() == payload);
}

#[tokio::test]
async fn query_of_20_megabytes_is_chunked_both_ways() {
    let server = Server::start(&[]).await;
    let (_handler, caller) = pair(server.address(), |client| client).await;
    let payload = noise(20_000_000);
    assert!(caller.request("EchoQuery", payload.clone()).await.unwrap() == payload);
}
