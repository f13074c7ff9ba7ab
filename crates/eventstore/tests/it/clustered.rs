//! The embedded store across moves, failovers and stalled brokers.

use std::cell::{Cell, RefCell};

use futures::future::join_all;
use plerion_eventstore::{Command, Error, EventStore, Load};
use tokio::join;

use crate::cluster::{Broker, Cluster, LEASE};
use crate::support::*;

/// A service command, which only its lock protects: it has no expected version.
fn locking(key: &str) -> Command {
    Command { load: Load::Nothing, ..command(key) }
}

/// Runs commands and a consumer on every store during `faults`, which can wait for progress. Checks that each command
/// stored one event, that retries get the same response everywhere, and that all consumers saw all events in one order.
async fn assert_exact_during(stores: &[&EventStore], faults: impl AsyncFnOnce(&tokio::sync::Notify)) {
    let (is_done, completed, progress) = (Cell::new(false), RefCell::new(Vec::new()), tokio::sync::Notify::new());
    let write = async |store| {
        while !is_done.get() {
            let command = command(&format!("a{}", completed.borrow().len() % 7));
            let response = count_with_retries(store, &command).await;
            completed.borrow_mut().push((command, response));
            progress.notify_waiters();
        }
    };
    let total = Cell::new(usize::MAX);
    let consume = async |store| {
        let mut seen = Vec::new();
        while seen.len() < total.get() {
            seen.extend(fetch(store, "*", seen.len() as i64, 1000).await);
            tokio::time::sleep(BRIEFLY / 10).await;
        }
        seen
    };
    let writers = async {
        join_all(stores.repeat(3).into_iter().map(write)).await;
        total.set(completed.borrow().len());
    };
    let faults = async {
        faults(&progress).await;
        progress.notified().await;
        is_done.set(true);
    };
    let ((), (), seen) = join!(faults, writers, join_all(stores.iter().copied().map(consume)));
    assert!(seen.iter().all(|events| *events == seen[0] && events.len() == total.get()));
    assert_consecutive(&seen[0]);
    for ((command, response), store) in completed.take().into_iter().zip(stores.iter().cycle()) {
        assert_eq!(count(store, &command).await, Ok(response));
    }
    assert_eq!(stores[0].last_sequence().await, Ok(total.get() as i64));
}

#[test]
fn moves_under_load_lose_and_double_nothing() {
    let (cluster, moves) = (Cluster::new(), if std::env::var_os("PLERION_LONG").is_some() { 200 } else { 12 });
    block_on(async {
        let brokers = cluster.start::<3>().await;
        assert_exact_during(&brokers.each_ref().map(|broker| &broker.store), async |progress| {
            for broker in brokers.iter().cycle().take(moves) {
                progress.notified().await;
                broker.take_over().await;
            }
        })
        .await;
    });
}

#[test]
fn failovers_under_load_lose_and_double_nothing() {
    let cluster = Cluster::new();
    block_on(async {
        let [first, second, a, b] = cluster.start().await;
        assert_exact_during(&[&a.store, &b.store], async |progress| {
            for owner in [first, second] {
                owner.take_over().await;
                progress.notified().await;
            }
        })
        .await;
    });
}

#[test]
fn lock_stays_exclusive_and_valid_across_moves() {
    let cluster = Cluster::new();
    block_on(async {
        let [holder, other] = cluster.start().await;
        let held = begin(&holder.store, locking("key")).await;
        for owner in [&other, &holder, &other] {
            owner.take_over().await;
            assert_eq!(other.store.begin(locking("key"), BRIEFLY).await.err(), Some(Error::Timeout("key".into())));
        }
        assert_eq!(held.commit(commit(0)).await, Ok(1));
        assert_eq!(begin(&other.store, locking("key")).await.commit(commit(1)).await, Ok(2));
    });
}

#[test]
fn waiter_for_another_brokers_lock_does_not_block_its_aggregate() {
    let cluster = Cluster::new();
    block_on(async {
        let [holder, other] = cluster.start().await;
        assert_waiter_leaves_its_aggregate_free(&holder.store, &other.store).await;
    });
}

#[test]
fn holder_paused_past_its_lease_cannot_append() {
    let cluster = Cluster::new();
    block_on(async {
        let [owner, other] = cluster.start().await;
        for (number, (holder, successor)) in [(&other, &owner), (&owner, &other)].into_iter().enumerate() {
            let stale = begin(&holder.store, locking("key")).await;
            cluster.clock.advance(LEASE);
            let current = begin(&successor.store, locking("key")).await;
            assert_eq!(stale.commit(commit(99)).await, Err(Error::LockLost));
            current.commit(commit(number)).await.unwrap();
        }
        assert_counted(&other.store, 2).await;
    });
}

#[test]
fn renewed_lease_outlasts_its_duration() {
    let cluster = Cluster::new();
    block_on(async {
        let [_owner, holder] = cluster.start().await;
        let held = begin(&holder.store, locking("key")).await;
        for _ in 0..4 {
            cluster.clock.advance(LEASE / 3);
            // The renewal's timer fires before this one, and the query follows it on the same link.
            assert!(holder.store.begin(locking("key"), LEASE).await.is_err());
            holder.store.last_sequence().await.unwrap();
        }
        assert_eq!(held.commit(commit(0)).await, Ok(1));
    });
}

#[test]
fn locks_of_a_dead_broker_are_released_before_they_expire() {
    let cluster = Cluster::new();
    block_on(async {
        let [owner, Broker { member, store, .. }] = cluster.start().await;
        let _held = begin(&store, locking("key")).await;
        drop(member);
        begin(&owner.store, locking("key")).await.commit(commit(0)).await.unwrap();
    });
}

#[test]
fn failover_fences_the_former_owner_and_its_lock_holders() {
    let cluster = Cluster::new();
    block_on(async {
        let [Broker { member, store: former, .. }, survivor] = cluster.start().await;
        count(&former, &command("a")).await.unwrap();
        let (local, remote) = (begin(&former, command("a")).await, begin(&survivor.store, locking("key")).await);
        drop(member);
        count_with_retries(&survivor.store, &command("a")).await;
        assert!(matches!(local.commit(commit(1)).await, Err(Error::Fenced | Error::Unavailable(_))));
        assert_eq!(remote.commit(commit(0)).await, Err(Error::LockLost));
        assert_counted(&survivor.store, 2).await;
    });
}

#[test]
fn standby_index_spares_the_next_owner_the_old_events() {
    let cluster = Cluster::new();
    block_on(async {
        let [owner, standby] = cluster.start().await;
        let commands: Vec<_> = (0..40).map(|number| command(&format!("aggregate-{number}"))).collect();
        for command in &commands {
            count(&owner.store, command).await.unwrap();
        }
        let index = || std::fs::read(cluster.directory.path().join("1")).unwrap_or_default();
        while memchr::memmem::find(&index(), b"aggregate-16").is_none() {
            tokio::time::sleep(BRIEFLY).await;
        }
        cluster.ledgers.corrupt(cluster.ledgers.shard().list().await.unwrap()[0], 3);
        drop(owner);
        count_with_retries(&standby.store, &commands[5]).await;
        assert_eq!(standby.store.last_sequence().await, Ok(40));
    });
}

#[test]
fn restarted_cluster_keeps_its_events_and_rebuilds_a_foreign_standby_index() {
    let (cluster, foreign, retried) = (Cluster::new(), Cluster::new(), command("a"));
    for (cluster, command) in [(&cluster, &retried), (&foreign, &command("b"))] {
        block_on(async {
            let [Broker { member, store, .. }] = cluster.start().await;
            count(&store, command).await.unwrap();
            member.stop().await;
            store.close().await;
        });
    }
    std::fs::copy(foreign.directory.path().join("0"), cluster.directory.path().join("1")).unwrap();
    block_on(async {
        let [_owner, standby] = cluster.start().await;
        standby.take_over().await;
        for command in [&retried, &command("a")] {
            count(&standby.store, command).await.unwrap();
        }
        assert_counted(&standby.store, 2).await;
    });
}
