//! Behaviour that all backends share.

use std::cell::Cell;

use futures::future::{join_all, try_join_all};
use plerion_evento_wire::typed::{ServiceEventMessage, Typed};
use plerion_eventstore::{Command, Commit, ContextFilter, Error, EventStore, History, Load};

use crate::support::*;

macro_rules! on_all_backends {
    ($($test:ident,)*) => {
        mod embedded {$(
            #[test]
            fn $test() {
                super::with_store(crate::disk::Disk::new().boot(), super::$test);
            }
        )*}
        mod clustered {$(
            #[test]
            fn $test() {
                crate::cluster::with_remote_store(super::$test);
            }
        )*}
        mod postgres {$(
            #[test]
            #[ignore = "needs PostgreSQL: tests/engines/run"]
            fn $test() {
                super::with_store(crate::postgres::Schema::new().config(), super::$test);
            }
        )*}
    };
}

on_all_backends! {
    history_starts_at_the_last_snapshot,
    retry_returns_the_stored_response,
    stored_rejection_excludes_an_event_of_its_request,
    service_event_is_not_part_of_a_history,
    service_event_does_not_conflict_with_a_running_command,
    follower_skips_no_concurrent_commit,
    e27_fetch_filters_by_context,
    k01_lock_is_mutually_exclusive,
    k05_k06_k07_held_key_with_sql_text_blocks_only_itself,
    abandoned_commit_keeps_its_locks,
    invalid_input_is_rejected,
}

async fn history_starts_at_the_last_snapshot(store: &EventStore) {
    assert_eq!(store.last_sequence().await, Ok(0));
    assert_eq!(*begin(store, command("a")).await.history(), History::default());
    for number in 0..40 {
        let snapshot = (number % 12 == 0).then(|| message(1000 + number));
        let commit = Commit { snapshot, deletes_aggregate: number == 39, ..commit(number) };
        assert_eq!(begin(store, command("a")).await.commit(commit).await, Ok(number as i64 + 1));
    }
    let latest = History { version: 40, snapshot: Some(message(1036)), events: (37..40).map(message).collect() };
    let all = History { version: 40, snapshot: None, events: (0..40).map(message).collect() };
    for (load, expected) in
        [(Load::Latest, &latest), (Load::AllEvents, &all), (Load::Latest, &latest), (Load::Uncached, &latest)]
    {
        assert_eq!(begin(store, Command { load, ..command("a") }).await.history(), expected);
    }
    assert_counted(store, 40).await;
    assert_eq!(store.last_sequence().await, Ok(40));
}

async fn retry_returns_the_stored_response(store: &EventStore) {
    let commands: Vec<_> = (0..40).map(|_| command("a")).collect();
    let responses = try_join_all(commands.iter().cycle().take(80).map(|command| count(store, command))).await.unwrap();
    assert_eq!(responses[..40], responses[40..]);
    let renamed = Command { name: "Other".into(), ..commands[0].clone() };
    assert!(matches!(count(store, &renamed).await, Err(Error::Invalid(_))));
    assert_counted(store, 40).await;
}

async fn stored_rejection_excludes_an_event_of_its_request(store: &EventStore) {
    for total in 1..=20 {
        count(store, &command("a")).await.unwrap();
        let rejected = command("a");
        begin(store, rejected.clone()).await.reject("no".into()).await.unwrap();
        assert_eq!(count(store, &rejected).await, Ok("no".into()));
        assert_eq!(store.last_sequence().await, Ok(assert_counted(store, total).await[total - 1].sequence));
    }
}

async fn service_event_is_not_part_of_a_history(store: &EventStore) {
    count(store, &command("a")).await.unwrap();
    let (service, mut commit) = (Command { load: Load::Nothing, lock: None, ..command("a") }, commit(0));
    commit.event.message = ServiceEventMessage::default().encode();
    begin(store, service.clone()).await.commit(commit.clone()).await.unwrap();
    assert_eq!(count(store, &service).await, Ok(commit.response));
    count(store, &command("a")).await.unwrap();
    assert_eq!(begin(store, command("a")).await.history().events, [message(0), message(1)]);
    assert_eq!(fetch(store, "*", 1, 1).await[0].aggregate_id.as_deref(), Some("a"));
}

async fn service_event_does_not_conflict_with_a_running_command(store: &EventStore) {
    for number in 0..2 {
        let running = begin(store, command("a")).await;
        let (service, mut event) = (Command { load: Load::Nothing, lock: None, ..command("a") }, commit(0));
        event.event.message = ServiceEventMessage::default().encode();
        begin(store, service).await.commit(event).await.unwrap();
        running.commit(commit(number)).await.unwrap();
    }
    assert_eq!(begin(store, command("a")).await.history().events, [message(0), message(1)]);
}

async fn follower_skips_no_concurrent_commit(store: &EventStore) {
    // Without lock ids: the commands of one aggregate are serialized all the same.
    let commands: Vec<_> = (0..200).map(|n| Command { lock: None, ..command(&format!("a{}", n % 20)) }).collect();
    let writers = async { try_join_all(commands.iter().map(|command| count(store, command))).await.unwrap() };
    let (_, seen) = tokio::join!(writers, follow(store, 200));
    assert_eq!(seen, assert_counted(store, 200).await);
}

async fn e27_fetch_filters_by_context(store: &EventStore) {
    let contexts = ["IT", "UK", "S_A", "SXA", "100%", r"a\b", "ITALY"];
    for context in ["rare"].into_iter().chain(contexts.into_iter().cycle().take(42)) {
        let mut commit = commit(0);
        commit.event.context = context.into();
        begin(store, command(context)).await.commit(commit).await.unwrap();
    }
    let all = fetch(store, "*", i64::MIN, 100).await;
    assert_eq!(all.len(), 43);
    let cases: [(&str, &[&str]); 9] = [
        ("IT", &["IT"]),
        ("IT*", &["IT", "ITALY"]),
        ("S_*", &["S_A"]),
        ("*A*", &["S_A", "SXA", "ITALY"]),
        ("*%", &["100%"]),
        (r"a\*", &[r"a\b"]),
        ("IT*T", &[]),
        ("rare", &["rare"]),
        ("", &[]),
    ];
    for (pattern, matching) in cases {
        for (after, limit) in [(0, 100), (0, 0), (1, 3), (16, 5), (34, 100), (i64::MAX, 1)] {
            let later = all.iter().filter(|stored| stored.sequence > after);
            let expected: Vec<_> =
                later.filter(|stored| matching.contains(&&*stored.event.context)).take(limit).cloned().collect();
            assert_eq!(fetch(store, pattern, after, limit).await, expected, "{pattern} after {after}");
        }
    }
}

async fn k01_lock_is_mutually_exclusive(store: &EventStore) {
    let (counter, rounds) = (Cell::new(0), if std::env::var_os("PLERION_LONG").is_some() { 5000 } else { 25 });
    let worker = async || {
        for _ in 0..rounds {
            let _held = begin(store, Command { load: Load::Nothing, ..command("key") }).await;
            let value = counter.get();
            tokio::task::yield_now().await;
            counter.set(value + 1);
        }
    };
    join_all((0..8).map(|_| worker())).await;
    assert_eq!((counter.get(), store.locks_in_use()), (8 * rounds, 0));
}

async fn k05_k06_k07_held_key_with_sql_text_blocks_only_itself(store: &EventStore) {
    let key = "a'); DROP TABLE es__events; --";
    let held = begin(store, command(key)).await;
    assert_eq!(store.begin(command(key), BRIEFLY).await.err(), Some(Error::Timeout(key.into())));
    count(store, &command("other")).await.unwrap();
    drop(held);
    count(store, &command(key)).await.unwrap();
    assert_counted(store, 2).await;
    assert_eq!(store.locks_in_use(), 0);
}

async fn abandoned_commit_keeps_its_locks(store: &EventStore) {
    let mut committing = Box::pin(begin(store, command("a")).await.commit(commit(0)));
    assert!(futures::poll!(&mut committing).is_pending());
    drop(committing);
    assert_eq!(begin(store, command("a")).await.history().events, [message(0)]);
}

async fn invalid_input_is_rejected(store: &EventStore) {
    let long_lock = Command { lock: Some("x".repeat(513)), ..command("a") };
    for bad in [command("nul\0"), command(&"x".repeat(101)), long_lock, Command { aggregate_id: None, ..command("a") }]
    {
        assert!(matches!(count(store, &bad).await, Err(Error::Invalid(_))), "{bad:?}");
    }
    let mut bad = commit(0);
    bad.event.context = "x".repeat(101);
    assert!(matches!(begin(store, command("a")).await.commit(bad).await, Err(Error::Invalid(_))));
    assert!(ContextFilter::new("\0").is_err());
    count(store, &command(&"é".repeat(100))).await.unwrap();
    assert_counted(store, 1).await;
}
