//! Commands, event queries and the REST API through any broker of a cluster.

use std::cell::Cell;
use std::sync::Arc;

use futures::future::join_all;
use plerion_bus::Bus;
use plerion_bus_client::{Call, Outcome};
use plerion_clock::SystemClock;
use plerion_cluster::ServiceSpec;
use plerion_cluster::testing::TestMember;
use plerion_evento_wire::names::payload::DISCOVERY;
use plerion_evento_wire::typed::*;
use plerion_eventstore::{Backend, ClusteredConfig, PostgresConfig};
use serde_json::{Value, json};
use tokio::join;

use crate::consumers::saga;
use crate::domain::*;
use crate::faults::load;
use crate::peer::Peer;
use crate::postgres;
use crate::server::{Disk, Server, bus_config, eventually};

const SERVICES: [ServiceSpec; 2] = [plerion_bus::SERVICE, plerion_eventstore::SERVICE];

/// Dropping it is a crash.
struct Broker {
    server: Server,
    member: TestMember,
    services: &'static [ServiceSpec],
}

impl Broker {
    async fn start(disk: &Disk, database: Option<&PostgresConfig>) -> Self {
        let services: &[_] = if database.is_some() { &[plerion_bus::SERVICE] } else { &SERVICES };
        let member = Box::pin(TestMember::start(Arc::new(disk.metadata.open_session()), services)).await;
        let service = member.service(plerion_bus::SERVICE.namespace);
        let backend = database.cloned().map(Backend::Postgres).unwrap_or_else(|| {
            let embedded = disk.embedded(0, &service.term().to_string());
            Backend::Clustered(ClusteredConfig::new(embedded, member.service(plerion_eventstore::SERVICE.namespace)))
        });
        let bus = Bus::bind_clustered(bus_config(), SystemClock::shared(), Some(disk.storage(0)), service.clone());
        Self { server: Server::serve(bus.await.unwrap(), backend, Some(service)).await, member, services }
    }

    /// Moves the bus's partitions and the embedded store to this broker.
    async fn take_over(&self) {
        for service in self.services.iter().map(|spec| self.member.service(spec.namespace)) {
            for bundle in service.bundles() {
                eventually(async || service.move_bundle(bundle, service.broker_id()).await.ok()).await;
            }
        }
    }

    async fn await_events(&self, more: i64) {
        let last = async || self.server.get("/events?limit=0").await["lastSequenceNumber"].as_i64();
        let target = eventually(last).await + more;
        eventually(async || last().await.filter(|last| *last >= target)).await;
    }

    async fn await_handler(&self) {
        let is_handler = |node: &Value| node["bundleId"] == "shop" && node["available"] == true;
        eventually(async || self.server.get("/nodes").await.as_array()?.iter().any(is_handler).then_some(())).await;
    }
}

async fn start(disk: &Disk, database: Option<&PostgresConfig>) -> [Broker; 3] {
    let start = || Box::pin(Broker::start(disk, database));
    [start().await, start().await, start().await]
}

async fn commands_survive_moves_and_a_crash(database: Option<&PostgresConfig>) {
    let disk = Disk::new();
    let [a, b, doomed] = start(&disk, database).await;
    let _shops = join_all([&a, &b, &doomed].map(|broker| counter_service(&broker.server))).await;
    let (callers, is_done) = ([a.server.caller().await, b.server.caller().await], Cell::new(false));
    let faults = async {
        for broker in [&a, &b, &doomed] {
            broker.take_over().await;
            a.await_events(10).await;
        }
        drop(doomed);
        a.await_events(10).await;
        is_done.set(true);
    };
    let (sent, ()) = join!(join_all(callers.iter().map(|caller| load(caller, 4, || is_done.get()))), faults);
    for caller in &callers {
        assert_counted(caller, sent.iter().sum()).await;
    }
    assert_eq!(fetch(&callers[0], "*", 0, 1000).await, fetch(&callers[1], "*", 0, 1000).await);
}

#[tokio::test]
async fn embedded_commands_survive_moves_and_a_crash() {
    Box::pin(commands_survive_moves_and_a_crash(None)).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: crates/eventstore/tests/engines/run"]
async fn postgres_commands_survive_moves_and_a_crash() {
    let mut database = postgres::Server::start();
    database.config.lease = std::time::Duration::from_secs(2);
    Box::pin(commands_survive_moves_and_a_crash(Some(&database.config))).await;
}

#[tokio::test]
async fn running_service_command_survives_moves() {
    let disk = Disk::new();
    let [a, b, c] = start(&disk, None).await;
    let (caller, mut shop) = (a.server.caller().await, Peer::join(&b.server, "shop-1").await);
    a.await_handler().await;
    let (event, ()) = join!(send(&caller, notify(Some("key"))), async {
        let request = shop.request().await;
        for broker in [&a, &b, &c] {
            broker.take_over().await;
            a.server.wait_for("/requests", "/0/payloadType", NOTIFY).await;
        }
        shop.respond(&request, notified("mail")).await;
    });
    assert_eq!((event, fetch(&caller, "*", 0, 10).await.len()), (notified("mail"), 1));
}

#[tokio::test]
async fn service_command_follows_a_handler_that_changes_broker_during_the_lock_wait() {
    let (disk, boot_id) = (Disk::new(), uuid::Uuid::new_v4());
    let [a, b, c] = start(&disk, None).await;
    a.take_over().await;
    let (caller, _first) = (a.server.caller().await, Peer::join_as_process(&b.server, "shop-1", boot_id).await);
    a.await_handler().await;
    let (started, mut has_started) = tokio::sync::mpsc::unbounded_channel();
    let holder = a.server.service("holder").service_command("Hold", move |_| {
        started.send(()).unwrap();
        std::future::pending()
    });
    let holder = holder.connect().await.unwrap();
    let hold = ServiceCommandMessage { lock_id: Some("key".into()), ..Default::default() };
    let _ = join!(caller.call(Call::enveloped("Hold", &hold)), async {
        has_started.recv().await;
        let (event, _second) = join!(send(&caller, notify(Some("key"))), async {
            a.server.wait_for("/requests", "/1/payloadType", NOTIFY).await;
            let mut second = Peer::join_as_process(&c.server, "shop-1", boot_id).await;
            let broker = c.server.get("/status").await["broker"].take();
            for observer in [&a, &b] {
                observer.server.wait_for("/nodes", "/2/broker", broker.clone()).await;
                observer.await_handler().await;
            }
            drop(holder);
            let request = second.request().await;
            // The command no longer depends on the broker where it began to wait.
            eventually(async || (b.server.bus.facade().metrics().pending_calls == 0).then_some(())).await;
            second.respond(&request, notified("mail")).await;
            second
        });
        assert_eq!(event, notified("mail"));
    });
}

#[tokio::test]
async fn late_service_response_is_stored_through_another_broker() {
    for loses_claim_and_store in [false, true] {
        let (disk, command) = (Disk::new(), notify(Some("key")));
        let [a, b, doomed] = start(&disk, None).await;
        (if loses_claim_and_store { &doomed } else { &a }).take_over().await;
        let (caller, mut shop) = (a.server.caller().await, Peer::join(&doomed.server, "shop-1").await);
        a.await_handler().await;
        let (lost, request) = join!(caller.call(command.clone()), async {
            let request = shop.request().await;
            drop(doomed);
            request
        });
        assert_eq!(lost.unwrap_err().outcome, Outcome::Indeterminate);

        let mut shop = Peer::join(&b.server, "shop-1").await;
        shop.respond(&request, notified("late")).await;
        a.server.wait_for("/events", "/events/0/context", "late").await;
        assert_eq!(send(&caller, command.retry()).await, notified("late"));
        assert_eq!(fetch(&caller, "*", 0, 10).await.len(), 1);
    }
}

#[tokio::test]
async fn catalogue_and_consumer_operations_cover_all_brokers() {
    const SHOP: &str = "/services/shop";
    let disk = Disk::new();
    let [a, b, c] = start(&disk, None).await;
    let mut old = Peer::join(&a.server, "shop-1").await;
    c.server.wait_for(SHOP, "/owner", "shop-1").await;
    let mut new = Peer::join_with(&b.server, "shop-2", 2, &[DISCOVERY]).await;
    for (peer, end) in [(&mut old, 5), (&mut new, 30)] {
        peer.report(saga("Checkout", "c")).await;
        peer.report(PerformanceServiceTimeMessage { end, ..Default::default() }.to_object()).await;
    }
    for Broker { server, .. } in [&a, &b, &c] {
        assert_eq!(server.wait_for("/performance", "/0/totalMs", 35).await[0]["maxMs"], 30);
        let (shop, instances) = (server.get(SHOP).await, json!(["shop-1", "shop-2"]));
        assert_eq!((&shop["instances"], &shop["bundleVersion"]), (&instances, &json!(2)));
        assert_eq!(server.get("/services").await, json!([shop]));
        assert_eq!(server.get("/consumers").await[0]["instances"], instances);
        server.wait_for("/nodes", "/1/broker", b.server.get("/status").await["broker"].take()).await;
    }

    drop(a);
    c.server.wait_for(SHOP, "/instances", json!(["shop-2"])).await;
    let status = Object::from_json(&json!(["a.Response", { "position": 7 }])).unwrap();
    let (result, _) = join!(c.server.http("GET", "/consumers/c"), new.serve(|_| status));
    assert_eq!(result, (200, json!({ "position": 7 })));

    assert_eq!(c.server.http("PUT", SHOP).await.0, 204);
    drop(new);
    c.server.wait_for(SHOP, "/owner", Value::Null).await;
    assert_eq!((c.server.http("DELETE", SHOP).await.0, b.server.http("GET", SHOP).await.0), (204, 404));
}

#[tokio::test]
async fn view_fails_instead_of_omitting_an_unreachable_broker() {
    let disk = Disk::new();
    let [a, Broker { server, member, .. }, _c] = start(&disk, None).await;
    let id = server.get("/status").await["broker"].take();
    drop(server);
    let reason = format!("broker {} did not respond, so the result would be incomplete", id.as_str().unwrap());
    eventually(async || (a.server.http("GET", "/services").await == (503, json!({ "reason": reason }))).then_some(()))
        .await;
    drop(member);
    a.server.wait_for("/services", "", json!([])).await;
}
