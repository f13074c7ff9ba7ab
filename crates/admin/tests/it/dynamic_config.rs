//! Dynamic settings are validated, stored, and only then applied.

use std::sync::Arc;

use futures::future::join_all;
use parking_lot::Mutex;
use plerion_broker::AllowAll;
use plerion_metadata::{Call, Expect, Fate, FaultyStore, MemoryStore, PutOptions};
use serde_json::{Value, json};

use crate::world::World;

const RECORD: &str = "/admin/configuration";
const ROUTE: &str = "/admin/v2/brokers/configuration";

async fn set(world: &World, name: &str, value: &str) -> u16 {
    world.post(&format!("{ROUTE}/{name}/{value}"), "").await.status
}

async fn applied(world: &World) -> Value {
    world.get(&format!("{ROUTE}/values")).await.json()
}

async fn stored(world: &World) -> Value {
    serde_json::from_slice(&world.metadata.get(RECORD).await.unwrap().unwrap().value).unwrap()
}

#[tokio::test]
async fn change_applies_only_if_it_was_stored() {
    let writes = Arc::new(Mutex::new(Fate::AnswerLost));
    let fate = Arc::clone(&writes);
    let faulty = FaultyStore::new(Arc::new(MemoryStore::new()), move |call| {
        if call == Call::Write(RECORD) { *fate.lock() } else { Fate::Done }
    });
    let world = World::on(Arc::new(faulty), plerion_ledger::memory::MemoryStore::new(), &[], Arc::new(AllowAll)).await;
    assert_eq!(set(&world, "maxTenants", "3").await, 200);

    *writes.lock() = Fate::Refused;
    assert_eq!(set(&world, "maxTenants", "4").await, 503);
    assert_eq!(world.delete(&format!("{ROUTE}/maxTenants")).await.status, 503);
    assert_eq!(applied(&world).await, json!({"maxTenants": "3"}));
}

#[tokio::test]
async fn concurrent_changes_leave_the_stored_value_applied() {
    let world = World::start().await;
    let values = ["3", "4", "5", "6", "7", "8"];
    assert_eq!(join_all(values.map(|value| set(&world, "maxTenants", value))).await, [200; 6]);
    assert_eq!(applied(&world).await, stored(&world).await);
}

#[tokio::test]
async fn unusable_stored_override_is_skipped_kept_and_deletable() {
    let world = World::start().await;
    let record = r#"{"fromNewerVersion":"1","maxTenants":"3"}"#;
    world.metadata.put(RECORD, record.into(), Expect::Any, PutOptions::PERSISTENT).await.unwrap();
    assert_eq!(set(&world, "maxTenants", "4").await, 200);
    assert_eq!(applied(&world).await, json!({"maxTenants": "4"}));
    assert_eq!(stored(&world).await["fromNewerVersion"], "1");

    assert_eq!(world.delete(&format!("{ROUTE}/fromNewerVersion")).await.status, 200);
    assert_eq!(stored(&world).await, json!({"maxTenants": "4"}));
}

#[tokio::test]
async fn unknown_manager_selects_simple_unless_strict() {
    let world = World::start().await;
    assert_eq!(set(&world, "loadManagerClassName", "typo").await, 200);
    let manager = world.get("/admin/v2/load-balancer/manager").await.json();
    assert_eq!((&manager["configured"], &manager["effective"]), (&json!("typo"), &json!("simple")));

    let strict = World::with(&[("loadManagerStrictClassName", "true")], Arc::new(AllowAll)).await;
    assert_eq!(set(&strict, "loadManagerClassName", "typo").await, 412);
    assert!(strict.metadata.get(RECORD).await.unwrap().is_none());
}

#[tokio::test]
async fn interdependent_overrides_are_validated_and_restored_together() {
    let (low, high) = ("loadBalancerAvgShedderLowThreshold", "loadBalancerAvgShedderHighThreshold");
    let world = World::start().await;
    assert_eq!(set(&world, high, "10").await, 412, "below the default low threshold");
    assert_eq!((set(&world, low, "5").await, set(&world, high, "10").await), (200, 200));
    assert_eq!(world.delete(&format!("{ROUTE}/{low}")).await.status, 412);

    let mut record = stored(&world).await;
    record["maxTenants"] = json!("invalid");
    world.metadata.put(RECORD, record.to_string().into(), Expect::Any, PutOptions::PERSISTENT).await.unwrap();
    assert_eq!(applied(&world.restart().await).await, json!({low: "5", high: "10"}));
}
