//! Event queries over the bus and over REST.

use futures::future::join_all;
use plerion_bus_client::{Call, Failure, envelope};
use plerion_evento_wire::names::payload::{EVENT_FETCH, LAST_SEQUENCE};
use plerion_evento_wire::typed::*;
use tokio::join;

use crate::domain::*;
use crate::peer::Peer;
use crate::server::Server;

#[tokio::test]
async fn e22_e23_e24_every_consumer_sees_every_event_in_order() {
    let server = Server::start().await;
    let (_shop, caller) = (counter_service(&server).await, server.caller().await);
    let consume = async || {
        let (consumer, mut seen) = (server.caller().await, Vec::new());
        while seen.len() < 100 {
            let page = fetch(&consumer, "*", seen.last().copied().unwrap_or(0), 7).await;
            assert!(page.len() <= 7);
            seen.extend(page.iter().map(|event| event.event_sequence_number));
        }
        assert_eq!(seen, (1..=100).collect::<Vec<_>>());
    };
    join!(consume(), consume(), join_all((0..100).map(|n| send(&caller, add(&format!("a{}", n % 10))))));
    let last = send(&caller, Call::enveloped(LAST_SEQUENCE, &EventLastSequenceNumberRequest {})).await;
    assert_eq!(last, EventLastSequenceNumberResponse { number: 100 }.to_object());
}

#[tokio::test]
async fn e25_e27_events_are_filtered_by_context_and_may_lack_a_name() {
    let server = Server::start().await;
    let (mut shop, caller) = (Peer::join(&server, "shop-1").await, server.caller().await);
    let domain_event_message = Some(DomainEventMessage { context: "IT".into(), ..Default::default() }.to_object());
    let nameless = DomainCommandResponseMessage { domain_event_message, ..Default::default() }.to_object();
    join!(send(&caller, add("a")), shop.serve(|_| nameless));
    for context in ["UK", "IT"] {
        join!(send(&caller, notify(None)), shop.serve(|_| notified(context)));
    }
    let italian = fetch(&caller, "IT", 0, 10).await;
    let names: Vec<_> =
        italian.iter().map(|event| (event.event_sequence_number, event.event_name.as_deref())).collect();
    assert_eq!(names, [(1, None), (3, Some("Notified"))]);

    let listed = server.get("/events?context=U*&limit=5").await;
    assert_eq!(listed["lastSequenceNumber"], 3);
    assert_eq!(listed["events"][0]["sequenceNumber"], 2);
    assert_eq!(listed["events"][0]["message"]["serializedPayload"]["objectClass"], "class shop.Notified");
}

#[tokio::test]
async fn expired_and_invalid_queries_are_rejected() {
    let server = Server::start().await;
    let caller = server.caller().await;
    for (timestamp, limit, expected) in [(1, 1, "EventFetchRequest expired: age="), (0, -1, "must be positive")] {
        let body = Some(EventFetchRequest { limit, ..Default::default() }.to_object());
        let error = caller.request(EVENT_FETCH, EventoRequest { body, timestamp, ..Default::default() }.encode()).await;
        assert!(error.unwrap_err().to_string().contains(expected));
    }
    for path in
        ["/events?limit=10001", "/events?after=x", "/events?context=%00", "/events?from=1", "/requests?limit=-1"]
    {
        let (status, body) = server.http("GET", path).await;
        assert!(status == 400 && body["reason"].is_string(), "{path}: {status} {body}");
    }
}

#[tokio::test]
async fn e09_e10_failing_application_query_is_relayed_and_stores_nothing() {
    let server = Server::start().await;
    let failure = || Failure::new("shop.Denied", "denied");
    let deny = move |request| envelope::respond(request, move |_: QueryMessage| async move { Err(failure()) });
    let shop = server.service("shop").query("Find", deny).connect().await.unwrap();
    let response = shop.call(Call::enveloped("Find", &QueryMessage::default())).await.unwrap();
    assert_eq!(envelope::open(&response), Err(failure()));
    assert_counted(&shop, 0).await;
}
