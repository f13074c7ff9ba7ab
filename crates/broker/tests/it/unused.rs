//! Topics that nobody uses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use plerion_broker::AllowAll;
use plerion_clock::ManualClock;
use plerion_ledger::LedgerId;
use plerion_metadata::{Call, Fate};
use plerion_resources::policies::Retention;
use plerion_test_client::proto::command_subscribe::SubType;
use plerion_test_client::proto::schema::Type;
use plerion_test_client::proto::{CommandProducer, CommandSubscribe, Schema, ServerError};

use crate::support::{World, name, on_one_shard, producer, subscription};

mod recovery;

const TOPIC: &str = "persistent://public/default/unused";
const KEPT: &str = "persistent://public/kept/unused";

/// Makes a namespace whose messages are kept for so many minutes; −1 is for ever.
async fn make_keeping(world: &World, time_minutes: i32) {
    let namespaces = world.handle().resources().namespaces().clone();
    let policies = plerion_resources::policies::Policies {
        retention_policies: Some(Retention { time_minutes, size_mb: -1 }),
        ..Default::default()
    };
    namespaces.create(&"public/kept".parse().unwrap(), policies).await.unwrap();
}

#[test]
fn an_inactive_topic_goes_with_its_schemas_unless_its_messages_are_to_be_kept() {
    on_one_shard(&[("brokerDeleteInactiveTopicsFrequencySeconds", "1")], async |world| {
        make_keeping(world, -1).await;
        let mut client = world.session().await;
        for (topic, id) in [(KEPT, 1), (TOPIC, 2)] {
            let schema = Schema { name: "s".into(), r#type: Type::String as i32, ..Default::default() };
            client.open_producer(CommandProducer { schema: Some(schema), ..producer(topic, id) }).await;
            client.say(id, 0, "one").await;
        }
        drop(client);
        let handle = world.handle();
        world
            .until("the inactive topic is gone", async |_| {
                !handle.resources().topics().has_log(&name(TOPIC)).await.unwrap()
            })
            .await;
        world
            .until("so are its schemas", async |_| {
                handle.resources().schemas().latest(&name(TOPIC)).await.unwrap().is_none()
            })
            .await;
        assert!(handle.resources().topics().has_log(&name(KEPT)).await.unwrap());
        assert!(handle.topic_stats(&name(KEPT)).await.unwrap().storage_size > 0);
    });
}

#[test]
fn what_nobody_has_open_expires_and_gives_its_space_back() {
    on_one_shard(&[("ttlDurationDefaultInSeconds", "1")], async |world| {
        make_keeping(world, -1).await;
        let mut client = world.session().await;
        let mut ledgers = Vec::new();
        for (topic, id) in [(KEPT, 1), (TOPIC, 2)] {
            client.open_consumer(subscription(topic, "s", SubType::Shared, id)).await;
            client.open_producer(producer(topic, id)).await;
            ledgers.push(LedgerId(client.say(id, 0, "old").await.ledger));
        }
        drop(client);
        for topic in [KEPT, TOPIC] {
            world.until_attached(topic, 0, 0).await;
            world.unload(topic).await;
        }
        let handle = world.handle();
        world
            .until("its ledger is gone", async |world| {
                handle.tend_unused_topics().await.unwrap();
                world.ledgers.counts(ledgers[1]).is_none()
            })
            .await;
        assert!(world.ledgers.counts(ledgers[0]).is_some(), "retention keeps what has expired");
        assert_eq!(handle.tend_unused_topics().await.unwrap(), 0, "nothing is left to be done");
        let stats = handle.topic_stats(&name(KEPT)).await.unwrap();
        assert_eq!(stats.subscriptions["s"].msg_backlog, 0, "the message counts as consumed");
    });
}

/// Closing a topic for being idle does not take from it what it would have while it is open.
#[test]
fn messages_without_a_subscription_wait_for_one() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let clock = ManualClock::starting_at(1_700_000_000_000);
        let world = World::with_clock(clock.clone(), &[("brokerDeleteInactiveTopicsEnabled", "false")]).await;
        let mut client = world.session().await;
        let subscribed = format!("{TOPIC}-subscribed");
        client.open_consumer(subscription(&subscribed, "s", SubType::Shared, 1)).await;
        client.open_producer(producer(TOPIC, 1)).await;
        client.say(1, 0, "for whoever comes").await;
        drop(client);
        world.until_attached(TOPIC, 0, 0).await;
        world.until_attached(&subscribed, 0, 0).await;
        clock.advance(Duration::from_secs(900));
        world
            .until("the other topic is closed", async |world| world.handle().totals().await.unwrap().topics == 1)
            .await;
        world.handle().tend_unused_topics().await.unwrap();
        let mut late = world.session().await;
        late.open_consumer(subscription(TOPIC, "late", SubType::Exclusive, 1)).await;
        assert_eq!(late.take(1, 1).await[0].text(), "for whoever comes");
        world.stop().await;
    });
}

/// To have been opened by the broker alone is not to have been unused for long.
#[test]
fn a_closed_topic_is_not_deleted_before_its_time() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let clock = ManualClock::starting_at(1_700_000_000_000);
        let settings = [
            ("brokerDeleteInactiveTopicsMode", "delete_when_subscriptions_caught_up"),
            ("brokerDeleteInactiveTopicsMaxInactiveDurationSeconds", "604800"),
        ];
        let world = World::with_clock(clock.clone(), &settings).await;
        let mut client = world.session().await;
        client.open_consumer(subscription(TOPIC, "s", SubType::Shared, 1)).await;
        client.open_producer(producer(TOPIC, 1)).await;
        client.say(1, 0, "consumed").await;
        let message = client.take(1, 1).await[0].id();
        client.acknowledge(1, &[message]).await;
        drop(client);
        world.until_attached(TOPIC, 0, 0).await;
        world.unload(TOPIC).await;
        let handle = world.handle();
        assert_eq!(handle.tend_unused_topics().await.unwrap(), 1);
        assert!(handle.resources().topics().has_log(&name(TOPIC)).await.unwrap());
        clock.advance(Duration::from_secs(604_800));
        world
            .until("its time is over", async |_| !handle.resources().topics().has_log(&name(TOPIC)).await.unwrap())
            .await;
        world.stop().await;
    });
}

#[test]
fn an_empty_topic_goes_once_retention_lets_it() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let clock = ManualClock::starting_at(1_700_000_000_000);
        let world = World::with_clock(clock.clone(), &[]).await;
        make_keeping(&world, 10).await;
        let mut client = world.session().await;
        let volatile = "non-persistent://public/kept/unused";
        client.open_producer(producer(KEPT, 1)).await;
        client.open_producer(producer(volatile, 2)).await;
        client.open_consumer(subscription(TOPIC, "s", SubType::Shared, 1)).await;
        drop(client);
        for topic in [KEPT, volatile, TOPIC] {
            world.until_attached(topic, 0, 0).await;
        }
        clock.advance(Duration::from_secs(120));
        world
            .until("the other topics are closed", async |world| world.handle().totals().await.unwrap().topics == 1)
            .await;
        clock.advance(Duration::from_secs(600));
        let handle = world.handle();
        world.until("it is gone", async |_| !handle.resources().topics().has_log(&name(KEPT)).await.unwrap()).await;
        world.stop().await;
    });
}

#[test]
fn a_partitioned_topic_may_go_with_its_last_partition() {
    let settings = [
        ("brokerDeleteInactiveTopicsFrequencySeconds", "1"),
        ("brokerDeleteInactivePartitionedTopicMetadataEnabled", "true"),
    ];
    on_one_shard(&settings, async |world| {
        world.partition(TOPIC, 2).await;
        let mut client = world.session().await;
        client.open_producer(producer(&format!("{TOPIC}-partition-1"), 1)).await;
        drop(client);
        let handle = world.handle();
        let topics = handle.resources().topics();
        world.until("nothing is left", async |_| topics.partitioned(&name(TOPIC)).await.unwrap().is_none()).await;
    });
}

#[test]
fn a_partitioned_topic_that_cannot_go_yet_may_be_used_again() {
    on_one_shard(&[], async |_| {
        // It is made, marked, not deleted, and loses its mark.
        let writes = Arc::new(AtomicUsize::new(0));
        let count = writes.clone();
        let settings = [
            ("brokerDeleteInactiveTopicsFrequencySeconds", "1"),
            ("brokerDeleteInactivePartitionedTopicMetadataEnabled", "true"),
        ];
        let world = World::with_fate_and(&settings, Arc::new(AllowAll), move |call| match call {
            Call::Write(path) if path.starts_with("/admin/partitioned-topics") => {
                if count.fetch_add(1, Ordering::Relaxed) == 2 { Fate::Refused } else { Fate::Done }
            }
            _ => Fate::Done,
        })
        .await;
        let handle = world.handle();
        world.partition(TOPIC, 1).await;
        let mut client = world.session().await;
        client.open_producer(producer(&format!("{TOPIC}-partition-0"), 1)).await;
        drop(client);
        let is_usable = async |_: &World| {
            writes.load(Ordering::Relaxed) > 3
                && !handle.resources().topics().partitioned(&name(TOPIC)).await.unwrap().unwrap().deleted
        };
        world.until("it has no mark", is_usable).await;
        world.stop().await;
    });
}

#[test]
fn a_topic_whose_log_failed_takes_new_subscriptions_once_it_can() {
    on_one_shard(&[], async |world| {
        let mut client = world.session().await;
        client.open_producer(producer(TOPIC, 1)).await;
        client.say(1, 0, "kept").await;
        world.ledgers.fail_writers("disk full");
        world
            .until("the topic is told", async |world| {
                world.handle().topic_stats(&name(TOPIC)).await.unwrap().publishers.is_empty()
            })
            .await;
        drop(client);
        let mut again = world.session().await;
        let mut id = 0;
        let attach = async {
            loop {
                id += 1;
                match again
                    .try_ask(|request_id| plerion_test_client::proto::CommandSubscribe {
                        request_id,
                        ..subscription(TOPIC, "new", SubType::Shared, id)
                    })
                    .await
                {
                    Ok(_) => return,
                    Err(error) => assert!(
                        matches!(error.code(), Some(ServerError::PersistenceError | ServerError::ServiceNotReady)),
                        "{error}"
                    ),
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), attach).await.expect("it attaches");
    });
}

#[test]
fn a_topic_opened_while_its_bundle_is_unloaded_keeps_acknowledgements() {
    on_one_shard(&[], async |world| {
        let mut client = world.session().await;
        client.open_consumer(subscription(TOPIC, "s", SubType::Shared, 1)).await;
        drop(client);
        for round in 0..20 {
            world.unload(TOPIC).await;
            let handle = world.handle();
            let namespace = "public/default".parse().unwrap();
            let unloading = tokio::spawn(async move { handle.unload_namespace(&namespace).await });
            // It is opened before, during or after that.
            let _ = world.handle().topic_stats(&name(TOPIC)).await;
            unloading.await.unwrap().unwrap();
            let handle = world.handle();
            let fresh = format!("fresh-{round}");
            handle
                .create_subscription(&name(TOPIC), &fresh, plerion_topic::Start::Latest, Default::default())
                .await
                .expect("the state log takes changes");
        }
    });
}

#[test]
fn a_topic_that_keeps_nothing_comes_into_being_by_the_rules() {
    on_one_shard(&[("allowAutoTopicCreation", "false")], async |world| {
        let mut client = world.session().await;
        let volatile = "non-persistent://public/default/t";
        let refused = client.try_ask(|request_id| CommandProducer { request_id, ..producer(volatile, 1) }).await;
        assert_eq!(refused.err().and_then(|error| error.code()), Some(ServerError::TopicNotFound));
        assert!(world.handle().partitions(&name(volatile), true).await.unwrap_err().is_absence());
        world.handle().open_topic(&name(volatile)).await.unwrap();
        assert_eq!(world.handle().partitions(&name(volatile), true).await.unwrap(), 0);
        client.open_producer(producer(volatile, 2)).await;
    });
    let partitioned = [("allowAutoTopicCreationType", "partitioned"), ("defaultNumPartitions", "3")];
    on_one_shard(&partitioned, async |world| {
        let made = world.handle().partitions(&name("non-persistent://public/default/t"), true).await.unwrap();
        assert_eq!(made, 3);
    });
}

#[test]
fn a_namespace_that_is_being_deleted_gets_no_new_topic() {
    on_one_shard(&[], async |world| {
        let namespace = "public/default".parse().unwrap();
        let mark = |policies: &mut plerion_resources::policies::Policies| {
            policies.deleted = true;
            Ok(())
        };
        world.handle().resources().namespaces().update(&namespace, mark).await.unwrap();
        world.handle().policies_changed(&namespace).await.unwrap();
        let mut client = world.session().await;
        for (id, topic) in [TOPIC, "non-persistent://public/default/t"].into_iter().enumerate() {
            let opening = |request_id| CommandProducer { request_id, ..producer(topic, id as u64) };
            let refused = client.try_ask(opening).await.err().and_then(|error| error.code());
            assert_eq!(refused, Some(ServerError::TopicNotFound), "{topic}");
        }
        assert!(!world.handle().resources().topics().has_log(&name(TOPIC)).await.unwrap());
    });
}

/// Where the test may have to wait for a store that takes its time.
const LATE: Duration = Duration::from_millis(300);

#[test]
fn who_comes_while_an_unused_topic_is_closed_gets_in() {
    on_one_shard(&[], async |_| {
        let (coming, mut comes) = tokio::sync::watch::channel(false);
        let world = World::with_fate(move |call| {
            // The topic is found open, and only then the schema of the producer is stored.
            let is_schema = matches!(call, Call::Write(path) if path.starts_with("/schemas"));
            if is_schema && !coming.send_replace(true) { Fate::Late(LATE) } else { Fate::Done }
        })
        .await;
        let mut client = world.session().await;
        client.open_producer(producer(TOPIC, 1)).await;
        let schema = Schema { name: "s".into(), r#type: Type::String as i32, ..Default::default() };
        let second = client.open_producer(CommandProducer { schema: Some(schema), ..producer(TOPIC, 2) });
        let close = async {
            comes.wait_for(|comes| *comes).await.unwrap();
            world.unload(TOPIC).await;
        };
        tokio::join!(second, close);
        client.say(2, 0, "in").await;
        world.stop().await;
    });
}

#[test]
fn a_consumer_that_must_not_make_its_topic_does_not_bring_a_deleted_one_back() {
    on_one_shard(&[], async |_| {
        let (coming, mut comes) = tokio::sync::watch::channel(false);
        let world = World::with_fate(move |call| {
            // The topic is found open, and only then its schema is looked up.
            let is_schema = matches!(call, Call::Read(path) if path.starts_with("/schemas"));
            if is_schema && !coming.send_replace(true) { Fate::Late(LATE) } else { Fate::Done }
        })
        .await;
        let mut client = world.session().await;
        client.open_producer(producer(TOPIC, 1)).await;
        client.close_producer(1).await.unwrap();
        let schema = Schema { name: "s".into(), r#type: Type::String as i32, ..Default::default() };
        let only_there = CommandSubscribe {
            schema: Some(schema),
            force_topic_creation: Some(false),
            ..subscription(TOPIC, "s", SubType::Exclusive, 1)
        };
        let refused = client.refused_consumer(only_there);
        let delete = async {
            comes.wait_for(|comes| *comes).await.unwrap();
            world.handle().delete_topic(&name(TOPIC), true).await.unwrap();
        };
        let ((code, _), ()) = tokio::join!(refused, delete);
        assert_eq!(code, ServerError::TopicNotFound);
        world.stop().await;
    });
}

#[test]
fn a_topic_that_is_closed_before_it_can_be_deleted_is_deleted_all_the_same() {
    on_one_shard(&[], async |_| {
        let is_slow = Arc::new(AtomicBool::new(false));
        let slow = is_slow.clone();
        let world = World::with_fate(move |call| match call {
            Call::Read(path) if path.contains("unused") && slow.load(Ordering::Relaxed) => Fate::Late(LATE),
            _ => Fate::Done,
        })
        .await;
        world.handle().create_topic(&name(TOPIC), Default::default()).await.unwrap();
        world.unload(TOPIC).await;
        is_slow.store(true, Ordering::Relaxed);
        let (handle, topic) = (world.handle(), name(TOPIC));
        // Whether it is there is looked up first, but for the deletion: both wait for it to be opened, and the unload is first.
        let open = async { handle.topic_stats(&topic).await };
        let unload = async {
            tokio::time::sleep(LATE / 4).await;
            handle.unload_topic(&topic).await
        };
        let delete = async {
            tokio::time::sleep(LATE + LATE / 2).await;
            handle.delete_topic(&topic, false).await
        };
        let (_, unloaded, deleted) = tokio::join!(open, unload, delete);
        unloaded.unwrap();
        deleted.unwrap();
        assert!(!handle.resources().topics().has_log(&topic).await.unwrap());
        world.stop().await;
    });
}

#[test]
fn what_an_interrupted_deletion_has_left_goes_with_the_next_attempt() {
    on_one_shard(&[], async |_| {
        let fails = Arc::new(AtomicBool::new(false));
        let failing = fails.clone();
        let world = World::with_fate(move |call| match call {
            Call::Write(path) if path.starts_with("/schemas") && failing.load(Ordering::Relaxed) => Fate::Refused,
            _ => Fate::Done,
        })
        .await;
        let mut client = world.session().await;
        let schema = Schema { name: "s".into(), r#type: Type::String as i32, ..Default::default() };
        client.open_producer(CommandProducer { schema: Some(schema), ..producer(TOPIC, 1) }).await;
        client.close_producer(1).await.unwrap();
        let (handle, topic) = (world.handle(), name(TOPIC));
        fails.store(true, Ordering::Relaxed);
        assert!(!handle.delete_topic(&topic, false).await.unwrap_err().is_absence());
        fails.store(false, Ordering::Relaxed);
        assert!(handle.delete_topic(&topic, false).await.unwrap_err().is_absence());
        assert_eq!(handle.resources().schemas().latest(&topic).await.unwrap(), None);
        world.stop().await;
    });
}
