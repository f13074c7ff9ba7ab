//! A bus under test, with its clock, stores and log output.

use std::sync::Arc;
use std::time::Duration;

use plerion_bus::{Bus, Config, Facade, Metrics, Storage};
use plerion_clock::ManualClock;
use plerion_evento_wire::Hello;
use plerion_ledger::Epoch;
use plerion_ledger::memory::MemoryStore;
use plerion_test_log::Log;
use tokio::net::TcpStream;

use crate::peer::{Peer, TIMEOUT, hello};

pub(crate) const START_MS: i64 = 1_700_000_000_000;

pub(crate) struct Server {
    pub(crate) bus: Option<Bus>,
    pub(crate) ledgers: MemoryStore,
    pub(crate) storage: Storage,
    facade: Option<Facade>,
    config: Config,
    clock: Arc<ManualClock>,
    log: Log,
}

impl Server {
    pub(crate) async fn start() -> Self {
        Self::with(|_| {}).await
    }

    pub(crate) async fn with(configure: impl FnOnce(&mut Config)) -> Self {
        let (check_interval, read_idle) = (Duration::from_millis(5), Duration::from_secs(86_400));
        let mut config = Config { check_interval, read_idle, close_timeout: TIMEOUT, ..Config::default() };
        configure(&mut config);
        let (log, ledgers, clock) = (Log::capture(), MemoryStore::new(), ManualClock::starting_at(START_MS as u64));
        let store = ledgers.clone();
        let metadata = Arc::new(plerion_metadata::MemoryStore::new());
        let storage =
            Storage { ledgers: Arc::new(move || store.shard()), metadata, clock: clock.clone(), epoch: Epoch(0) };
        let mut server = Self { bus: None, ledgers, storage, facade: None, config, clock, log };
        server.restart().await;
        server
    }

    /// Stops the bus without warning and starts another on the same stores.
    pub(crate) async fn restart(&mut self) {
        self.bus = None;
        self.storage.epoch.0 += 1;
        let bus = Bus::bind(self.config.clone(), self.clock.clone(), Some(self.storage.clone())).await.unwrap();
        bus.serve();
        (self.facade, self.bus) = (Some(bus.facade()), Some(bus));
    }

    pub(crate) fn facade(&self) -> &Facade {
        self.facade.as_ref().unwrap()
    }

    pub(crate) fn advance(&self, ms: u64) {
        self.clock.advance(Duration::from_millis(ms));
    }

    pub(crate) async fn socket(&self) -> TcpStream {
        let socket = TcpStream::connect(self.bus.as_ref().unwrap().local_addr()).await.unwrap();
        socket.set_nodelay(true).unwrap();
        socket
    }

    pub(crate) async fn connect(&self) -> Peer {
        Peer::new(self.socket().await)
    }

    pub(crate) async fn join(&self, hello: Hello) -> Peer {
        self.connect().await.join(hello).await
    }

    pub(crate) async fn caller(&self) -> Peer {
        self.join(hello("caller")).await
    }

    /// Connects a handler of the type `Work`.
    pub(crate) async fn handler(&self, instance: &str) -> Peer {
        self.join(hello(instance)).await.handling("Work").await
    }

    pub(crate) async fn pair(&self) -> (Peer, Peer) {
        (self.caller().await, self.handler("handler").await)
    }

    pub(crate) async fn until(&self, condition: impl Fn(Metrics) -> bool) {
        let metrics = || self.facade().metrics();
        assert!(eventually(|| condition(metrics())).await, "{:#?}", metrics());
    }

    /// Waits for log events, each given as its name followed by the names of its fields.
    pub(crate) async fn logged(&self, events: &[&str]) {
        for event in events {
            self.log.wait_for(event).await;
        }
    }

    pub(crate) fn times_logged(&self, event: &str) -> usize {
        self.log.count(event)
    }

    /// Asserts that all state disappears once the peers are gone and every TTL has passed.
    pub(crate) async fn assert_no_leak(&self) {
        self.until(|m| m.sessions + m.connected_nodes + m.available_nodes + m.open_claims + m.pending_calls == 0).await;
        self.advance(700_000);
        self.until(|m| m.retained_outcomes + m.unconfirmed_deliveries + m.running + m.queued + m.reassembly_bytes == 0)
            .await;
    }
}

pub(crate) async fn eventually(mut condition: impl FnMut() -> bool) -> bool {
    let mut polls = tokio::time::interval(Duration::from_millis(2));
    let polling = async {
        while !condition() {
            polls.tick().await;
        }
    };
    tokio::time::timeout(TIMEOUT, polling).await.is_ok()
}
