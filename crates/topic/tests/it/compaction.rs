//! Reading the last message of each key.

use std::rc::Rc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use plerion_managed_log::Retention;
use plerion_subscription::Position;
use plerion_subscription::dispatcher::Kind;
use plerion_topic::{CompactionStatus, Error, NewConsumer, Overrides, Topic};
use plerion_wire::payload;
use plerion_wire::proto::{MessageMetadata, SingleMessageMetadata};
use prost::Message as _;

use crate::consuming::{numbers, positions};
use crate::message::{Outgoing, ack, ack_up_to};
use crate::world::{World, consumer, on_shard, settle};

/// Publishes messages whose key is their number's last digit.
pub(crate) async fn publish(world: &World, topic: &Rc<Topic>, numbers: std::ops::Range<u64>) {
    let producer = world.producer(topic, &format!("p{}", numbers.start)).await;
    for number in numbers {
        world.send(&producer, &Outgoing { key: Some((number % 10).to_string()), ..Outgoing::new(number) });
        settle().await;
    }
    producer.close().await;
    world.clients.take();
}

pub(crate) async fn compact(topic: &Rc<Topic>) {
    topic.compact().unwrap();
    assert!(matches!(topic.compact(), Err(Error::Compacting)));
    while topic.compaction().status == CompactionStatus::Running {
        settle().await;
    }
    assert_eq!(topic.compaction().status, CompactionStatus::Success);
}

pub(crate) fn reader(id: u64, name: &str, compacted: bool) -> NewConsumer {
    NewConsumer { durable: false, read_compacted: compacted, ..consumer(id, name, Kind::Exclusive) }
}

pub(crate) async fn read(world: &World, topic: &Rc<Topic>, new: NewConsumer) -> Vec<String> {
    let consumer = topic.subscribe(new).await.unwrap();
    consumer.flow(1_000);
    settle().await;
    consumer.close();
    world.clients.bodies()
}

#[test]
fn who_wants_it_reads_the_last_message_of_each_key() {
    on_shard(async {
        let mut world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..35).await;
        assert_eq!(read(&world, &topic, reader(1, "a", true)).await, numbers(0..35), "there is no compaction yet");
        compact(&topic).await;
        assert_eq!(topic.compaction().removed, 25);
        publish(&world, &topic, 35..37).await;
        assert_eq!(read(&world, &topic, reader(1, "b", true)).await, numbers(25..37));
        assert_eq!(read(&world, &topic, reader(1, "c", false)).await, numbers(0..37));

        // The rest may go: what was compacted stays, also when the process dies.
        topic.trim(Retention::NONE).await.unwrap();
        assert!(read(&world, &topic, reader(1, "d", false)).await.len() < 10);
        assert_eq!(read(&world, &topic, reader(1, "e", true)).await, numbers(25..37));
        world.crash(0).await;
        let topic = world.open().await;
        assert_eq!(read(&world, &topic, reader(1, "f", true)).await, numbers(25..37));
        compact(&topic).await;
        assert_eq!(read(&world, &topic, reader(1, "g", true)).await, numbers(27..37));
        compact(&topic).await;
        assert_eq!(read(&world, &topic, reader(1, "h", true)).await, numbers(27..37), "there was nothing new");
    });
}

/// What was compacted away is not waited for: a subscription that has acknowledged all the rest has no backlog.
#[test]
fn a_subscription_to_what_is_left_gets_done() {
    on_shard(async {
        let mut world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..40).await;
        compact(&topic).await;
        topic.trim(Retention::NONE).await.unwrap();
        let durable = || NewConsumer { read_compacted: true, ..consumer(1, "s", Kind::Failover) };
        let one = topic.subscribe(durable()).await.unwrap();
        one.answered();
        one.flow(100);
        settle().await;
        let messages = world.clients.messages();
        assert_eq!(messages.len(), 10);
        let subscription = topic.subscription("s").unwrap();
        assert_eq!(subscription.backlog(), 10);
        ack_up_to(&one, positions(&messages)[4]);
        ack(&one, [positions(&messages)[6]]);
        assert_eq!(subscription.backlog(), 4);
        let last = subscription.last_message().await.unwrap();
        assert_eq!(last.position, positions(&messages)[9]);
        // It goes on where it was, in what the log itself has no more.
        ack(&one, []);
        world.pass(Duration::from_millis(100)).await;
        world.crash(0).await;
        let topic = world.open().await;
        let one = topic.subscribe(durable()).await.unwrap();
        one.flow(100);
        settle().await;
        let left = world.clients.messages();
        assert_eq!(left.iter().map(|one| one.body.clone()).collect::<Vec<_>>(), numbers([35, 37, 38, 39]));
        ack(&one, positions(&left));
        assert_eq!(topic.subscription("s").unwrap().backlog(), 0);
    });
}

#[test]
fn a_topic_is_compacted_by_itself_if_it_is_to_be() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..20).await;
        topic.compact_if_due();
        assert_eq!(topic.compaction().status, CompactionStatus::NotRun);
        let threshold = topic.log().unwrap().bytes() / 2;
        topic.set_overrides(Overrides { compaction_threshold: Some(threshold), ..Overrides::default() });
        // Until then nothing goes that it needs.
        topic.trim(Retention::NONE).await.unwrap();
        topic.compact_if_due();
        settle().await;
        assert_eq!(topic.compaction().status, CompactionStatus::Success);
        assert_eq!(read(&world, &topic, reader(1, "a", true)).await, numbers(10..20));
        publish(&world, &topic, 20..25).await;
        topic.compact_if_due();
        assert_eq!(topic.compaction().status, CompactionStatus::Success, "that is too little");
    });
}

#[test]
fn an_empty_topic_has_nothing_to_compact() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        compact(&topic).await;
        let one = topic.subscribe(reader(1, "a", true)).await.unwrap();
        assert_eq!(topic.subscription("a").unwrap().last_message().await.unwrap().position, Position::EARLIEST);
        one.close();
        assert!(matches!(world.open_non_persistent().compact(), Err(Error::NotAllowed(_))));
    });
}

/// A batch of messages `key=value`.
fn batch(first: u64, messages: &[(&str, &str)]) -> (Outgoing, BytesMut) {
    let mut body = BytesMut::new();
    for (key, value) in messages {
        let single = SingleMessageMetadata {
            payload_size: value.len() as i32,
            partition_key: Some((*key).to_owned()),
            ..Default::default()
        };
        body.put_u32(single.encoded_len() as u32);
        single.encode_raw(&mut body);
        body.put_slice(value.as_bytes());
    }
    let size = messages.len() as i32;
    let metadata = MessageMetadata { sequence_id: first, num_messages_in_batch: Some(size), ..Default::default() };
    let mut payload = BytesMut::new();
    payload::put(&metadata, &body, &mut payload);
    (Outgoing { batch: Some(size), ..Outgoing::new(first) }, payload)
}

/// Clients in Java wait for the message that is said to be the last, and never see one that was compacted away.
#[test]
fn the_last_message_is_one_that_is_left() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        let a = world.producer(&topic, "a").await;
        for (first, messages) in [(0, &[("a", "1"), ("b", "1"), ("c", "1")][..]), (3, &[("b", ""), ("c", "")])] {
            let (message, payload) = batch(first, messages);
            world.send_bytes(&a, &message, &payload);
            settle().await;
        }
        let last = async |id, name, compacted| {
            let consumer = topic.subscribe(reader(id, name, compacted)).await.unwrap();
            let last = topic.subscription(name).unwrap().last_message().await.unwrap();
            consumer.close();
            (last.position.entry, last.batch_index, last.batch_size)
        };
        assert_eq!(last(1, "before", true).await, (1, 1, 2));
        compact(&topic).await;
        assert_eq!(last(2, "left", true).await, (0, 0, 3));
        assert_eq!(last(3, "all", false).await, (1, 1, 2));
    });
}

/// Opens a topic whose messages 25 to 34 exist only in the compacted ledger.
pub(crate) async fn trimmed_table(world: &World) -> Rc<Topic> {
    let topic = world.open().await;
    publish(world, &topic, 0..35).await;
    compact(&topic).await;
    topic.close().await.unwrap();
    let topic = world.open().await;
    topic.trim(Retention::NONE).await.unwrap();
    assert_eq!(topic.log().unwrap().ledgers(), []);
    topic
}

#[test]
fn admin_operations_see_messages_that_exist_only_in_the_compacted_ledger() {
    on_shard(async {
        let world = World::new().await;
        let topic = trimmed_table(&world).await;
        assert!(!topic.is_blank(), "a schema must be checked against these messages");
        let (first, last) = (topic.peek(1).await.unwrap().unwrap().0, topic.peek(10).await.unwrap().unwrap().0);
        assert_eq!(topic.last_position(), Some(last));
        assert_eq!(topic.first_published_at(0).await.unwrap(), first);

        let subscription =
            topic.create_subscription("s", plerion_topic::Start::Earliest, Default::default()).await.unwrap();
        assert_eq!(subscription.backlog(), 10);
        assert_eq!(topic.backlog_bytes(), topic.log().unwrap().compacted().unwrap().bytes);
        let durable = NewConsumer { durable: true, ..reader(1, "s", true) };
        assert_eq!(read(&world, &topic, durable).await, numbers(25..35));
    });
}

#[test]
fn mark_delete_advances_over_unacknowledged_entries_that_compaction_removed() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        publish(&world, &topic, 0..11).await;
        let one = topic.subscribe(NewConsumer { durable: true, ..reader(1, "s", true) }).await.unwrap();
        one.flow(100);
        settle().await;
        let all = positions(&world.clients.messages());
        ack(&one, [all[1]]);
        compact(&topic).await;
        ack(&one, all[2..].iter().copied());
        assert_eq!(topic.subscription("s").unwrap().mark_delete(), all[10]);
    });
}
