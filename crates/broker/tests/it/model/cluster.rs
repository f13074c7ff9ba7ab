//! Three brokers on shared in-memory stores, which can be crashed and replaced.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use plerion_broker::{AllowAll, Broker, Handle, Parts, Role};
use plerion_clock::SystemClock;
use plerion_config::{LiveSettings, Sources};
use plerion_metadata::{FaultyStore, MemoryStore};
use plerion_test_client::Error;
use tokio_util::sync::CancellationToken;

use super::faults::{Fault, Faults, FaultyLedgers};
use crate::support::name;

const STOP_TIMEOUT: Duration = Duration::from_secs(15);
const SETTINGS: &[(&str, &str)] = &[
    ("brokerServicePort", "0"),
    ("numIOThreads", "2"),
    ("loadBalancerSheddingEnabled", "false"),
    ("loadBalancerAutoBundleSplitEnabled", "false"),
    ("defaultNumberOfNamespaceBundles", "1"),
    ("brokerDeduplicationEnabled", "true"),
    ("brokerDeleteInactiveTopicsEnabled", "false"),
    // Never reached, but keeps messages until they are compacted.
    ("brokerServiceCompactionThresholdInBytes", "1000000000"),
    ("managedLedgerMaxEntriesPerLedger", "5"),
    ("managedLedgerMinLedgerRolloverTimeMinutes", "0"),
    ("retentionCheckIntervalInSeconds", "1"),
    ("delayedDeliveryTickTimeMillis", "5"),
    ("isDelayedDeliveryDeliverAtTimeStrict", "true"),
];

/// Waits before a condition is checked again, or a request retried.
pub(super) async fn backoff() {
    tokio::time::sleep(Duration::from_millis(10)).await;
}

pub(super) struct Node {
    pub(super) id: String,
    pub(super) port: u16,
    pub(super) handle: Handle,
    broker: Cell<Option<Broker>>,
    session: Arc<MemoryStore>,
    faults: Arc<Faults>,
    gone: CancellationToken,
}

impl Node {
    /// Runs a request to this broker, which fails as soon as the broker is gone.
    pub(super) async fn call<T>(&self, request: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        self.gone.run_until_cancelled(request).await.unwrap_or(Err(Error::Closed))
    }

    /// Shuts the broker down, and kills it if that takes too long, as a service manager does.
    async fn stop(&self) {
        if tokio::time::timeout(STOP_TIMEOUT, self.broker.take().unwrap().stop()).await.is_err() {
            eprintln!("{} did not stop in time", self.id);
            self.kill();
        }
        self.gone.cancel();
    }

    fn kill(&self) {
        self.faults.set(Fault::Isolated);
        self.gone.cancel();
        self.session.expire_session();
    }
}

pub(super) struct Cluster {
    pub(super) ledgers: plerion_ledger::memory::MemoryStore,
    metadata: MemoryStore,
    nodes: RefCell<Vec<Rc<Node>>>,
    counter: Cell<u64>,
}

impl Cluster {
    pub(super) async fn start() -> Self {
        let cluster = Self {
            ledgers: Default::default(),
            metadata: MemoryStore::new(),
            nodes: RefCell::default(),
            counter: Cell::new(0),
        };
        for _ in 0..3 {
            cluster.add_node().await;
        }
        cluster
    }

    async fn add_node(&self) {
        let (session, faults) = (Arc::new(self.metadata.open_session()), Arc::<Faults>::default());
        let (ledgers, ledger_faults, metadata_faults) = (self.ledgers.clone(), faults.clone(), faults.clone());
        let sources = SETTINGS.iter().fold(Sources::new(), |sources, (key, value)| sources.set(key, value));
        let parts = Parts {
            settings: Arc::new(LiveSettings::new(sources.resolve().unwrap().0)),
            clock: SystemClock::shared(),
            metadata: Arc::new(FaultyStore::new(session.clone(), move |call| metadata_faults.metadata(call))),
            store: Arc::new(move || Rc::new(FaultyLedgers { store: ledgers.shard(), faults: ledger_faults.clone() })),
            authorizer: Arc::new(AllowAll),
            web_port: None,
            web_port_tls: None,
            sweep_every: Duration::from_millis(500),
            role: Role::Member,
        };
        let broker = Broker::start(parts).await.unwrap();
        let (port, handle, gone) = (broker.port().unwrap(), broker.handle(), CancellationToken::new());
        let node = Node { id: handle.broker_id(), port, handle, broker: Some(broker).into(), session, faults, gone };
        self.nodes.borrow_mut().push(Rc::new(node));
        let nodes = self.nodes();
        while !nodes.iter().all(|node| nodes.iter().all(|other| node.handle.brokers().contains(&other.id))) {
            backoff().await;
        }
    }

    pub(super) fn nodes(&self) -> Vec<Rc<Node>> {
        self.nodes.borrow().clone()
    }

    pub(super) fn node(&self, id: &str) -> Option<Rc<Node>> {
        self.nodes().into_iter().find(|node| node.id == id)
    }

    /// Returns a number greater than all before.
    pub(super) fn next_number(&self) -> u64 {
        self.counter.replace(self.counter.get() + 1)
    }

    /// Looks a topic up until a live broker is named.
    pub(super) async fn lookup(&self, topic: &str) -> Rc<Node> {
        loop {
            let nodes = self.nodes();
            let asked = &nodes[self.next_number() as usize % nodes.len()];
            let owner = asked.call(async { Ok(asked.handle.owner(&name(topic)).await) }).await;
            match owner.ok().and_then(|owner| self.node(&owner.ok()?)) {
                Some(node) => return node,
                None => backoff().await,
            }
        }
    }

    /// Counts the times that a broker had to recover or reclaim a bundle.
    pub(super) fn recoveries(&self) -> u64 {
        let of = |node: &Rc<Node>| {
            let stats = node.handle.ownership().unwrap();
            stats.recoveries.load(Ordering::Relaxed) + stats.reclaims.load(Ordering::Relaxed)
        };
        self.nodes().iter().map(of).sum()
    }

    pub(super) async fn with_fault(&self, fault: Fault, work: impl Future<Output = ()>) {
        self.nodes().iter().for_each(|node| node.faults.set(fault));
        work.await;
        self.nodes().iter().for_each(|node| node.faults.set(Fault::None));
    }

    /// Cuts a broker off from its clients and stores without warning.
    pub(super) fn crash(&self, node: &Node) {
        node.kill();
        self.nodes.borrow_mut().retain(|other| other.id != node.id);
    }

    /// Stops a broker and starts another. A crashed one regains its stores first, so its last writes must be fenced.
    pub(super) async fn replace(&self, node: &Node) {
        node.handle.cordon(true).unwrap();
        node.faults.set(Fault::None);
        node.stop().await;
        self.nodes.borrow_mut().retain(|other| other.id != node.id);
        self.add_node().await;
    }

    pub(super) async fn stop(self) {
        for node in self.nodes() {
            node.stop().await;
        }
    }
}
