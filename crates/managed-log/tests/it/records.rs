//! Record logs across crashes, fencing, trimming and orphan collection.

use std::collections::BTreeSet;

use bytes::Bytes;
use plerion_ledger::{Epoch, LedgerId};
use plerion_managed_log::records::{Blob, Position, RecordLog, Replay};
use plerion_managed_log::{Orphans, Rows};

use crate::world::{World, on_shard, settle};

async fn open(world: &World) -> RecordLog {
    RecordLog::open(&world.context(), "test/log", Epoch(world.epoch)).await.unwrap()
}

async fn collect(mut replay: Replay) -> Vec<Bytes> {
    let mut records = Vec::new();
    while let Some((_, record)) = replay.next().await.unwrap() {
        records.push(record);
    }
    records
}

/// Returns `blocks` times 251 bytes; the period is prime so that misplaced parts show.
fn pattern(blocks: usize) -> Bytes {
    (0..251).collect::<Vec<u8>>().repeat(blocks).into()
}

#[test]
fn records_of_any_size_survive_a_crash_in_order() {
    on_shard(async {
        let mut world = World::new();
        let log = open(&world).await;
        // The third is larger than what a managed log buffers during a rollover.
        let records = [pattern(1), Bytes::new(), pattern(80_000), pattern(2)];
        let positions = futures::future::try_join_all(records.clone().map(|record| log.append(record))).await.unwrap();
        world.crash(0, false);
        let log = open(&world).await;
        assert!(collect(log.replay(Position::EARLIEST)).await == records);
        for (position, record) in positions.iter().zip(&records) {
            assert!(log.read(*position).await.unwrap() == record);
        }
        assert!(log.read(positions[2].after()).await.is_err());
    });
}

#[test]
fn record_torn_by_a_crash_is_dropped() {
    on_shard(async {
        let mut world = World::new();
        let log = open(&world).await;
        log.append("before".into()).await.unwrap();
        world.ledgers.hold();
        drop(log.append(pattern(3000)));
        settle().await;
        world.crash(2, false);
        world.ledgers.release();
        let log = open(&world).await;
        assert!(log.bytes() > 500_000, "two of three parts are stored");
        log.append("after".into()).await.unwrap();
        assert_eq!(collect(log.replay(Position::EARLIEST)).await, ["before", "after"]);
    });
}

#[test]
fn later_owner_fences_the_earlier_one() {
    on_shard(async {
        let mut world = World::new();
        let old = open(&world).await;
        old.append("old".into()).await.unwrap();
        world.epoch += 1;
        let new = open(&world).await;
        assert!(old.append("stale".into()).await.unwrap_err().is_fenced());
        assert!(old.failure().is_some());
        assert_eq!(collect(new.replay(Position::EARLIEST)).await, ["old"]);
    });
}

#[test]
fn failed_log_reopens_under_the_same_epoch() {
    on_shard(async {
        let world = World::new();
        let log = open(&world).await;
        log.append("first".into()).await.unwrap();
        world.ledgers.refuse_appends(Some("disk full"));
        assert!(log.append("refused".into()).await.unwrap_err().is_retryable());
        world.ledgers.refuse_appends(None);
        log.close().await.unwrap_err();
        let log = open(&world).await;
        drop(log.append("second".into()));
        log.close().await.unwrap();
        assert_eq!(collect(open(&world).await.replay(Position::EARLIEST)).await, ["first", "second"]);
    });
}

#[test]
fn trim_keeps_the_checkpoint_and_later_records() {
    on_shard(async {
        let mut world = World::new();
        let log = open(&world).await;
        let first = log.append("covered".into()).await.unwrap();
        for _ in 0..12 {
            log.append("covered".into()).await.unwrap();
        }
        let checkpoint = log.checkpoint("snapshot".into());
        for _ in 0..12 {
            log.append("later".into()).await.unwrap();
        }
        checkpoint.await.unwrap();
        log.trim(Position::LATEST).await.unwrap();
        assert!(log.read(first).await.is_err());
        world.crash(0, false);
        let (snapshot, replay) = open(&world).await.recover().await.unwrap();
        assert_eq!(snapshot.unwrap(), "snapshot");
        assert_eq!(collect(replay).await, ["later"; 12]);
    });
}

#[test]
fn blob_is_overtaken_by_records_and_protected_from_trimming() {
    on_shard(async {
        let world = World::new();
        let log = open(&world).await;
        let mut writing = Box::pin(log.write_blob(pattern(20_000)));
        assert!(futures::poll!(&mut writing).is_pending());
        for _ in 0..8 {
            log.append("small".into()).await.unwrap();
        }
        log.trim(Position::LATEST).await.unwrap();
        let blob = Blob::decode(writing.await.unwrap().encode()).unwrap();
        assert!(log.read_blob(&blob).await.unwrap() == pattern(20_000));
        assert_eq!(collect(log.replay(Position::EARLIEST)).await, ["small"; 8]);
    });
}

#[test]
fn blob_is_written_in_short_chunks_only_for_a_while_after_a_record() {
    on_shard(async {
        let (world, payload) = (World::new(), pattern(34_000).slice(..8 << 20));
        let log = open(&world).await;
        let alone = log.write_blob(payload.clone()).await.unwrap();
        let (beside, _) = futures::join!(log.write_blob(payload.clone()), async { log.append("small".into()).await });
        let beside = Blob::decode(beside.unwrap().encode()).unwrap();
        assert_eq!((alone.chunks(), beside.chunks()), (32, 16 + 64));
        assert!(log.read_blob(&beside).await.unwrap() == payload);
    });
}

#[test]
fn corrupt_record_fails_replay_even_if_topics_skip_lost_data() {
    on_shard(async {
        let mut world = World::new();
        world.config.skip_unreadable = true;
        let position = open(&world).await.append("record".into()).await.unwrap();
        world.crash(0, false);
        world.ledgers.corrupt(LedgerId(position.ledger.cast_unsigned()), 0);
        assert!(open(&world).await.replay(Position::EARLIEST).next().await.is_err());
    });
}

#[test]
fn orphan_collection_keeps_the_ledgers_of_an_unopened_log() {
    on_shard(async {
        let mut world = World::new();
        open(&world).await.append("kept".into()).await.unwrap();
        let lost = World { ledgers: world.ledgers.clone(), ..World::new() };
        open(&lost).await.append("orphaned".into()).await.unwrap();
        world.crash(0, false);

        let (context, mut orphans) = (world.context(), Orphans::default());
        let rows = Rows { metadata: &*context.metadata, topics: "/managed-ledgers", bundles: "/plerion/bundles" };
        for _ in 0..3 {
            orphans.look(&*context.store, rows, &BTreeSet::from([Epoch(world.epoch)]), async || {}).await.unwrap();
        }
        assert_eq!(world.ledger_count().await, 1);
        assert_eq!(collect(open(&world).await.replay(Position::EARLIEST)).await, ["kept"]);
    });
}
