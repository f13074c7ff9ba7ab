//! A bundle that goes from one broker to another while clients use it.

use std::rc::Rc;
use std::time::Duration;

use plerion_ledger::Epoch;
use plerion_managed_log::Retention;
use plerion_subscription::Position;
use plerion_subscription::dispatcher::Kind;
use plerion_topic::transfer::{Changes, Sealed, Source, Standby};
use plerion_topic::{Bundle, Consumer, Error, NewConsumer, Topic};
use plerion_wire::proto::base_command::Type;

use crate::compaction;
use crate::message::{Outgoing, ack, ack_up_to, ack_with_request};
use crate::recorder::Said;
use crate::world::{Life, World, consumer, on_shard, producer, settle};

mod crashes;
mod races;
mod relay;
mod split;

/// A move on its way.
struct Move {
    source: Rc<Source>,
    changes: Changes,
    standby: Standby,
    applied: u64,
    clients: Rc<crate::recorder::Recorder>,
    context: Rc<plerion_topic::Context>,
}

impl Move {
    async fn begin(world: &World, bundle: &Rc<Bundle>) -> Self {
        let (source, mut changes) = Source::begin(bundle.clone());
        let snapshot = changes.next().await.unwrap().unwrap();
        let (clients, context) = world.broker();
        let base = bundle.state_log.owner();
        let (standby, next) = Standby::import(context.clone(), world.logs(), base, snapshot).await.unwrap();
        source.link(next).await.unwrap();
        Self { source, changes, standby, applied: 0, clients, context }
    }

    /// Applies every change up to the seal.
    async fn cut(&mut self) -> Sealed {
        let sealed = self.source.cut().await.unwrap();
        while let Some(change) = self.changes.next().await {
            self.standby.apply(change.unwrap()).unwrap();
            self.applied += 1;
        }
        assert_eq!(self.applied, sealed.changes);
        sealed
    }

    /// The new owner, which serves; the clients of the old one are not told yet.
    fn commit(self, epoch: u64, sealed: Sealed) -> (Rc<Source>, Life, Vec<Rc<Topic>>) {
        self.source.give_up();
        let serving = self.standby.serve(Epoch(epoch), sealed.seal).unwrap();
        (self.source, Life { clients: self.clients, context: self.context, bundle: serving.bundle }, serving.topics)
    }
}

async fn attach(life: &Life, topic: &Rc<Topic>, kind: Kind, id: u64, permits: u32) -> Rc<Consumer> {
    let consumer = topic.subscribe(consumer(id, "s", kind)).await.unwrap();
    consumer.answered();
    consumer.flow(permits);
    settle().await;
    assert!(life.context.consumers.get(consumer.key).is_some());
    consumer
}

fn receipts(said: &[Said]) -> Vec<u64> {
    let receipt = |said: &Said| if let Said::Receipt { sequence, .. } = said { Some(*sequence) } else { None };
    said.iter().filter_map(receipt).collect()
}

#[test]
fn a_topic_goes_on_where_its_owner_stopped() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        topic.set_deduplication(true).await.unwrap();
        let one = world.producer(&topic, "p").await;
        let reader = world.consumer(&topic, Kind::Shared, 1, 6).await;
        world.publish(&one, 0..10).await;
        let delivered = world.clients.messages();
        assert_eq!(delivered.len(), 6);
        ack(&reader, [delivered[0].position]);

        let mut moving = Move::begin(&world, &world.bundle).await;
        world.publish(&one, 10..20).await;
        ack(&reader, [delivered[1].position]);
        let sealed = moving.cut().await;
        assert_eq!(receipts(&world.clients.take()), (0..20).collect::<Vec<_>>());
        world.publish(&one, 20..25).await;
        assert_eq!(world.clients.take(), [], "they wait");
        reader.flow(100);
        ack(&reader, [delivered[2].position]);
        settle().await;
        assert_eq!(world.clients.take(), [], "nothing is handed out");

        let (source, life, topics) = moving.commit(2, sealed);
        source.release(Some("b"), Duration::ZERO).await;
        let said = world.clients.take();
        assert!(matches!(said[..], [Said::ProducerClosed { .. }, Said::ConsumerClosed { .. }]), "{said:?}");
        assert_eq!(world.clients.reserved.get(), 0);
        let late = source.next_ack().await;
        life.bundle.take_ack(late.bytes.clone()).await.unwrap();

        let topic = &topics[0];
        let again = topic.attach(producer(1, 1, "p")).await.unwrap();
        assert_eq!(again.success().last_sequence_id, Some(19));
        for number in 18..30 {
            life.send(&again, &Outgoing::new(number));
        }
        settle().await;
        let said = life.clients.take();
        assert_eq!(receipts(&said), (18..30).collect::<Vec<_>>());
        let places: Vec<_> = said
            .iter()
            .map(|said| if let Said::Receipt { position, .. } = said { *position } else { panic!() })
            .collect();
        assert_eq!(places[..2], [Position::EARLIEST; 2], "stored by the owner before");
        assert!(places[2].entry == 0, "in the ledger that was made for it");

        let other = attach(&life, topic, Kind::Shared, 2, 100).await;
        let got = life.clients.bodies();
        assert_eq!(got, (6..30).map(|n| n.to_string()).collect::<Vec<_>>(), "what the first one has is kept for it");
        attach(&life, topic, Kind::Shared, 1, 100).await;
        assert_eq!(life.clients.bodies(), ["3", "4", "5"]);
        drop(other);
    });
}

#[test]
fn a_move_that_comes_to_nothing_leaves_no_trace() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        let one = world.producer(&topic, "p").await;
        let reader = world.consumer(&topic, Kind::Shared, 1, 100).await;
        world.publish(&one, 0..5).await;
        world.clients.take();
        let ledgers = world.ledgers.shard();
        for attempt in 0..3 {
            let mut moving = Move::begin(&world, &world.bundle).await;
            let _ = moving.cut().await;
            world.publish(&one, attempt * 10 + 10..attempt * 10 + 20).await;
            ack_with_request(&reader, [Position::new(i64::MAX, 0)], attempt);
            settle().await;
            assert_eq!(world.clients.take(), []);
            moving.source.stop();
            moving.standby.discard().await;
            world.pass(Duration::from_millis(50)).await;
            let said = world.clients.take();
            assert_eq!(receipts(&said), (attempt * 10 + 10..attempt * 10 + 20).collect::<Vec<_>>());
            assert_eq!(said.iter().filter(|said| matches!(said, Said::Message(_))).count(), 10);
            let answers = said
                .iter()
                .filter(|said| matches!(said, Said::Command { command, .. } if command.r#type() == Type::AckResponse));
            assert_eq!(answers.count(), 1);
        }
        // The topic's and the state log's.
        assert!(ledgers.list().await.unwrap().len() <= 8);
        topic.close().await.unwrap();
        world.bundle.state_log.close().await.unwrap();
        let topic = world.owner(2).await.open("t").await.unwrap();
        assert_eq!(topic.subscription("s").unwrap().backlog(), 35);
    });
}

#[test]
fn names_and_exclusive_access_are_kept_for_their_producers() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        let exclusive = |on, name: &str| plerion_topic::NewProducer {
            access: plerion_wire::proto::ProducerAccessMode::Exclusive,
            ..producer(on, on, name)
        };
        topic.attach(exclusive(1, "mine")).await.unwrap();
        let mut moving = Move::begin(&world, &world.bundle).await;
        let sealed = moving.cut().await;
        let (source, _life, topics) = moving.commit(2, sealed);
        source.release(None, Duration::ZERO).await;
        let topic = &topics[0];
        assert!(topic.attach(exclusive(2, "other")).await.is_err(), "the owner is expected");
        let back = topic.attach(exclusive(1, "mine")).await.unwrap();
        assert!(back.is_ready());
        back.abandon();
        assert!(topic.attach(exclusive(2, "other")).await.is_ok());
    });
}

#[test]
fn who_does_not_come_back_is_not_waited_for_long() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        let one = world.producer(&topic, "p").await;
        world.consumer(&topic, Kind::Exclusive, 1, 100).await;
        world.publish(&one, 0..5).await;
        let mut moving = Move::begin(&world, &world.bundle).await;
        let sealed = moving.cut().await;
        let (source, life, topics) = moving.commit(2, sealed);
        source.release(None, Duration::ZERO).await;
        assert!(topics[0].subscribe(consumer(2, "s", Kind::Exclusive)).await.is_err());
        world.pass(Duration::from_secs(4)).await;
        attach(&life, &topics[0], Kind::Exclusive, 2, 100).await;
        assert_eq!(life.clients.bodies(), ["0", "1", "2", "3", "4"]);
        topics[0].attach(producer(7, 7, "p")).await.unwrap();
    });
}

#[test]
fn nothing_is_left_of_owners_before() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        let one = world.producer(&topic, "p").await;
        let reader = world.consumer(&topic, Kind::Shared, 1, 100).await;
        world.publish(&one, 0..5).await;
        ack(&reader, [world.clients.messages()[0].position]);
        let mut bundle = world.bundle.clone();
        let mut lives = Vec::new();
        for epoch in 2..8 {
            let mut moving = Move::begin(&world, &bundle).await;
            let sealed = moving.cut().await;
            let (source, life, topics) = moving.commit(epoch, sealed);
            source.release(None, Duration::ZERO).await;
            let one = topics[0].attach(producer(1, 1, "p")).await.unwrap();
            life.send(&one, &Outgoing::new(epoch * 10));
            // Half of them move on before the owner before is settled.
            world.pass(Duration::from_secs(if epoch % 2 == 0 { 1 } else { 10 })).await;
            assert_eq!(receipts(&life.clients.take()), [epoch * 10]);
            bundle = life.bundle.clone();
            lives.push((life, topics));
        }
        world.pass(Duration::from_secs(10)).await;
        let (life, topics) = lives.last().unwrap();
        assert_eq!(life.bundle.state_log.stats().ledgers, 1);
        assert_eq!(topics[0].subscription("s").unwrap().backlog(), 10);
        let ledgers = topics[0].log().unwrap().ledgers();
        assert!(ledgers[..ledgers.len() - 1].iter().all(|ledger| ledger.sealed_ms.is_some()), "{ledgers:?}");
        assert_eq!(world.ledgers.shard().list().await.unwrap().len(), ledgers.len() + 1);
    });
}

#[test]
fn a_cut_that_is_undone_ends_although_entries_are_under_way() {
    for gives_up in [false, true] {
        on_shard(async {
            let world = World::new().await;
            let topic = world.open().await;
            let one = world.producer(&topic, "p").await;
            world.publish(&one, 0..5).await;
            let moving = Move::begin(&world, &world.bundle).await;
            world.ledgers.hold();
            world.publish(&one, 5..6).await;
            let source = moving.source.clone();
            let cut = tokio::task::spawn_local(async move { source.cut().await.is_ok() });
            settle().await;
            if gives_up {
                moving.source.give_up();
            } else {
                assert!(moving.source.resume());
            }
            world.ledgers.release();
            assert!(!cut.await.unwrap());
        });
    }
}

#[test]
fn acknowledgements_reach_the_next_owner_when_the_topic_is_gone_here() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        let one = world.producer(&topic, "p").await;
        let reader = world.consumer(&topic, Kind::Shared, 1, 100).await;
        world.publish(&one, 0..3).await;
        let delivered = world.clients.messages();
        let mut moving = Move::begin(&world, &world.bundle).await;
        let sealed = moving.cut().await;
        let (source, life, topics) = moving.commit(2, sealed);
        source.release(Some("b"), Duration::ZERO).await;
        drop((one, topic));
        world.clients.take();
        ack_with_request(&reader, [delivered[0].position], 7);
        let late = source.next_ack().await;
        let taken = life.bundle.take_ack(late.bytes.clone()).await;
        late.answer(taken.map_err(|error| error.to_string()));
        assert_eq!(world.clients.commands(Type::AckResponse).len(), 1);
        assert_eq!(topics[0].subscription("s").unwrap().backlog(), 2);
    });
}

/// Lets the standby follow what has happened.
async fn follow(world: &World, moving: &mut Move) {
    world.pass(Duration::from_millis(30)).await;
    while let Ok(Some(change)) = tokio::time::timeout(Duration::from_millis(30), moving.changes.next()).await {
        moving.standby.apply(change.unwrap()).unwrap();
        moving.applied += 1;
    }
}

#[test]
fn a_topic_that_comes_and_goes_while_its_bundle_moves_goes_on() {
    for is_seen_closed in [false, true] {
        on_shard(async {
            let world = World::new().await;
            let topic = world.open().await;
            let one = world.producer(&topic, "p").await;
            let reader = world.consumer(&topic, Kind::Shared, 1, 100).await;
            world.publish(&one, 0..4).await;
            let mut moving = Move::begin(&world, &world.bundle).await;
            ack(&reader, [world.clients.messages()[0].position]);
            follow(&world, &mut moving).await;
            topic.close().await.unwrap();
            if is_seen_closed {
                follow(&world, &mut moving).await;
            }
            let topic = world.open().await;
            let reader = world.consumer(&topic, Kind::Shared, 1, 100).await;
            ack(&reader, [world.clients.messages()[0].position]);
            follow(&world, &mut moving).await;

            let sealed = moving.cut().await;
            let (source, life, topics) = moving.commit(2, sealed);
            source.release(None, Duration::ZERO).await;
            let one = topics[0].attach(producer(1, 1, "p")).await.unwrap();
            // By then what the owner before has left is settled.
            world.pass(Duration::from_secs(10)).await;
            topics[0].subscription("s").unwrap().delete().await.unwrap();
            life.send(&one, &Outgoing::new(4));
            settle().await;
            assert_eq!(receipts(&life.clients.take()), [4]);
        });
    }
}

#[test]
fn what_a_topic_that_fails_had_acknowledged_is_not_forgotten() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        let one = world.producer(&topic, "p").await;
        let reader = world.consumer(&topic, Kind::Shared, 1, 100).await;
        world.publish(&one, 0..4).await;
        let delivered = world.clients.messages();
        world.ledgers.refuse_appends(Some("full"));
        world.publish(&one, 4..5).await;
        world.ledgers.refuse_appends(None);
        assert!(topic.failure().is_some());
        ack(&reader, [delivered[0].position, delivered[1].position]);
        world.pass(Duration::from_millis(100)).await;

        let mut moving = Move::begin(&world, &world.bundle).await;
        let sealed = moving.cut().await;
        let (source, life, topics) = moving.commit(2, sealed);
        source.release(None, Duration::ZERO).await;
        assert_eq!(topics.len(), 0);
        let topic = life.open("t").await.unwrap();
        assert_eq!(topic.subscription("s").unwrap().backlog(), 2);
    });
}

#[test]
fn what_compaction_left_is_read_on_after_a_move() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        compaction::publish(&world, &topic, 0..40).await;
        compaction::compact(&topic).await;
        topic.trim(Retention::NONE).await.unwrap();
        let durable = || NewConsumer { read_compacted: true, ..consumer(1, "s", Kind::Failover) };
        let one = topic.subscribe(durable()).await.unwrap();
        one.flow(100);
        settle().await;
        let delivered = world.clients.messages();
        assert_eq!(delivered.len(), 10);
        ack_up_to(&one, delivered[1].position);
        world.pass(Duration::from_millis(100)).await;

        let mut moving = Move::begin(&world, &world.bundle).await;
        let sealed = moving.cut().await;
        let (source, life, topics) = moving.commit(2, sealed);
        source.release(None, Duration::ZERO).await;
        topics[0].subscribe(durable()).await.unwrap().flow(100);
        settle().await;
        let left: Vec<_> = delivered[2..].iter().map(|message| message.body.clone()).collect();
        assert_eq!(life.clients.bodies(), left);
    });
}

#[test]
fn a_topic_that_is_finding_out_what_it_has_does_not_move() {
    on_shard(async {
        let world = World::new().await;
        let topic = world.open().await;
        let one = world.producer(&topic, "p").await;
        let moving = Move::begin(&world, &world.bundle).await;
        world.ledgers.hold();
        world.publish(&one, 0..1).await;
        let finding = tokio::task::spawn_local(async move { topic.set_deduplication(true).await.is_ok() });
        settle().await;
        assert!(matches!(moving.source.cut().await, Err(Error::NotServing(_))));
        assert!(moving.source.resume());
        world.ledgers.release();
        assert!(finding.await.unwrap());
    });
}
