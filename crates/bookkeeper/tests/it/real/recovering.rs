//! Recovery beside bookies that are dead, silent, or forgetful.

use plerion_bookkeeper::ledger_metadata::State;
use plerion_ledger::{AppendError, Closed, Epoch, LedgerId};
use tokio::time::Instant;

use super::cluster::{self, cluster};
use super::{LONG, create, ensemble, has_added, recover, written};
use crate::store::{append, expected, read_all, run_for};

/// C22, C28: a long tail is recovered, first with all bookies, then with one of them stopped.
#[test]
#[ignore = "needs real bookies: tests/engines/run"]
fn c22_c28_recovery_of_a_long_tail() {
    let cluster = cluster();
    for stops in [false, true] {
        run_for(LONG, async {
            let store = cluster.store((3, 3, 2)).await;
            let shard = store.shard();
            let (mut writer, sink) = create(&shard).await;
            let ledger = writer.ledger();
            append(&mut *writer, 0..10_000);
            sink.advanced_to(9_000).await;
            drop(writer);
            let stopped = ensemble(&store, ledger).await[2];
            if stops {
                cluster.stop(stopped);
            }
            let began = Instant::now();
            let closed = store.shard().recover(ledger, Epoch(2)).await.unwrap();
            println!("recovered up to {:?} in {:?}, a bookie stopped: {stops}", closed.last, began.elapsed());
            cluster.go_on(stopped);
            let last = closed.last.unwrap();
            assert!(last >= 9_000 && closed.length == (last + 1) * 8);
            assert_eq!(read_all(&shard, ledger, last).await, expected(last + 1));
        });
    }
}

/// C24, C25, C49, U8: the last entry is on one bookie only. If that one answers, the entry is part of the ledger. If two
/// others answer it is not, and nobody sees it when the first is back.
#[test]
#[ignore = "needs real bookies: tests/engines/run"]
fn c24_c25_an_entry_on_one_bookie() {
    let mut cluster = cluster();
    for answers in [true, false] {
        let (mut ledger, mut members) = (LedgerId(0), Vec::new());
        run_for(LONG, async {
            let store = cluster.store((3, 3, 2)).await;
            let (mut writer, _) = create(&store.shard()).await;
            ledger = writer.ledger();
            append(&mut *writer, 0..10);
            members = ensemble(&store, ledger).await;
            for member in &members {
                has_added(&store, &cluster.id(*member), 10).await;
            }
            members[1..].iter().for_each(|member| cluster.stop(*member));
            append(&mut *writer, 10..11);
            has_added(&store, &cluster.id(members[0]), 11).await;
        });
        // The writer and its connections are gone, before it learns that the bookies are.
        for member in &members[1..] {
            cluster.kill(*member);
            cluster.restart(*member);
        }
        run_for(LONG, async {
            let store = cluster.store((3, 3, 2)).await;
            let silent = if answers { members[2] } else { members[0] };
            cluster.stop(silent);
            let last = if answers { 10 } else { 9 };
            let closed = recover(&store.shard(), ledger).await;
            assert_eq!(closed, Closed { last: Some(last), length: (last + 1) * 8 });
            cluster.go_on(silent);
            members[1..].iter().for_each(|member| cluster.kill(*member));
            let reader = store.shard();
            assert_eq!(read_all(&reader, ledger, last).await, expected(last + 1));
            assert_eq!(reader.read(ledger, last, u64::MAX, usize::MAX).await.unwrap().len(), 1);
            members[1..].iter().for_each(|member| cluster.restart(*member));
        });
    }
}

/// C29, D5: nothing is known to be acknowledged, and a bookie is dead: it is replaced from the segment's start on, and its
/// successor has everything.
#[test]
#[ignore = "needs real bookies: tests/engines/run"]
fn c29_a_replacement_from_the_start() {
    let mut cluster = cluster();
    run_for(LONG, async {
        let store = cluster.store((3, 3, 3)).await;
        let (writer, _) = written(&store.shard(), 100).await;
        let ledger = writer.ledger();
        drop(writer);
        let members = ensemble(&store, ledger).await;
        cluster.kill(members[0]);
        assert_eq!(recover(&store.shard(), ledger).await, Closed { last: Some(99), length: 800 });
        let found = store.directory().get(ledger).await.unwrap().unwrap().metadata;
        assert_eq!((found.state, found.segments.len()), (State::Closed, 1));
        assert!(!ensemble(&store, ledger).await.contains(&members[0]));
        members[1..].iter().for_each(|member| cluster.kill(*member));
        assert_eq!(read_all(&store.shard(), ledger, 99).await, expected(100));
        members.iter().for_each(|member| cluster.restart(*member));
    });
}

/// C31: with two of three bookies dead recovery fails, and succeeds when they are back.
#[test]
#[ignore = "needs real bookies: tests/engines/run"]
fn c31_recovery_waits_for_a_quorum() {
    let mut cluster = cluster();
    run_for(LONG, async {
        let store = cluster.store((3, 3, 2)).await;
        let shard = store.shard();
        let (writer, _) = written(&shard, 10).await;
        let ledger = writer.ledger();
        drop(writer);
        let members = ensemble(&store, ledger).await;
        cluster.kill(members[0]);
        cluster.kill(members[1]);
        let error = shard.recover(ledger, Epoch(2)).await.unwrap_err();
        assert!(error.is_retryable() && error.to_string().contains("failed to fence"), "{error}");
        let state = store.directory().get(ledger).await.unwrap().unwrap().metadata.state;
        assert_eq!(state, State::InRecovery);
        cluster.restart(members[0]);
        cluster.restart(members[1]);
        assert_eq!(recover(&shard, ledger).await.last, Some(9));
    });
}

/// C32: eight recoverers at once.
#[test]
#[ignore = "needs real bookies: tests/engines/run"]
fn c32_eight_recoverers_report_one_end() {
    let cluster = cluster();
    run_for(LONG, async {
        let store = cluster.store((3, 3, 2)).await;
        let shard = store.shard();
        let (mut writer, sink) = create(&shard).await;
        let ledger = writer.ledger();
        append(&mut *writer, 0..500);
        sink.advanced_to(100).await;
        let shards: Vec<_> = (0..8).map(|_| store.shard()).collect();
        let ends = futures::future::join_all(shards.iter().map(|shard| shard.recover(ledger, Epoch(2)))).await;
        let ends: Vec<Closed> = ends.into_iter().map(Result::unwrap).collect();
        assert!(ends.iter().all(|end| *end == ends[0]) && ends[0].last >= sink.last(), "{ends:?}");
        // Made, marked once, closed once.
        assert_eq!(store.directory().get(ledger).await.unwrap().unwrap().version, 2);
    });
}

/// C19, C41: an idle writer's ledger is recovered, all its bookies are killed and forget the fence, and it appends.
#[test]
#[ignore = "needs real bookies: tests/engines/run"]
fn c41_a_zombie_is_not_acknowledged_after_its_bookies_restarted() {
    let mut cluster = cluster();
    run_for(LONG, async {
        let store = cluster.store((3, 3, 2)).await;
        let shard = store.shard();
        let (mut writer, sink) = create(&shard).await;
        let ledger = writer.ledger();
        assert_eq!(store.shard().recover(ledger, Epoch(2)).await.unwrap().last, None);
        for bookie in ensemble(&store, ledger).await {
            cluster.kill(bookie);
            cluster.restart(bookie);
        }
        append(&mut *writer, 0..3);
        assert!(matches!(sink.error().await, AppendError::Fenced { by: Epoch(2), .. }));
        assert_eq!(sink.last(), None);
    });
}

/// C52: everything acknowledged survives the death of all bookies.
#[test]
#[ignore = "needs real bookies: tests/engines/run"]
fn c52_all_bookies_are_killed() {
    let mut cluster = cluster();
    run_for(LONG, async {
        let store = cluster.store((3, 3, 2)).await;
        let shard = store.shard();
        let (writer, _) = written(&shard, 10_000).await;
        let ledger = writer.ledger();
        (0..cluster::BOOKIES).for_each(|bookie| cluster.kill(bookie));
        (0..cluster::BOOKIES).for_each(|bookie| cluster.restart(bookie));
        drop(writer);
        let closed = recover(&shard, ledger).await;
        assert_eq!(closed, Closed { last: Some(9_999), length: 80_000 });
        assert_eq!(read_all(&store.shard(), ledger, 9_999).await, expected(10_000));
    });
}
