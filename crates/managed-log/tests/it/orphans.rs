//! Ledgers without a name, and those that only seem to have none.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::Bytes;
use plerion_ledger::{AppendError, AppendSink, Body, CreateOptions, Epoch, LedgerId};
use plerion_managed_log::{Error, Orphans, Properties, Rows};
use plerion_metadata::{Expect, MetadataStore, PutOptions};
use plerion_subscription::cursor::Cursor;

use crate::topic::Topic;
use crate::world::{BUNDLE, TOPIC, World, on_shard, settle};

/// The ledgers of a bundle and a topic whose rows never were.
async fn orphans(world: &World) -> Vec<LedgerId> {
    let before = world.context().store.list().await.unwrap();
    let lost = World { ledgers: world.ledgers.clone(), epoch: world.epoch, ..World::new() };
    let topic = Topic::open(&lost.bundle().await, TOPIC).await;
    topic.publish(["lost"]).await;
    subscribe(&topic, Properties::new()).await;
    let mut after = world.context().store.list().await.unwrap();
    after.retain(|id| !before.contains(id));
    assert!(!after.is_empty());
    after
}

async fn subscribe(topic: &Topic, properties: Properties) {
    let cursor = Cursor::new(topic.log.last_confirmed());
    topic.log.create_cursor("c", cursor.snapshot().into(), properties).await.unwrap();
    topic.events.cursors.borrow_mut().insert("c".into(), cursor);
}

/// Looks once, while the owners of `living` may make ledgers.
async fn look(world: &World, orphans: &mut Orphans, living: &[Epoch]) -> Result<Vec<LedgerId>, Error> {
    let context = world.context();
    let rows = Rows { metadata: &*context.metadata, topics: "/managed-ledgers", bundles: "/bundles" };
    let living: BTreeSet<Epoch> = living.iter().copied().collect();
    orphans.look(&*context.store, rows, &living, async || {}).await
}

/// Looks as often as it takes to be sure.
async fn sweep(world: &World) -> Result<Vec<LedgerId>, Error> {
    let mut orphans = Orphans::default();
    for _ in 0..2 {
        assert_eq!(look(world, &mut orphans, &[Epoch(world.epoch)]).await?, []);
    }
    look(world, &mut orphans, &[Epoch(world.epoch)]).await
}

#[test]
fn only_what_nobody_names_is_deleted() {
    on_shard(async {
        let mut world = World::new();
        let texts: Vec<_> = (0..12).map(|n| n.to_string()).collect();
        {
            let bundle = world.bundle().await;
            let topic = Topic::open(&bundle, TOPIC).await;
            topic.publish(&texts).await;
            let large = Properties::from([("large".to_owned(), "x".repeat(1 << 20))]);
            subscribe(&topic, large).await;
            topic.log.close().await.unwrap();
            // Its state is in a ledger of its own now, and the bundle's log has more to say of another one.
            let other = Topic::open(&bundle, "/managed-ledgers/public/default/persistent/other").await;
            subscribe(&other, Properties::new()).await;
        }
        let left = orphans(&world).await;
        world.crash(0, true);
        let before = world.ledger_count().await;
        // What a living owner makes is not for the sweep, named or not.
        let bundle = world.bundle().await;
        let new = Topic::open(&bundle, "/managed-ledgers/public/default/persistent/new").await;
        new.publish(["new"]).await;
        let unnamed = orphans(&world).await;
        assert_eq!(sweep(&world).await.unwrap(), left);
        assert!(world.ledger_count().await > before - left.len(), "{unnamed:?} and those of the new topic are there");
        assert_eq!(new.texts().await, ["new"]);
        let topic = Topic::open(&bundle, TOPIC).await;
        assert_eq!(topic.texts().await, texts);
        assert!(topic.events.cursors.borrow().contains_key("c"));
        let other = Topic::open(&bundle, "/managed-ledgers/public/default/persistent/other").await;
        assert!(other.events.cursors.borrow().contains_key("c"));
        // Once their owner is gone, nobody will name them.
        world.crash(0, true);
        assert_eq!(sweep(&world).await.unwrap(), unnamed);
    });
}

/// Whether there was a receipt.
#[derive(Default)]
struct Heard(Cell<bool>);

impl AppendSink for Heard {
    fn advanced(&self, _last: u64) {
        self.0.set(true);
    }

    fn failed(&self, _error: AppendError) {}
}

/// An owner that was stopped goes on where it was, and names what it had made.
#[test]
fn who_was_stopped_loses_nothing_that_it_has_a_receipt_for() {
    on_shard(async {
        let world = World::new();
        let _bundle = world.bundle().await;
        let context = world.context();
        let (stopped, heard) = (Epoch(world.epoch - 1), Rc::new(Heard::default()));
        let options = CreateOptions::default();
        let mut writer = context.store.create(stopped, options, heard.clone()).await.unwrap();
        let mut orphans = Orphans::default();
        for _ in 0..2 {
            assert_eq!(look(&world, &mut orphans, &[Epoch(world.epoch)]).await.unwrap(), []);
        }
        // It is there still, and takes nothing.
        assert!(context.store.list().await.unwrap().contains(&writer.ledger()));
        let _ = writer.append(Body::from(&b"late"[..]));
        settle().await;
        assert!(!heard.0.get(), "there is no receipt");
        // Had it been named by now, it would stay.
        assert_eq!(look(&world, &mut orphans, &[Epoch(world.epoch)]).await.unwrap(), [writer.ledger()]);
        assert!(orphans.is_empty());
    });
}

/// A row that cannot be understood may name any of them.
#[test]
fn nothing_is_deleted_beside_a_damaged_row() {
    for path in [TOPIC, BUNDLE] {
        on_shard(async {
            let mut world = World::new();
            let left = orphans(&world).await;
            world.crash(0, true);
            let damaged = Bytes::from_static(b"damaged");
            world.metadata.put(path, damaged, Expect::Any, PutOptions::PERSISTENT).await.unwrap();
            assert!(matches!(sweep(&world).await, Err(Error::Corrupt { .. })));
            assert_eq!(world.ledger_count().await, left.len());
        });
    }
}

/// Whoever lost the metadata may still find them.
#[test]
fn nothing_is_deleted_beside_metadata_that_name_nothing() {
    on_shard(async {
        let mut world = World::new();
        let left = orphans(&world).await;
        world.crash(0, true);
        assert_eq!(sweep(&world).await.unwrap(), []);
        assert_eq!(world.ledger_count().await, left.len());
    });
}

#[test]
fn suspect_is_cleared_when_its_owner_turns_out_to_be_alive() {
    on_shard(async {
        let world = World::new();
        let _bundle = world.bundle().await;
        let unreferenced = orphans(&world).await;
        let mut orphans = Orphans::default();
        look(&world, &mut orphans, &[]).await.unwrap();
        assert!(orphans.suspects().eq(unreferenced));
        look(&world, &mut orphans, &[Epoch(world.epoch)]).await.unwrap();
        assert!(orphans.is_empty());
    });
}
