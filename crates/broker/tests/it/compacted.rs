//! Maintenance and admin operations on compacted topics.

use plerion_test_client::Outgoing;
use plerion_test_client::proto::CommandSubscribe;
use plerion_test_client::proto::command_subscribe::SubType;
use plerion_topic::CompactionStatus;

use crate::support::{World, name, on_one_shard, producer, subscription};

const TABLE: &str = "persistent://public/default/table";
const PLAIN: &str = "persistent://public/default/plain";

async fn compact(world: &World) {
    let (handle, table) = (world.handle(), name(TABLE));
    handle.compact_topic(&table).await.unwrap();
    world
        .until("compacted", async |_| handle.compaction(&table).await.unwrap().status == CompactionStatus::Success)
        .await;
}

#[test]
fn idle_compacted_topic_is_not_deleted_as_inactive() {
    on_one_shard(&[("brokerDeleteInactiveTopicsFrequencySeconds", "1")], async |world| {
        let mut client = world.session().await;
        client.open_producer(producer(TABLE, 1)).await;
        client.publish_and_wait(1, 0, &Outgoing::new("it", 0, "kept").key("a").payload()).await.unwrap();
        compact(world).await;
        client.close_producer(1).await.unwrap();
        // A topic that became idle later is deleted in the same round at the earliest.
        client.open_producer(producer(PLAIN, 2)).await;
        client.close_producer(2).await.unwrap();
        world.until("deleted", async |world| world.handle().require_topic(&name(PLAIN)).await.is_err()).await;

        world.handle().require_topic(&name(TABLE)).await.unwrap();
        let reader = subscription(TABLE, "view", SubType::Exclusive, 1);
        client.open_consumer(CommandSubscribe { read_compacted: Some(true), ..reader }).await;
        assert_eq!(client.take(1, 1).await[0].text(), "kept");
    });
}
