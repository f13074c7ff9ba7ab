//! Consumer operations. The consumer's side of them lives in Java bundles, so a peer stands in for it.

use plerion_evento_wire::names::payload::SERVER_ADMIN_REQUEST;
use plerion_evento_wire::typed::*;
use serde_json::json;
use tokio::join;

use crate::domain::body;
use crate::peer::Peer;
use crate::server::Server;

pub(crate) fn saga(component: &str, consumer_id: &str) -> Object {
    let saga_consumers = Map([(component.into(), Set(vec![consumer_id.into()]))].into());
    BundleConsumerRegistrationMessage { saga_consumers, ..Default::default() }.to_object()
}

async fn start() -> (Server, Peer) {
    let server = Server::start().await;
    // Not enabled, like a projector that is still catching up.
    let mut shop = Peer::join_with(&server, "shop-1", 1, &[]).await;
    shop.report(saga("Checkout", "c_*")).await;
    server.wait_for("/consumers", "/0/consumerId", "c_*").await;
    (server, shop)
}

#[tokio::test]
async fn f03_f05_to_f08_operations_reach_the_consumer_with_their_arguments() {
    let (server, mut shop) = start().await;
    let response = json!(["a.Response", { "success": true, "deadEvents": ["java.util.ArrayList", ["a.b", "c"]] }]);
    for (method, path, class, mut fields) in [
        ("GET", "", "ConsumerFetchStatusRequestMessage", json!({})),
        ("POST", "/dead-events/process", "ConsumerProcessDeadQueueRequestMessage", json!({})),
        ("DELETE", "/dead-events/7", "ConsumerDeleteDeadEventRequestMessage", json!({ "eventSequenceNumber": 7 })),
        (
            "PUT",
            "/dead-events/7?retry=true",
            "ConsumerSetEventRetryRequestMessage",
            json!({ "eventSequenceNumber": 7, "retry": true }),
        ),
    ] {
        let path = format!("/consumers/c_%2A{path}");
        let (result, request) =
            join!(server.http(method, &path), shop.serve(|_| Object::from_json(&response).unwrap()));
        assert_eq!(result, (200, json!({ "success": true, "deadEvents": ["a.b", "c"] })));
        assert_eq!((&*request.payload_type, body(&request).simple_class()), (SERVER_ADMIN_REQUEST, class));
        (fields["consumerId"], fields["componentType"]) = (json!("c_*"), json!("Saga"));
        assert_eq!(body(&request).to_json().unwrap()[1], fields);
    }
}

#[tokio::test]
async fn f04_f09_failed_operations_report_their_cause() {
    let (server, mut shop) = start().await;
    assert_eq!(server.http("GET", "/consumers/x").await, (404, json!({ "reason": "consumer not found: x" })));
    for path in ["/consumers/c_*/dead-events/x?retry=true", "/consumers/c_*/dead-events/1"] {
        assert_eq!(server.http("PUT", path).await.0, 400);
    }
    let reject = |_: &_| ExceptionWrapper::new("a.Error", "consumer not found").to_object();
    let ((status, error), _) = join!(server.http("GET", "/consumers/c_*"), shop.serve(reject));
    assert!(status == 502 && error.to_string().contains("consumer not found"), "{error}");
    let ((status, error), _) = join!(server.http("GET", "/consumers/c_*"), async move { shop.request().await });
    assert!(status == 504 && error.to_string().contains("shop-1"), "{error}");
}
