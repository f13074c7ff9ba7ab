use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use plerion_auth::{Grants, Operation, Role};
use plerion_broker::Authorizer;
use serde_json::json;

use crate::client::Client;
use crate::world::World;

/// Notes what is asked for, and refuses it.
#[derive(Default)]
struct Refuse(Mutex<Vec<String>>);

impl Authorizer for Refuse {
    fn allows(&self, _role: &Role, operation: &Operation<'_>, _: &Grants<'_>) -> bool {
        self.0.lock().push(format!("{operation:?}"));
        false
    }
}

#[tokio::test]
async fn everything_but_being_alive_needs_a_permission() {
    let refuse = Arc::new(Refuse::default());
    let world = World::with(&[], refuse.clone()).await;
    let (topic, schemas) = ("/admin/v2/persistent/public/default/t", "/admin/v2/schemas/public/default/t");
    for (method, path, operation) in [
        ("GET", "/admin/v2/clusters/standalone", "ManageCluster"),
        ("DELETE", "/admin/v2/clusters/standalone", "ManageCluster"),
        ("GET", "/admin/v2/tenants", "ManageCluster"),
        ("PUT", "/admin/v2/tenants/public", "ManageTenant(\"public\")"),
        ("GET", "/admin/v2/namespaces/public", "ListNamespaces(\"public\")"),
        ("PUT", "/admin/v2/namespaces/public/n", "ManageNamespace(public/n)"),
        ("POST", "/admin/v2/namespaces/public/n/messageTTL", "ManageNamespace(public/n)"),
        ("GET", "/admin/v2/namespaces/public/default/topics", "ListTopics(public/default)"),
        ("PUT", topic, "ManageTopic(persistent://public/default/t)"),
        ("PUT", &format!("{topic}/partitions"), "ManageTopic(persistent://public/default/t)"),
        ("GET", &format!("{topic}/partitions"), "Lookup(persistent://public/default/t)"),
        ("GET", &format!("{topic}/stats"), "Lookup(persistent://public/default/t)"),
        ("POST", &format!("{topic}/subscription/s/skip_all"), "Consume(persistent://public/default/t, \"s\")"),
        ("POST", &format!("{topic}/maxProducers"), "ManageTopic(persistent://public/default/t)"),
        ("GET", "/lookup/v2/topic/persistent/public/default/t", "Lookup(persistent://public/default/t)"),
        ("GET", &format!("{schemas}/schema"), "Schema(persistent://public/default/t)"),
        ("POST", &format!("{schemas}/version"), "Schema(persistent://public/default/t)"),
        ("POST", &format!("{schemas}/schema"), "Produce(persistent://public/default/t)"),
        ("POST", &format!("{schemas}/compatibility"), "ManageTopic(persistent://public/default/t)"),
        ("DELETE", &format!("{schemas}/schema?force=true"), "ManageTopic(persistent://public/default/t)"),
        ("POST", "/admin/v2/brokers/configuration/maxTenants/1", "ManageCluster"),
        ("GET", "/admin/v2/brokers", "ManageCluster"),
        ("GET", "/admin/v2/broker-stats/topics", "ManageCluster"),
        ("GET", "/admin/v2/resource-quotas", "ManageCluster"),
    ] {
        let refused = world.request(method, path, None).await;
        assert_eq!(refused.status, 401, "{method} {path}: {}", refused.text());
        assert!(refused.reason().starts_with("Client is not authorized"));
        assert_eq!(std::mem::take(&mut *refuse.0.lock()), [operation], "{method} {path}");
    }
    for path in ["/metrics", "/status.html", "/status.json", "/admin/v2/brokers/health", "/admin/v2/brokers/ready"] {
        assert_eq!(world.get(path).await.status, 200, "{path}");
    }
}

/// Lets everybody do everything, but use the subscription `private` only until that is reserved.
#[derive(Default)]
struct Reserve(AtomicBool);

impl Authorizer for Reserve {
    fn allows(&self, _role: &Role, operation: &Operation<'_>, _: &Grants<'_>) -> bool {
        !(self.0.load(Ordering::Relaxed) && matches!(operation, Operation::Consume(_, "private")))
    }
}

#[tokio::test]
async fn what_is_done_to_all_subscriptions_needs_the_permission_for_each() {
    let reserve = Arc::new(Reserve::default());
    let world = World::with(&[], reserve.clone()).await;
    let topic = "/admin/v2/persistent/public/default/t";
    let mut client = Client::connect(&world).await;
    client.produce("persistent://public/default/t").await;
    for subscription in ["open", "private"] {
        assert_eq!(world.put(&format!("{topic}/subscription/{subscription}"), "").await.status, 204);
    }
    for (is_reserved, status, left) in [(false, 204, 0), (true, 401, 1)] {
        reserve.0.store(is_reserved, Ordering::Relaxed);
        client.publish(b"hello", None).await;
        let expired = world.post(&format!("{topic}/all_subscription/expireMessages/0"), "").await;
        assert_eq!(expired.status, status, "{}", expired.text());
        let subscriptions = world.get(&format!("{topic}/stats")).await.json()["subscriptions"].clone();
        for subscription in ["open", "private"] {
            assert_eq!(subscriptions[subscription]["msgBacklog"], json!(left), "{subscription}");
        }
    }
}
