//! Tokens and TLS.

use std::io::Write;
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use plerion_bus::{Authentication, TokenValidator};
use plerion_evento_wire::{Hello, Message, frame};
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::TlsConnector;

use crate::peer::{Peer, hello, request};
use crate::server::Server;

fn login(bundle: &str, instance: &str, token: &str) -> Hello {
    Hello { bundle_id: bundle.into(), auth_token: Some(token.into()), ..hello(instance) }
}

async fn rejection(server: &Server, hello: Hello) -> String {
    let mut peer = server.connect().await;
    peer.send(hello).await;
    // Nothing after a rejected Hello is handled.
    peer.send(login("shop", "handler", "secret")).await;
    let Some(Message::Reject(reject)) = peer.next().await else { panic!("no Reject") };
    assert_eq!(peer.next().await, None);
    format!("{}: {}", reject.code, reject.reason)
}

#[tokio::test]
async fn p01_t31_t34_rejected_hello_does_not_disturb_the_instance_that_it_names() {
    let server = Server::with(|config| config.authentication = Authentication::SharedSecret("secret".into())).await;
    let valid = login("shop", "handler", "secret");
    let mut handler = server.join(valid.clone()).await.handling("Work").await;
    for (hello, expected) in [
        (hello("handler"), "AUTH_FAILED: missing token"),
        (login("shop", "handler", "secre"), "AUTH_FAILED: token mismatch"),
        (Hello { protocol_version: 1, ..valid }, "PROTOCOL_VERSION: server speaks v2, client offered v1"),
        (login("other", "handler", "secret"), "DUPLICATE_INSTANCE"),
        (login("shop", "", "secret"), "UNKNOWN_BUNDLE"),
        (login("shop", &"€".repeat(400), "secret"), "UNKNOWN_BUNDLE"),
    ] {
        assert!(rejection(&server, hello).await.starts_with(expected), "{expected}");
    }
    server.join(login("web", "caller", "secret")).await.round_trip(request("Work"), &mut handler).await;
    server.until(|m| m.rejected_handshakes == 6).await;
    server.logged(&["bus_auth_enabled mode", "auth_rejected bundle instance reason"]).await;
    server.logged(&["handshake_rejected bundle instance code reason"]).await;
}

#[tokio::test]
async fn bundle_token_is_valid_for_its_bundle_only() {
    let (tokens, fallback) = ([("shop".into(), "own".into())].into(), Some("shared".into()));
    let authentication = Authentication::PerBundle { tokens, fallback };
    let server = Server::with(|config| (config.authentication, config.allow_takeover) = (authentication, true)).await;
    for (bundle, token) in [("shop", "shared"), ("web", "own")] {
        assert_eq!(rejection(&server, login(bundle, "a", token)).await, "AUTH_FAILED: token mismatch");
    }
    let mut first = server.join(login("shop", "a", "own")).await;
    let _second = server.join(login("web", "a", "shared")).await;
    assert_eq!(first.next().await, None);
    assert_eq!(&*server.facade().view().await[0].node.bundle_id, "web");
}

#[tokio::test]
async fn mutual_tls_admits_only_peers_with_a_trusted_certificate() {
    let identity = rcgen::generate_simple_self_signed(["localhost".into()]).unwrap();
    let chain = || vec![identity.cert.der().clone()];
    let key = || PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(chain());
    let (roots, provider) = (Arc::new(roots), Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build().unwrap();
    let tls = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions().unwrap();
    let tls = Arc::new(tls.with_client_cert_verifier(verifier).with_single_cert(chain(), key()).unwrap());
    let server = Server::with(|config| config.tls = Some(Arc::new(move || tls.clone()))).await;

    let client = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let client = client.with_root_certificates(roots);
    let trusted = client.clone().with_client_auth_cert(chain(), key()).unwrap();
    for (config, is_welcome) in [(trusted, true), (client.with_no_client_auth(), false)] {
        let connecting =
            TlsConnector::from(Arc::new(config)).connect("localhost".try_into().unwrap(), server.socket().await);
        let mut peer = Peer::new(connecting.await.unwrap());
        peer.send(hello("a")).await;
        assert_eq!(matches!(peer.next().await, Some(Message::Welcome(_))), is_welcome);
    }
    let mut plain = server.connect().await;
    plain.send(hello("a")).await;
    assert_eq!(plain.next().await, None);
    server.until(|m| m.rejected_handshakes == 2).await;
}

/// Closes the peer's socket between the server's read of its Hello and the write of its Welcome.
#[derive(Default)]
struct ClosingValidator(Mutex<Option<TcpStream>>);

impl TokenValidator for ClosingValidator {
    fn validate(&self, _: &str, _: &str, _: Option<&str>) -> Result<(), String> {
        drop(self.0.lock().take());
        Ok(())
    }
}

#[tokio::test]
async fn peer_that_resets_during_authentication_leaves_nothing_behind() {
    let validator = Arc::new(ClosingValidator::default());
    let server = Server::with(|config| config.authentication = Authentication::Custom(validator.clone())).await;
    let socket = server.socket().await.into_std().unwrap();
    socket2::SockRef::from(&socket).set_linger(Some(Duration::ZERO)).unwrap();
    validator.0.lock().insert(socket).write_all(&frame(&hello("a").encode())).unwrap();
    server.logged(&["handshake_send_failed channel error"]).await;
    server.assert_no_leak().await;
}
