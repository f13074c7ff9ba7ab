use serde_json::json;

use crate::world::World;

const NAMESPACE: &str = "/admin/v2/namespaces/public/default";
const TOPIC: &str = "/admin/v2/persistent/public/default/t";

#[tokio::test]
async fn policy_without_effect_gets_a_warning() {
    let world = World::start().await;
    world.put(TOPIC, "").await;
    for (name, key, value, feature) in [
        ("offloadPolicies", "offload_policies", json!({}), "tiered storage"),
        ("entryFilters", "entryFilters", json!({"entryFilterNames": "f"}), "Entry filtering"),
        ("replicatorDispatchRate", "replicatorDispatchRate", json!({}), "Geo-replication"),
        ("dispatchRate", "topicDispatchRate", json!({"relativeToPublishRate": true}), "relativeToPublishRate"),
        ("persistence", "persistence", json!({"managedLedgerMaxMarkDeleteRate": 1}), "MarkDeleteRate"),
        ("deduplicationSnapshotInterval", "deduplicationSnapshotIntervalSeconds", json!(5), "SnapshotInterval"),
    ] {
        let policies = if key.ends_with("Rate") { json!({key: {"standalone": value}}) } else { json!({key: value}) };
        for response in [
            world.post(&format!("{NAMESPACE}/{name}"), &value.to_string()).await,
            world.post(&format!("{TOPIC}/{name}"), &value.to_string()).await,
            world.put(&format!("{NAMESPACE}-{name}"), &policies.to_string()).await,
        ] {
            assert_eq!(response.status, 204, "{name}");
            assert!(response.header("warning").is_some_and(|warning| warning.contains(feature)), "{name}");
        }
    }
}

#[tokio::test]
async fn settings_that_need_other_hosts_get_a_warning() {
    let world = World::start().await;
    world.put("/admin/v2/clusters/west", "{}").await;
    for (path, body) in [
        ("namespaces/public/default/persistence", r#"{"bookkeeperEnsemble":3}"#),
        ("namespaces/public/default/persistence/bookieAffinity", r#"{"bookkeeperAffinityGroupPrimary":"a"}"#),
        ("clusters/standalone/peers", r#"["west"]"#),
        ("clusters/standalone/migrate?migrated=true", r#"{"serviceUrl":"http://west.invalid"}"#),
    ] {
        assert!(world.post(&format!("/admin/v2/{path}"), body).await.header("warning").is_some(), "{path}");
    }
}

#[tokio::test]
async fn default_policies_get_no_warning() {
    let world = World::start().await;
    let copied = world.put(&format!("{NAMESPACE}-copy"), world.get(NAMESPACE).await.text()).await;
    assert_eq!((copied.status, copied.header("warning")), (204, None));
}

#[tokio::test]
async fn replication_to_another_cluster_is_rejected() {
    let world = World::start().await;
    world.put("/admin/v2/clusters/west", "{}").await;
    world.put(TOPIC, "").await;
    let clusters = json!(["standalone", "west"]);
    for response in [
        world.post(&format!("{NAMESPACE}/replication"), &clusters.to_string()).await,
        world.post(&format!("{TOPIC}/replication"), &clusters.to_string()).await,
        world.put(&format!("{NAMESPACE}-new"), &json!({"replication_clusters": clusters}).to_string()).await,
    ] {
        assert_eq!(response.status, 501);
        assert_eq!(response.reason(), "Geo-replication to west is not supported by this broker");
    }
    assert_eq!(world.get(&format!("{TOPIC}/replication?applied=true")).await.json(), json!(["standalone"]));
    assert_eq!(world.get(&format!("{NAMESPACE}-new")).await.status, 404);
}

#[tokio::test]
async fn missing_apis_are_named() {
    let world = World::start().await;
    for (path, feature) in [
        ("/admin/clusters", "without /v2"),
        ("/admin/v3/transactions/coordinators", "Transaction"),
        ("/topics/persistent/public/default/t", "Publishing over REST"),
        ("/ws/v2/producer/persistent/public/default/t", "WebSocket"),
    ] {
        let response = world.get(path).await;
        assert!(response.status == 501 && response.reason().contains(feature), "{path}: {}", response.text());
    }
}

#[tokio::test]
async fn global_policy_change_warns_that_it_was_local() {
    let world = World::start().await;
    world.put(TOPIC, "").await;
    for (name, value) in [("messageTTL", "5"), ("backlogQuota", "{}"), ("s/dispatchRate", "{}")] {
        for is_global in [true, false] {
            let path = format!("{TOPIC}/{name}?isGlobal={is_global}");
            for response in [world.post(&path, value).await, world.delete(&path).await] {
                let warning = response.header("warning").map(|text| text.contains("the local policy was changed"));
                assert_eq!((response.status, warning), (204, is_global.then_some(true)), "{path}");
            }
        }
    }
}
