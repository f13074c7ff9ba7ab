//! The test domain: counter aggregates whose n-th event carries n, and a service that sends notifications.

use std::collections::HashMap;

use plerion_bus_client::{Call, Client, envelope};
use plerion_evento_wire::Request;
use plerion_evento_wire::names::payload::EVENT_FETCH;
use plerion_evento_wire::typed::*;

use crate::server::{Server, TIMEOUT};

pub(crate) const ADD: &str = "Add";
pub(crate) const NOTIFY: &str = "Notify";
const SNAPSHOT_INTERVAL: usize = 4;

pub(crate) fn add_message(aggregate_id: &str) -> DomainCommandMessage {
    let (serialized_payload, id) = (SerializedPayload::new("shop.Add", "{}"), Some(aggregate_id.into()));
    DomainCommandMessage { serialized_payload, lock_id: id.clone(), aggregate_id: id, ..Default::default() }
}

pub(crate) fn add(aggregate_id: &str) -> Call {
    Call::enveloped(ADD, &add_message(aggregate_id)).timeout(TIMEOUT)
}

pub(crate) fn notify(lock_id: Option<&str>) -> Call {
    let message = ServiceCommandMessage { lock_id: lock_id.map(Into::into), ..Default::default() };
    Call::enveloped(NOTIFY, &message).timeout(TIMEOUT)
}

pub(crate) fn added(number: usize) -> Object {
    let serialized_payload = SerializedPayload::new("shop.Added", number.to_string());
    DomainEventMessage { serialized_payload, ..Default::default() }.to_object()
}

pub(crate) fn notified(context: &str) -> Object {
    let serialized_payload = SerializedPayload::new("shop.Notified", "{}");
    ServiceEventMessage { serialized_payload, context: context.into(), ..Default::default() }.to_object()
}

pub(crate) fn body(request: &Request) -> Object {
    EventoRequest::decode(&request.payload).unwrap().body.unwrap()
}

/// The counter's handler. It fails the test if the command is not decorated or its history has a gap.
pub(crate) fn count(request: &Request) -> Object {
    let command: DecoratedDomainCommandMessage = body(request).parse().unwrap();
    let base: usize = command.serialized_aggregate_state.serialized_object.parse().unwrap_or(0);
    let number = base + command.event_stream.0.len() + 1;
    assert_eq!(command.event_stream.0, (base + 1..number).map(added).collect::<Vec<_>>());
    let state = SerializedAggregateState { serialized_object: number.to_string().into(), object_class: None };
    DomainCommandResponseMessage {
        domain_event_message: Some(added(number)),
        serialized_aggregate_state: number.is_multiple_of(SNAPSHOT_INTERVAL).then_some(state),
        aggregate_deleted: false,
    }
    .to_object()
}

pub(crate) async fn counter_service(server: &Server) -> Client {
    let handle = |request| async move { Ok(EventoResponse::new("".into(), Some(count(&request)), 0).encode()) };
    server.service("shop").aggregate_command(ADD, handle).connect().await.unwrap()
}

/// Returns the body of a successful response.
pub(crate) async fn send(caller: &Client, call: Call) -> Object {
    envelope::open(&caller.call(call).await.unwrap()).unwrap().unwrap()
}

pub(crate) async fn fetch(caller: &Client, context: &str, after: i64, limit: i64) -> Vec<PublishedEvent> {
    let query = EventFetchRequest { context: context.into(), last_sequence_number: after, limit, ..Default::default() };
    send(caller, Call::enveloped(EVENT_FETCH, &query).retry()).await.parse::<EventFetchResponse>().unwrap().events.0
}

/// Asserts that exactly `total` events are stored, and that each counter counts 1, 2, 3 and so on.
pub(crate) async fn assert_counted(caller: &Client, total: usize) {
    let (mut counters, mut after) = (HashMap::new(), 0);
    loop {
        let page = fetch(caller, "*", after, 1000).await;
        let Some(last) = page.last() else { break };
        after = last.event_sequence_number;
        for event in page {
            let id = event.aggregate_id.unwrap().to_string();
            assert_eq!(event.event_message, Some(added(*counters.entry(id).and_modify(|n| *n += 1).or_insert(1))));
        }
    }
    assert_eq!(counters.values().sum::<usize>(), total);
}
