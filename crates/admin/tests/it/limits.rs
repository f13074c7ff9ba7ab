//! Size limits and validation of stored input.

use std::sync::Arc;

use plerion_broker::AllowAll;
use plerion_metadata::{Expect, PutOptions};
use serde_json::json;

use crate::client::Client;
use crate::world::World;

const NAMESPACE: &str = "/admin/v2/namespaces/public/default";
const TOPICS: &str = "/admin/v2/persistent/public/default";

/// Writes a record past all validation, as version 0.1.0 could.
async fn store(world: &World, path: &str, record: impl Into<bytes::Bytes>) {
    world.metadata.put(path, record.into(), Expect::Any, PutOptions::PERSISTENT).await.unwrap();
}

fn nested(depth: usize) -> String {
    format!("{}1{}", r#"{"a":"#.repeat(depth), "}".repeat(depth))
}

#[tokio::test]
async fn new_names_are_limited() {
    let world = World::start().await;
    for (letter, template, body, limit) in [
        ("a", "tenants/X", "", 255),
        ("a", "clusters/X", "{}", 255),
        ("a", "namespaces/public/X", "", 255),
        ("a", "persistent/public/default/X", "", 1024),
        ("b", "persistent/public/default/X/partitions", "2", 1024),
        ("c", "persistent/public/default/X/subscription/s", "", 1024),
        ("d", "non-persistent/public/default/X", "", 1024),
    ] {
        for (length, status) in [(limit, 204), (limit + 1, 412)] {
            let path = format!("/admin/v2/{}", template.replace('X', &letter.repeat(length)));
            assert_eq!(world.put(&path, body).await.status, status, "{template} with {length} bytes");
        }
    }
    let too_many = world.put(&format!("{TOPICS}/p/partitions"), "5000000000").await;
    assert_eq!(too_many.reason(), "Number of partitions should be less than or equal to 65536");
}

#[tokio::test]
async fn commands_with_oversized_names_are_rejected() {
    let world = World::start().await;
    let mut client = Client::connect(&world).await;
    for (length, limit) in [(1_025, "the limit is 1024"), (1_100_000, "the limit is 65536")] {
        assert!(client.try_produce(&"x".repeat(length), 1).await.unwrap_err().ends_with(limit));
    }
    let error = client.try_subscribe("t", &"x".repeat(70_000), 1).await.unwrap_err();
    assert!(error.starts_with("Subscription name is too long"), "{error}");
    assert_eq!(world.get(TOPICS).await.json(), json!([]));
}

#[tokio::test]
async fn existing_topic_with_a_long_name_stays_usable() {
    let world = World::start().await;
    let name = "x".repeat(3_000);
    let record = format!("/admin/partitioned-topics/public/default/persistent/{name}");
    store(&world, &record, r#"{"partitions":65536}"#).await;
    for path in
        [TOPICS.to_owned(), format!("{TOPICS}/{name}/partitioned-stats"), format!("{TOPICS}/{name}/subscriptions")]
    {
        assert!(world.get(&path).await.reason().ends_with("delete it"));
    }

    store(&world, &record, r#"{"partitions":2}"#).await;
    let mut client = Client::connect(&world).await;
    client.produce(&format!("{name}-partition-1")).await;
    client.publish(b"hello", None).await;
    assert_eq!(world.put(&format!("{TOPICS}/{name}/subscription/s"), "").await.status, 204);
    assert_eq!(world.delete(&format!("{TOPICS}/{name}/partitions?force=true")).await.status, 204);
}

#[tokio::test]
async fn properties_are_limited_in_total() {
    let world = World::start().await;
    let property = |key: &str, bytes| json!({ key: "x".repeat(bytes) });
    assert_eq!(world.put(&format!("{TOPICS}/t"), &property("a", 70_000).to_string()).await.status, 412);
    assert_eq!(world.put(&format!("{TOPICS}/t"), &property("a", 40_000).to_string()).await.status, 204);
    for (key, status) in [("a", 204), ("b", 412)] {
        assert_eq!(
            world.put(&format!("{TOPICS}/t/properties"), &property(key, 40_000).to_string()).await.status,
            status
        );
    }
    let body = json!({ "partitions": 1, "properties": property("a", 70_000) }).to_string();
    for path in ["p/partitions", "t/subscription/s"] {
        assert_eq!(world.put(&format!("{TOPICS}/{path}"), &body).await.status, 412, "{path}");
    }
}

#[tokio::test]
async fn invalid_policy_is_rejected_alone_and_in_a_new_namespace() {
    let world = World::with(&[("maxNumPartitionsPerPartitionedTopic", "3")], Arc::new(AllowAll)).await;
    let before = world.get(NAMESPACE).await.json();
    let five_partitions = r#"{"allowAutoTopicCreation":true,"topicType":"partitioned","defaultNumPartitions":5}"#;
    for (name, key, value, status) in [
        ("autoTopicCreation", "autoTopicCreationOverride", five_partitions, 406),
        ("delayedDelivery", "delayed_delivery_policies", r#"{"active":"no"}"#, 400),
        ("entryFilters", "entryFilters", r#"{"entryFilterNames":[]}"#, 400),
        ("offloadPolicies", "offload_policies", r#"{"managedLedgerOffloadThresholdInBytes":"big"}"#, 400),
        ("offloadPolicies", "offload_policies", &nested(127), 400),
        ("messageTTL", "message_ttl_in_seconds", "-1", 412),
        ("retention", "retention_policies", r#"{"retentionTimeInMinutes":-7,"retentionSizeInMB":0}"#, 400),
        ("persistence", "persistence", r#"{"bookkeeperEnsemble":600}"#, 400),
        ("subscriptionAuthMode", "subscription_auth_mode", r#""Prefx""#, 400),
    ] {
        assert_eq!(world.post(&format!("{NAMESPACE}/{name}"), value).await.status, status, "{name}");
        let created = world.put("/admin/v2/namespaces/public/new", &format!(r#"{{"{key}":{value}}}"#)).await;
        assert_eq!(created.status, status, "{key}");
    }
    assert_eq!(world.get(NAMESPACE).await.json(), before);
    assert_eq!(world.put(&format!("{TOPICS}/t"), "").await.status, 204);
    assert_eq!(world.post(&format!("{TOPICS}/t/maxProducers"), "5000000000").await.status, 412);
    assert_eq!(world.post(&format!("{TOPICS}/t/delayedDelivery"), r#"{"active":"no"}"#).await.status, 400);
}

#[tokio::test]
async fn auto_creation_respects_the_partition_limit() {
    let settings = [
        ("maxNumPartitionsPerPartitionedTopic", "3"),
        ("allowAutoTopicCreationType", "partitioned"),
        ("defaultNumPartitions", "5"),
    ];
    let world = World::with(&settings, Arc::new(AllowAll)).await;
    let response = world.get(&format!("{TOPICS}/t/partitions?checkAllowAutoCreation=true")).await;
    assert_eq!(response.reason(), "Number of partitions should be less than or equal to 3");
}

#[tokio::test]
async fn namespace_with_a_too_deep_stored_policy_is_usable_and_deletable() {
    let world = World::start().await;
    let record = format!(r#"{{"offload_policies":{},"message_ttl_in_seconds":7}}"#, nested(127));
    store(&world, "/admin/policies/public/deep", record).await;
    let (namespace, topic) = ("/admin/v2/namespaces/public/deep", "/admin/v2/persistent/public/deep/t");
    assert_eq!(world.get(&format!("{namespace}/messageTTL")).await.json(), 7);
    for (method, path) in [("PUT", topic), ("DELETE", topic), ("DELETE", namespace)] {
        assert_eq!(world.request(method, path, None).await.status, 204, "{method} {path}");
    }
}
