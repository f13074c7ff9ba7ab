//! Starting and stopping a broker.

use std::io;
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use plerion_clock::SharedClock;
use plerion_config::{LiveSettings, Scheme};
use plerion_ledger::{Epoch, LedgerStore};
use plerion_metadata::{Expect, PutOptions, SharedMetadataStore};
use plerion_ownership::row::epoch_at;
use plerion_placement::Registry;
use plerion_resources::Resources;
use tokio::sync::oneshot;
use tokio::task::LocalSet;

use crate::addresses::{Addresses, Ports};
use crate::authorizer::Authorizer;
use crate::boxed;
use crate::budget::PublishBudget;
use crate::connection::Connection;
use crate::core::{Core, NameGenerator};
use crate::handle::Handle;
use crate::mesh::{Doors, Inbox};
use crate::metrics::ShardCounters;
use crate::namespaces::Namespaces;
use crate::security::Security;
use crate::shard::Shard;
use crate::sweep::{Occasion, Sweep};
use crate::watchers::TopicChanges;

/// Where the number of starts is kept; each start is a term of its own.
const STARTS: &str = "/plerion/starts";

/// Makes the ledger store of a shard, on the shard's own thread.
pub type StoreFactory = Arc<dyn Fn() -> Rc<dyn LedgerStore> + Send + Sync>;

/// What a broker is made of.
pub struct Parts {
    /// The settings, as they are and as they will be changed.
    pub settings: Arc<LiveSettings>,
    /// The time.
    pub clock: SharedClock,
    /// Where tenants, namespaces and the rows of topics are.
    pub metadata: SharedMetadataStore,
    /// Where entries are.
    pub store: StoreFactory,
    /// Who decides what clients may do.
    pub authorizer: Arc<dyn Authorizer>,
    /// The port the REST interface was bound to, to be told to clients.
    pub web_port: Option<u16>,
    /// The same with TLS.
    pub web_port_tls: Option<u16>,
    /// How often one of several brokers looks for ledgers that nobody names. One that was stopped or cut off for longer than that
    /// may have to make new ones when it is back.
    pub sweep_every: Duration,
    /// Who else uses the stores.
    pub role: Role,
}

/// What a broker is to its two stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The only broker; there may be ledgers of others.
    Sole,
    /// It has both stores to itself: ledgers that a crash left behind and that nobody names are deleted while it serves.
    Alone,
    /// One of several brokers: each serves the bundles it owns, and tells clients where the others are.
    Member,
}

/// Why a broker does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A port cannot be opened.
    #[error("failed to listen on {address}: {cause}")]
    Listen {
        /// The address asked for.
        address: String,
        /// What the system says.
        cause: io::Error,
    },
    /// The system refuses a thread.
    #[error("failed to start a thread: {0}")]
    Thread(io::Error),
    /// The metadata store does not answer.
    #[error(transparent)]
    Metadata(#[from] plerion_metadata::Error),
    /// What a cluster needs cannot be made.
    #[error(transparent)]
    Resources(#[from] plerion_resources::Error),
    /// A key or a certificate is not there.
    #[error(transparent)]
    Security(#[from] plerion_auth::SetupError),
    /// The brokers of the cluster keep the table of service units elsewhere.
    #[error(
        "the cluster does not keep its service unit table in {0}: set loadManagerServiceUnitStateTableViewClassName \
         as on the other brokers, or migrate the table first with loadBalancerServiceUnitTableViewSyncer"
    )]
    Table(&'static str),
    /// Other brokers would not find this one.
    #[error("a clustered broker requires brokerServicePort, or brokerServicePortTls with brokerClientTlsEnabled=true")]
    Unreachable,
    /// The same, where they reach each other with TLS.
    #[error("a clustered broker with brokerClientTlsEnabled=true requires brokerServicePortTls")]
    UnreachableWithTls,
    /// The system has no random numbers.
    #[error("failed to generate cluster ID or secret: {0}")]
    Random(io::Error),
}

/// A broker that serves.
pub struct Broker {
    core: Arc<Core>,
    threads: Vec<JoinHandle<()>>,
    accepting: Vec<tokio::task::JoinHandle<()>>,
    ports: Ports,
    sweep: Option<Sweep>,
    ownership: Option<crate::ownership::Thread>,
    unattended: tokio::task::JoinHandle<()>,
}

impl Broker {
    /// Starts a broker; when it returns its ports are open. Must be called within a tokio runtime that outlives it.
    ///
    /// # Errors
    /// [`StartError`].
    #[boxed]
    pub async fn start(parts: Parts) -> Result<Self, StartError> {
        Self::start_with(parts, Arc::default()).await
    }

    /// As [`Broker::start`], with the load-balancing policies that the settings may name.
    ///
    /// # Errors
    /// [`StartError`].
    #[boxed]
    pub async fn start_with(parts: Parts, policies: Arc<Registry>) -> Result<Self, StartError> {
        let settings = parts.settings.current();
        let mut listeners = Vec::new();
        for bind in settings.network.binds().into_iter().filter(|bind| bind.scheme.is_broker()) {
            let address = format!("{}:{}", bind.host.trim_matches(['[', ']']), bind.port);
            let listener = listen(&bind.host, bind.port);
            listeners.push((bind.scheme, listener.map_err(|cause| StartError::Listen { address, cause })?));
        }
        let port = |wanted: Scheme| {
            let (_, listener) = listeners.iter().find(|(scheme, _)| *scheme == wanted)?;
            Some(listener.local_addr().ok()?.port())
        };
        let ports = Ports {
            broker: port(Scheme::Pulsar),
            broker_tls: port(Scheme::PulsarTls),
            web: parts.web_port,
            web_tls: parts.web_port_tls,
        };
        let resources = Resources::new(&parts.metadata);
        let addresses = Addresses::new(settings.clone(), ports);
        let cluster = &settings.cluster.name;
        crate::bootstrap::run(&settings, &addresses, parts.role, &resources).await?;
        let (start, term) = next_start(&parts.metadata).await?;

        let shards = settings.network.shards.map_or_else(default_shards, |shards| shards as usize);
        let (doors, inboxes) = Doors::open(shards);
        let budget =
            settings.network.publish_buffer.map_or(usize::MAX, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        let core = Arc::new(Core {
            namespaces: Namespaces::new(resources.clone(), parts.settings.clone()),
            names: NameGenerator::new(cluster, start),
            topic_changes: TopicChanges::new(doors.clone()),
            publishing: Arc::new(PublishBudget::new(budget)),
            counters: (0..shards).map(|_| Arc::new(ShardCounters::default())).collect(),
            lookups: tokio::sync::Semaphore::new(settings.network.max_lookups as usize),
            epoch: term,
            homes: Default::default(),
            started_ms: i64::try_from(parts.clock.wall_ms()).unwrap_or(i64::MAX),
            host: Default::default(),
            balancing_policies: policies,
            cluster: std::sync::OnceLock::new(),
            settings: parts.settings,
            clock: parts.clock.clone(),
            metadata: parts.metadata,
            authorizer: parts.authorizer,
            security: Security::read(&settings, parts.clock.monotonic())?,
            resources,
            addresses,
            doors,
        });
        core.follow_policies().await?;
        // Ledgers beside metadata that are new belong to something else, which somebody may still want.
        let occasion = match parts.role {
            Role::Alone => (start > 1).then_some(Occasion::Start(parts.sweep_every)),
            Role::Member => Some(Occasion::Every(parts.sweep_every)),
            Role::Sole => None,
        };
        let begin = |occasion| Sweep::begin(core.clone(), parts.store.clone(), occasion);
        let sweep = occasion.map(begin).transpose()?;
        let mut threads = Vec::new();
        for (number, inbox) in inboxes.into_iter().enumerate() {
            let (core, store) = (core.clone(), parts.store.clone());
            let id = u16::try_from(number).unwrap_or(u16::MAX);
            let run = move || run_shard(id, core, &store, inbox);
            threads.push(
                std::thread::Builder::new().name(format!("shard-{number}")).spawn(run).map_err(StartError::Thread)?,
            );
        }
        let ownership = match parts.role {
            Role::Member => Some(crate::ownership::Thread::start(core.clone()).await?),
            Role::Sole | Role::Alone => None,
        };
        let mut accepting = Vec::new();
        for (scheme, listener) in listeners {
            let listener = tokio::net::TcpListener::from_std(listener)
                .map_err(|cause| StartError::Listen { address: String::new(), cause })?;
            accepting.push(tokio::spawn(accept(core.clone(), listener, scheme.is_tls())));
        }
        let unattended = tokio::spawn(crate::unattended::run(core.clone()));
        if let Some(cluster) = core.cluster.get() {
            cluster.loaded().await;
            // The table may have been moved before this broker could be seen.
            crate::ownership::check_table(&core).await?;
        }
        Ok(Self { core, threads, accepting, ports, sweep, ownership, unattended })
    }

    /// The port of the binary protocol that was really opened.
    pub fn port(&self) -> Option<u16> {
        self.ports.broker
    }

    /// The same with TLS.
    pub fn port_tls(&self) -> Option<u16> {
        self.ports.broker_tls
    }

    /// The broker as its administrators use it.
    pub fn handle(&self) -> Handle {
        Handle::new(self.core.clone())
    }

    /// Returns the epoch of this run. Orphan collection treats ledgers created under it as in use.
    pub fn epoch(&self) -> Epoch {
        self.core.epoch
    }

    /// Hands what it serves over to other brokers, if there are any, stops accepting clients, closes every topic so that
    /// nothing is to be recovered, and ends the threads.
    #[boxed]
    pub async fn stop(self) {
        if let Some(cluster) = self.core.cluster.get() {
            cluster.drain().await;
        }
        for task in self.accepting.iter().chain([&self.unattended]) {
            task.abort();
        }
        let mut closing = Vec::new();
        for shard in 0..self.core.doors.count() {
            let (done, closed) = oneshot::channel();
            self.core.doors.call(shard, move |shard| {
                let shard = shard.clone();
                tokio::task::spawn_local(async move {
                    shard.relays.end().await;
                    shard.close_all().await;
                    for connection in shard.switchboard.all() {
                        connection.close_after_writing();
                    }
                    let _ = done.send(());
                });
            });
            closing.push(closed);
        }
        for closed in closing {
            let _ = closed.await;
        }
        self.core.doors.stop();
        let others = self.sweep.map(Sweep::end).into_iter().chain(self.ownership.map(crate::ownership::Thread::end));
        let threads: Vec<_> = self.threads.into_iter().chain(others).collect();
        let joined = tokio::task::spawn_blocking(move || {
            for thread in threads {
                let _ = thread.join();
            }
        });
        let _ = joined.await;
    }
}

/// One shard for every two processors: the other half is left to the journals, the kernel and the neighbours.
fn default_shards() -> usize {
    std::thread::available_parallelism().map_or(1, |processors| (processors.get() / 2).max(1))
}

/// The number of this start, which no other start of this cluster has, and the term that begins with it. Terms and the
/// epochs of owners are revisions of the metadata store: each is greater than whatever was before.
async fn next_start(metadata: &SharedMetadataStore) -> Result<(u64, Epoch), plerion_metadata::Error> {
    loop {
        let row = metadata.get(STARTS).await?;
        let expect = row.as_ref().map_or(Expect::Absent, |row| Expect::Version(row.stat.version));
        let before = row.and_then(|row| std::str::from_utf8(&row.value).ok()?.parse::<u64>().ok()).unwrap_or(0);
        let next = before + 1;
        match metadata.put(STARTS, next.to_string().into(), expect, PutOptions::PERSISTENT).await {
            Ok(written) => return Ok((next, Epoch(epoch_at(written.stat.modified)))),
            Err(error) if error.is_conflict() => {}
            Err(error) => return Err(error),
        }
    }
}

fn listen(host: &str, port: u16) -> io::Result<TcpListener> {
    let mut refused = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for address in std::net::ToSocketAddrs::to_socket_addrs(&(host, port))? {
        let socket = socket2::Socket::new(socket2::Domain::for_address(address), socket2::Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        match socket.bind(&address.into()).and_then(|()| socket.listen(4096)) {
            Ok(()) => return Ok(socket.into()),
            Err(error) => refused = error,
        }
    }
    Err(refused)
}

fn run_shard(id: u16, core: Arc<Core>, store: &StoreFactory, inbox: Inbox) {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return tracing::error!(%error, "failed to start shard runtime"),
    };
    let local = LocalSet::new();
    local.block_on(&runtime, async move {
        let shard = Shard::new(id, core, store());
        shard.run(inbox).await;
    });
}

/// Hands connections to the shards in turn.
async fn accept(core: Arc<Core>, listener: tokio::net::TcpListener, is_tls: bool) {
    let mut next = 0;
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                // Out of file handles, most likely: some connection will end.
                tracing::warn!(%error, "failed to accept connection");
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        let open: usize = core.counters.iter().map(|counters| counters.open_connections()).sum();
        if core.settings.current().network.max_connections.is_some_and(|most| open >= most as usize) {
            core.counters[0].connection_refused();
            continue;
        }
        let shard = next;
        next = (next + 1) % core.doors.count();
        if core.cluster.get().is_none() {
            hand_over(&core, shard, stream, is_tls);
            continue;
        }
        let core = core.clone();
        tokio::spawn(async move {
            let Some(cluster) = core.cluster.get() else { return };
            if let Some(stream) = cluster.receive(stream, is_tls).await {
                hand_over(&core, shard, stream, is_tls);
            }
        });
    }
}

/// Has a shard serve a client.
fn hand_over(core: &Core, shard: usize, stream: tokio::net::TcpStream, is_tls: bool) {
    let Ok(stream) = stream.into_std() else { return };
    let tls = core.security.tls.as_ref().filter(|_| is_tls).map(|tls| tls.current(core.clock.monotonic()));
    core.doors.call(shard, move |shard| match tokio::net::TcpStream::from_std(stream) {
        Ok(stream) => {
            tokio::task::spawn_local(Connection::serve(shard.clone(), stream, tls));
        }
        Err(error) => tracing::warn!(%error, "failed to register connection"),
    });
}
