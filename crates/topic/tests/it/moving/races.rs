//! Operations that coincide with a step of a move.

use std::rc::Rc;
use std::time::Duration;

use plerion_ledger::Epoch;
use plerion_metadata::{Call, Fate, FaultyStore};
use plerion_subscription::dispatcher::Kind;
use plerion_topic::transfer::{Source, Standby};
use plerion_topic::{Bundle, CompactionStatus, Error, NewConsumer, NewProducer, Start, Target, Topic};
use plerion_wire::proto::ProducerAccessMode;
use tokio::time::{Instant, sleep, timeout};

use super::Move;
use crate::compaction::{compact, publish, reader, trimmed_table};
use crate::consuming::numbers;
use crate::message::ack;
use crate::world::{Life, World, consumer, on_shard, producer, settle};

/// Moves a bundle with one topic. The new owner has not run any of its tasks yet.
async fn transfer(world: &World, bundle: &Rc<Bundle>, epoch: u64) -> (Life, Rc<Topic>) {
    let mut moving = Move::begin(world, bundle).await;
    let sealed = moving.cut().await;
    let (_, life, mut topics) = moving.commit(epoch, sealed);
    (life, topics.remove(0))
}

async fn read(life: &Life, topic: &Rc<Topic>, new: NewConsumer) -> Vec<String> {
    topic.subscribe(new).await.unwrap().flow(100);
    settle().await;
    life.clients.bodies()
}

fn exclusive(id: u64, name: &str) -> NewProducer {
    NewProducer { access: ProducerAccessMode::Exclusive, ..producer(id, id, name) }
}

#[test]
fn new_owner_keeps_the_table_although_it_cannot_load_the_index() {
    on_shard(async {
        let world = World::new().await;
        let topic = trimmed_table(&world).await;
        let compacted = topic.log().unwrap().compacted().unwrap();
        world.ledgers.corrupt(compacted.ledger, compacted.entries);
        publish(&world, &topic, 35..36).await;
        let (life, topic) = transfer(&world, &world.bundle, 2).await;
        compact(&topic).await;
        assert_eq!(read(&life, &topic, reader(1, "r", true)).await, numbers(26..36));
    });
}

#[test]
fn topic_whose_index_is_neither_sent_nor_loaded_is_not_served() {
    on_shard(async {
        let mut world = World::new().await;
        let compacted = trimmed_table(&world).await.log().unwrap().compacted().unwrap();
        world.ledgers.corrupt(compacted.ledger, compacted.entries);
        world.crash(0).await;
        world.bundle.state_log.set_skip_unreadable(true);
        let _topic = world.open().await;
        let mut moving = Move::begin(&world, &world.bundle).await;
        let sealed = moving.cut().await;
        let (_, life, topics) = moving.commit(3, sealed);
        assert!(topics.is_empty());
        assert!(life.open("t").await.is_err_and(|error| error.to_string().contains("compacted ledger")));
    });
}

#[test]
fn compaction_interrupted_by_the_cut_completes_at_the_new_owner() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..20).await;
        let mut moving = Move::begin(&world, &world.bundle).await;
        topic.compact().unwrap();
        let sealed = moving.cut().await;
        let (_, life, topics) = moving.commit(2, sealed);
        settle().await;
        assert_eq!(topics[0].compaction().status, CompactionStatus::Success);
        assert_eq!(read(&life, &topics[0], reader(1, "r", true)).await, numbers(10..20));
    });
}

#[test]
fn reader_resumes_at_its_cursor_unless_it_reports_progress() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..1).await;
        let at = |name, start| NewConsumer { start, ..reader(1, name, false) };
        for name in ["idle", "busy"] {
            topic.subscribe(at(name, Start::Latest)).await.unwrap();
        }
        publish(&world, &topic, 1..4).await;
        let (second, _topic) = transfer(&world, &world.bundle, 2).await;
        let (life, topic) = transfer(&world, &second.bundle, 3).await;
        assert_eq!(read(&life, &topic, at("idle", Start::Latest)).await, numbers(1..4));
        assert_eq!(read(&life, &topic, at("busy", Start::At(topic.last_position().unwrap()))).await, ["3"]);
    });
}

#[test]
fn released_reservations_admit_others_at_once() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        topic.attach(exclusive(1, "closed")).await.unwrap();
        world.consumer(&topic, Kind::Exclusive, 1, 1).await;
        let (_life, topic) = transfer(&world, &world.bundle, 2).await;
        topic.release_producer("closed");
        topic.subscription("s").unwrap().release_consumer("c1");
        assert_eq!(topic.attach(exclusive(2, "next")).await.unwrap().success().topic_epoch, Some(1));
        topic.subscribe(consumer(2, "s", Kind::Exclusive)).await.unwrap();
    });
}

#[test]
fn newcomer_waits_for_a_reservation_that_further_moves_do_not_extend() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        topic.attach(exclusive(1, "gone")).await.unwrap();
        let (second, _topic) = transfer(&world, &world.bundle, 2).await;
        let moved_at = Instant::now();
        sleep(Duration::from_secs(2)).await;
        let (_life, topic) = transfer(&world, &second.bundle, 3).await;
        topic.join(None, || topic.attach(exclusive(2, "next"))).await.unwrap();
        assert!((2_900..3_100).contains(&moved_at.elapsed().as_millis()), "{:?} of paused time", moved_at.elapsed());
    });
}

#[test]
fn cut_waits_for_admitted_operations_and_later_ones_wait_for_its_outcome() {
    for commits in [false, true] {
        on_shard(async {
            let world = World::new().await;
            let topic = world.open().await;
            let source = Move::begin(&world, &world.bundle).await.source;
            let permit = topic.admit().await.unwrap();
            let (mut cut, mut late) = (Box::pin(source.cut()), Box::pin(topic.admit()));
            assert!(timeout(Duration::from_secs(1), &mut cut).await.is_err());
            drop(permit);
            cut.await.unwrap();
            assert!(timeout(Duration::from_secs(1), &mut late).await.is_err());
            if commits {
                source.give_up();
                assert!(matches!(late.await, Err(Error::Moved { .. })));
            } else {
                source.stop();
                assert!(late.await.is_ok());
            }
        });
    }
}

#[test]
fn deleting_a_topic_while_ledgers_are_linked_does_not_fence_the_owner() {
    for delay in 0..8 {
        on_shard(async {
            let world = World::new().await;
            let slow = |_: Call<'_>| Fate::Late(Duration::from_millis(2));
            let metadata = std::sync::Arc::new(FaultyStore::new(world.metadata.clone(), slow));
            let logs = plerion_managed_log::Context { metadata, ..world.logs() };
            let log = plerion_managed_log::StateLog::open(logs, "/bundles/slow", Epoch(1)).await.unwrap();
            let (clients, context) = world.broker();
            let life = Life { clients, context, bundle: Bundle::new(log) };
            let topic = life.open("t").await.unwrap();
            topic.publish_own(&crate::message::Outgoing::new(0).payload("p")).await.unwrap();

            let (source, mut changes) = Source::begin(life.bundle.clone());
            let snapshot = changes.next().await.unwrap().unwrap();
            let (_standby, next) = Standby::import(world.broker().1, world.logs(), Epoch(1), snapshot).await.unwrap();
            let linking = async {
                sleep(Duration::from_millis(delay)).await;
                source.link(next).await
            };
            let (deleted, linked) = tokio::join!(topic.delete(false), linking);
            assert!(deleted.is_ok() && linked.is_ok(), "after {delay} ms: {deleted:?}, {linked:?}");
        });
    }
}

#[test]
fn consumer_cannot_attach_before_the_response_to_its_forwarded_seek() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..3).await;
        world.consumer(&topic, Kind::Exclusive, 1, 1).await;
        let (life, topic) = transfer(&world, &world.bundle, 2).await;
        topic.subscription("s").unwrap().seek_for(Target::Entry(topic.last_position().unwrap())).await.unwrap();
        let returning = consumer(1, "s", Kind::Exclusive);
        assert!(matches!(topic.subscribe(returning.clone()).await, Err(Error::SubscriptionFenced)));
        sleep(Duration::from_millis(100)).await;
        assert_eq!(read(&life, &topic, returning).await, ["2"]);
    });
}

#[test]
fn forwarded_acknowledgement_does_not_undo_a_later_seek() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..1).await;
        let (early, at) = (world.consumer(&topic, Kind::Exclusive, 1, 1).await, topic.last_position().unwrap());
        let mut moving = Move::begin(&world, &world.bundle).await;
        let sealed = moving.cut().await;
        ack(&early, [at]);
        let (source, second, topics) = moving.commit(2, sealed);
        topics[0].subscription("s").unwrap().seek(Target::Entry(at)).await.unwrap();
        let (_life, topic) = transfer(&world, &second.bundle, 3).await;
        topic.take_ack(source.next_ack().await.bytes).await.unwrap();
        assert_eq!(topic.backlog(), 1);
    });
}
