//! Isolation policies on lookup, drain and failover.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::support::{MANAGERS, eventually, leader, owned, settings};
use crate::members::{run_with, stop};
use crate::support::{World, name};

const TOPIC: &str = "persistent://public/default/isolated";

/// Has the namespace served only on the host `localhost`; `member` is on `127.0.0.1`.
async fn isolate(member: &World) {
    let insert = |policies: &mut BTreeMap<String, Value>| {
        policies.insert("p".to_owned(), json!({"namespaces": ["public/default"], "primary": ["localhost"]}));
        Ok(())
    };
    member.handle().resources().clusters().update_isolation_policies("standalone", insert).await.unwrap();
    member.handle().balancer().unwrap().reload_rules().await;
}

async fn assert_lookup_is_rejected(member: &World) {
    let failure = eventually("the lookup fails", async || member.handle().owner(&name(TOPIC)).await.err()).await;
    assert!(failure.message.contains("isolation policies"), "{failure}");
    assert!(owned(member).is_empty());
}

/// Starts an allowed broker beside the leader, and waits until it has the topic.
async fn join_primary(member: &World, settings: &[(&str, &str)]) -> World {
    let settings = [settings, &[("advertisedAddress", "localhost")]].concat();
    let primary = World::join(&member.metadata, &member.ledgers, &settings).await.unwrap();
    let owner = eventually("the lookup succeeds", async || member.handle().owner(&name(TOPIC)).await.ok()).await;
    assert_eq!(owner, primary.handle().broker_id());
    primary
}

#[test]
fn excluded_broker_gets_nothing_by_lookup_or_drain() {
    for manager in MANAGERS {
        let settings = settings(&[("loadManagerClassName", manager)]);
        run_with(1, &settings, async |members| {
            let excluded = &members[leader(&members).await];
            isolate(excluded).await;
            assert_lookup_is_rejected(excluded).await;
            join_primary(excluded, &settings).await.stop().await;
            assert_lookup_is_rejected(excluded).await;
            stop(members).await;
        });
    }
}

#[test]
fn excluded_broker_gets_nothing_by_failover() {
    let settings = settings(&[]);
    run_with(1, &settings, async |members| {
        let excluded = &members[leader(&members).await];
        isolate(excluded).await;
        let primary = join_primary(excluded, &settings).await;
        primary.cut(true);
        primary.metadata.expire_session();
        assert_lookup_is_rejected(excluded).await;
        primary.cut(false);
        primary.metadata.expire_session();
        stop(members).await;
        primary.stop().await;
    });
}
