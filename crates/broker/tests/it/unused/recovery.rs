//! Deletion of inactive topics after a restart or crash.

use std::time::Duration;

use plerion_clock::ManualClock;
use plerion_topic::Start;

use super::{KEPT, TOPIC, make_keeping};
use crate::support::{World, name, producer};

const NOW_MS: u64 = 1_700_000_000_000;

#[tokio::test]
async fn empty_topic_expires_although_no_client_opens_it() {
    let clock = ManualClock::starting_at(NOW_MS);
    let world = World::with_clock(clock.clone(), &[]).await;
    let handle = world.handle();
    make_keeping(&world, -1).await;
    handle.create_subscription(&name("subscribed"), "s", Start::Latest, Default::default()).await.unwrap();
    for topic in [TOPIC, KEPT] {
        handle.create_topic(&name(topic), Default::default()).await.unwrap();
    }
    for topic in [TOPIC, KEPT, "subscribed"] {
        world.unload(topic).await;
    }
    assert_eq!(handle.tend_unused_topics().await.unwrap(), 1);
    let exists = async |topic| handle.resources().topics().has_log(&name(topic)).await.unwrap();
    assert!(exists(TOPIC).await);
    clock.advance(Duration::from_secs(120));
    world.until("the empty topic is deleted", async |_| !exists(TOPIC).await).await;
    assert!(exists(KEPT).await && exists("subscribed").await);
    world.stop().await;
}

#[tokio::test]
async fn abandoned_deletion_is_completed_or_rolled_back() {
    let clock = ManualClock::starting_at(NOW_MS);
    let world = World::with_clock(clock.clone(), &[]).await;
    let handle = world.handle();
    let topics = handle.resources().topics();
    let mut client = world.session().await;
    // The topic, whether its mark has a time, whether a partition exists, and its mark after recovery.
    let cases = [
        ("a", true, false, None),
        ("b", true, true, Some(false)),
        ("c", false, false, None),
        ("d", false, true, Some(true)),
    ];
    for (id, (topic, is_claimed, has_partition, _)) in (1..).zip(cases) {
        topics.create_partitioned(&name(topic), 2, Default::default()).await.unwrap();
        if has_partition {
            client.open_producer(producer(&format!("{topic}-partition-1"), id)).await;
        }
        let marked = topics.mark_deleted(&name(topic), true).await.unwrap();
        if is_claimed {
            topics.claim_deletion(&name(topic), &marked, NOW_MS).await.unwrap();
            assert!(topics.claim_deletion(&name(topic), &marked, NOW_MS).await.is_err(), "only one broker proceeds");
        }
    }
    handle.tend_unused_topics().await.unwrap();
    assert_eq!(topics.list_marked().await.unwrap().len(), cases.len(), "the deletions may still be running");
    clock.advance(Duration::from_secs(60));
    handle.tend_unused_topics().await.unwrap();
    for (topic, _, _, mark) in cases {
        assert_eq!(topics.partitioned(&name(topic)).await.unwrap().map(|found| found.deleted), mark, "{topic}");
    }
    world.stop().await;
}
