//! Corrupt or missing data is never skipped, deleted or compacted away unless the operator allows it.

use std::time::Duration;

use plerion_ledger::LedgerId;
use plerion_managed_log::Retention;
use plerion_subscription::Position;
use plerion_subscription::dispatcher::Kind;
use plerion_topic::CompactionStatus;

use crate::compaction::{compact, publish, read, reader, trimmed_table};
use crate::consuming::numbers;
use crate::world::{World, on_shard, settle};

fn corrupt(world: &World, at: Position) {
    world.ledgers.corrupt(LedgerId(at.ledger.cast_unsigned()), at.entry.cast_unsigned());
}

async fn assert_opens_only_when_skipping(world: &World, what: &str) {
    // The first attempt must leave the record as it was.
    for _ in 0..2 {
        let error = world.try_open().await.err().expect("the topic must not open").to_string();
        assert!(error.contains(what) && error.contains("autoSkipNonRecoverableData=true"), "{error}");
    }
    world.bundle.state_log.set_skip_unreadable(true);
    world.open().await;
}

#[test]
fn subscription_stalls_at_a_corrupt_entry_until_skipping_is_enabled() {
    for kind in [Kind::Exclusive, Kind::Shared, Kind::KeyShared] {
        on_shard(async {
            let world = World::new().await;
            let topic = world.open().await;
            publish(&world, &topic, 0..5).await;
            corrupt(&world, topic.peek(3).await.unwrap().unwrap().0);
            let _consumer = world.consumer(&topic, kind, 1, 100).await;
            world.pass(Duration::from_secs(10)).await;
            assert_eq!(world.clients.bodies(), numbers(0..2), "{kind:?}");
            assert_eq!(world.context.totals.unreadable.get(), 1);
            world.bundle.state_log.set_skip_unreadable(true);
            world.pass(Duration::from_secs(2)).await;
            assert_eq!(world.clients.bodies(), numbers(3..5), "{kind:?}");
        });
    }
}

#[test]
fn compaction_fails_on_a_corrupt_entry_and_keeps_the_previous_ledger() {
    on_shard(async {
        let world = World::new().await;
        let topic = trimmed_table(&world).await;
        let previous = topic.log().unwrap().compacted().unwrap();
        world.ledgers.corrupt(previous.ledger, 1);
        publish(&world, &topic, 35..36).await;
        topic.compact().unwrap();
        settle().await;
        assert!(matches!(topic.compaction().status, CompactionStatus::Failed(_)));
        assert_eq!(topic.log().unwrap().compacted(), Some(previous));

        world.bundle.state_log.set_skip_unreadable(true);
        compact(&topic).await;
        assert_eq!(read(&world, &topic, reader(1, "r", true)).await, numbers(27..36));
    });
}

#[test]
fn topic_with_a_corrupt_compaction_index_does_not_open() {
    on_shard(async {
        let mut world = World::new().await;
        let compacted = trimmed_table(&world).await.log().unwrap().compacted().unwrap();
        world.ledgers.corrupt(compacted.ledger, compacted.entries);
        world.crash(0).await;
        assert_opens_only_when_skipping(&world, "the compacted ledger").await;
    });
}

#[test]
fn topic_with_a_missing_open_ledger_does_not_open() {
    on_shard(async {
        let mut world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..3).await;
        world.crash(0).await;
        world.ledgers.shard().delete(topic.log().unwrap().ledgers()[0].id).await.unwrap();
        assert_opens_only_when_skipping(&world, "an open ledger").await;
    });
}

#[test]
fn deduplication_does_not_start_from_an_incomplete_replay() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..3).await;
        corrupt(&world, topic.last_position().unwrap());
        assert!(topic.set_deduplication(true).await.is_err());
    });
}

#[test]
fn nothing_is_deleted_while_policies_are_unknown() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..10).await;
        topic.invalidate_overrides();
        topic.trim(Retention::NONE).await.unwrap();
        assert_eq!((topic.log().unwrap().stats().entries, topic.idle()), (10, None));
        topic.set_overrides(Default::default());
        topic.trim(Retention::NONE).await.unwrap();
        assert_eq!(topic.log().unwrap().stats().entries, 3);
    });
}
