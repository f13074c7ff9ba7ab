//! Commands on counter aggregates, whose n-th event carries the number n.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use plerion_evento_wire::typed::Object;
use plerion_eventstore::{
    Begin, Command, Commit, Config, ContextFilter, Error, Event, EventStore, Load, StoredEvent, Transaction,
};
use serde_json::json;
use uuid::Uuid;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);
/// For waits that must time out.
pub(crate) const BRIEFLY: Duration = Duration::from_millis(50);

pub(crate) fn block_on<T>(test: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let test = Box::pin(test);
    let tasks = tokio::task::LocalSet::new();
    tasks.block_on(&runtime, async { tokio::time::timeout(TIMEOUT, test).await.expect("the test hangs") })
}

/// Runs `test` on a store and drops the store without closing it.
pub(crate) fn with_store<T>(config: Config, test: impl AsyncFnOnce(&EventStore) -> T) -> T {
    block_on(async { test(&EventStore::open(config).await.unwrap()).await })
}

pub(crate) fn command(aggregate_id: &str) -> Command {
    let id = Some(aggregate_id.to_owned());
    Command { request_id: Uuid::new_v4(), name: "Add".into(), lock: id.clone(), aggregate_id: id, load: Load::Latest }
}

pub(crate) fn message(number: usize) -> Bytes {
    Object::from_json(&json!(["test.Counted", { "number": number, "text": "é'\"\\\0" }])).unwrap().bytes().clone()
}

pub(crate) fn commit(number: usize) -> Commit {
    let event = Event { name: "Counted".into(), context: "default".into(), message: message(number) };
    let response = [b"<", &event.message[..], b">"].concat().into();
    Commit { event, snapshot: None, deletes_aggregate: false, response }
}

pub(crate) async fn begin(store: &EventStore, command: Command) -> Transaction<'_> {
    match store.begin(command, TIMEOUT).await.unwrap() {
        Begin::Started(transaction) => transaction,
        Begin::Completed(_) => panic!("the command has run before"),
    }
}

/// Runs a command once and returns its response.
pub(crate) async fn count(store: &EventStore, command: &Command) -> Result<Bytes, Error> {
    match store.begin(command.clone(), TIMEOUT).await? {
        Begin::Completed(response) => Ok(response),
        Begin::Started(transaction) => {
            let commit = commit(transaction.history().events.len());
            transaction.commit(commit.clone()).await.map(|_| commit.response)
        }
    }
}

pub(crate) async fn count_with_retries(store: &EventStore, command: &Command) -> Bytes {
    loop {
        match count(store, command).await {
            Ok(response) => return response,
            Err(error) => assert!(error.is_retryable(), "{error}"),
        }
        tokio::time::sleep(BRIEFLY).await;
    }
}

pub(crate) async fn fetch(store: &EventStore, pattern: &str, after: i64, limit: usize) -> Vec<StoredEvent> {
    store.fetch(&ContextFilter::new(pattern).unwrap(), after, limit).await.unwrap()
}

/// Follows the store as a consumer does until it has seen `total` events.
pub(crate) async fn follow(store: &EventStore, total: usize) -> Vec<StoredEvent> {
    let mut seen: Vec<StoredEvent> = Vec::new();
    while seen.len() < total {
        seen.extend(fetch(store, "*", seen.last().map_or(0, |event| event.sequence), 50).await);
        tokio::task::yield_now().await;
    }
    seen
}

/// The holder of a lock may be waiting for a command on the aggregate that a waiter for that lock names.
pub(crate) async fn assert_waiter_leaves_its_aggregate_free(holder: &EventStore, other: &EventStore) {
    let locked = |load| Command { lock: Some("shared".into()), load, ..command("a") };
    let (held, waiter) = (begin(holder, locked(Load::Nothing)).await, locked(Load::Latest));
    let (waited, ()) = tokio::join!(biased; count(other, &waiter), async {
        count(other, &command("a")).await.unwrap();
        drop(held);
    });
    assert_eq!(waited, Ok(commit(1).response));
}

/// Asserts that exactly `total` events are stored, and that no aggregate has lost or repeated a number.
pub(crate) async fn assert_counted(store: &EventStore, total: usize) -> Vec<StoredEvent> {
    let events = fetch(store, "*", 0, usize::MAX).await;
    assert_eq!(events.len(), total);
    assert_consecutive(&events);
    events
}

pub(crate) fn assert_consecutive(events: &[StoredEvent]) {
    assert!(events.is_sorted_by(|a, b| a.sequence < b.sequence));
    let mut counts = HashMap::new();
    for stored in events {
        let count = counts.entry(&stored.aggregate_id).or_insert(0);
        assert_eq!(stored.event.message, message(*count), "event {}", stored.sequence);
        *count += 1;
    }
}
