//! The thread on which a broker's ownership is decided.

use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use plerion_config::ServiceUnitTable;
use plerion_metadata::SharedMetadataStore;
use plerion_ownership::agent::{Agent, Settings};
use plerion_ownership::driver::{self, Figures, Handle, Parts};
use plerion_ownership::election::{self, Candidate};
use plerion_ownership::registry::{self, Membership, Presence};
use plerion_ownership::table::topic::TopicTable;
use plerion_ownership::table::{MetadataTable, TableStore};
use plerion_peer::handshake::Identity;
use plerion_placement::BrokerId;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{JoinHandle, LocalSet, spawn_local};

use super::credentials;
use super::desk::{Asked, Desk, Line};
use super::directory::Directory;
use super::host::Host;
use super::keeper::{self, Keeper};
use super::leadership::Leadership;
use super::links::Exchange;
use super::node::BrokerNode;
use super::relay::{Ask, Responder};
use super::tokens::Tokens;
use super::{Accepted, Cluster, takeover};
use crate::broker::StartError;
use crate::core::Core;
use crate::security::client_files;

/// How long the metadata store may take to be told that this broker is gone.
const LEAVE: Duration = Duration::from_secs(1);

/// The thread, for as long as its broker runs.
pub(crate) struct Thread {
    thread: thread::JoinHandle<()>,
    /// Ends it when dropped.
    end: oneshot::Sender<()>,
}

/// The ends of what the thread listens to.
struct Ears {
    balancer: plerion_balance::Builder,
    presence: watch::Receiver<Presence>,
    accepted: mpsc::UnboundedReceiver<Accepted>,
    inputs: (
        mpsc::UnboundedSender<plerion_ownership::agent::Input>,
        mpsc::UnboundedReceiver<plerion_ownership::agent::Input>,
    ),
    asks: mpsc::UnboundedReceiver<Ask>,
    requests: mpsc::UnboundedReceiver<Asked>,
    table: Arc<dyn TableStore>,
    leadership: Arc<Leadership>,
    responder: Arc<OnceLock<Responder>>,
    figures: Arc<Figures>,
    secret: Bytes,
    tokens: Arc<Tokens>,
    directory: Arc<Directory>,
}

impl Thread {
    /// Has the broker join the others. When this returns it may be given bundles, and finds those of others.
    pub(crate) async fn start(core: Arc<Core>) -> Result<Self, StartError> {
        let (own, settings) = (core.addresses.of(None).unwrap_or_default(), core.settings.current());
        match settings.links.tls {
            true if own.broker_tls.is_none() => return Err(StartError::UnreachableWithTls),
            false if own.broker.is_none() => return Err(StartError::Unreachable),
            // What cannot be read is better known now.
            true => drop(client_files(&settings)?.read(None)?),
            false => {}
        }
        credentials::presented(&settings)?;
        keeper::check(&core).await?;
        let store = core.metadata.clone();
        let secret = crate::identity::secret(&store).await?;
        let me = BrokerId::from(core.addresses.broker_id());
        let (node, policies) = (Arc::new(BrokerNode(Arc::downgrade(&core))), Arc::clone(&core.balancing_policies));
        let balancer =
            plerion_balance::Builder::load(node, core.settings.clone(), policies, store.clone(), core.clock.clone())
                .await?;
        let (presence, presence_receiver) = watch::channel(Presence { ready: true, draining: false });
        let (accept, accepted) = mpsc::unbounded_channel();
        let inputs = mpsc::unbounded_channel();
        let (ask, asks) = mpsc::unbounded_channel();
        let (responder, figures) = (Arc::new(OnceLock::new()), Arc::new(Figures::default()));
        let tokens = Arc::new(Tokens::default());
        let directory = Arc::new(Directory::new(store.clone()));
        let leadership = Arc::<Leadership>::default();
        let (desk, requests) = Desk::new();
        let table: Arc<dyn TableStore> = match core.settings.current().balancing.table {
            ServiceUnitTable::MetadataStore => Arc::new(MetadataTable::new(store)),
            ServiceUnitTable::SystemTopic => {
                let (leadership, desk) = (Arc::clone(&leadership), desk.clone());
                Arc::new(TopicTable::new(Line { leadership, desk, ask: ask.clone() }))
            }
        };
        let ears = Ears {
            balancer,
            presence: presence_receiver,
            accepted,
            asks,
            requests,
            table: Arc::clone(&table),
            leadership: Arc::clone(&leadership),
            responder: Arc::clone(&responder),
            figures: Arc::clone(&figures),
            secret,
            tokens: Arc::clone(&tokens),
            directory: Arc::clone(&directory),
            inputs: (inputs.0.clone(), inputs.1),
        };
        let (tell, told) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let (shared, name) = (Arc::clone(&core), me.clone());
        let run = move || {
            let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => runtime,
                Err(error) => return tracing::error!(%error, "failed to start ownership runtime"),
            };
            LocalSet::new().block_on(&runtime, async move {
                let (handle, balancer, standing) = begin(&shared, name.clone(), ears);
                let _ = tell.send((handle, balancer));
                let _ = ended.await;
                standing.iter().for_each(JoinHandle::abort);
                let store = &*shared.metadata;
                let leaving = async {
                    election::depose(store, &name).await?;
                    Membership::leave(store, &name).await
                };
                if !matches!(tokio::time::timeout(LEAVE, leaving).await, Ok(Ok(()))) {
                    tracing::warn!("failed to deregister this broker; peers will notice when its session expires");
                }
            });
        };
        let thread = thread::Builder::new().name("ownership".into()).spawn(run).map_err(StartError::Thread)?;
        let (handle, balancer) =
            told.await.map_err(|_| StartError::Thread(std::io::Error::other("failed to start the runtime")))?;
        let (inputs, term) = (inputs.0, core.epoch);
        let cluster = Cluster {
            me,
            handle,
            balancer,
            inputs,
            tokens,
            table,
            leadership,
            desk,
            directory,
            presence,
            accepted: accept,
            ask,
            responder,
            figures,
            term,
        };
        let _ = core.cluster.set(cluster);
        Ok(Self { thread, end })
    }

    /// Ends it; the thread is there until it has left the others.
    pub(crate) fn end(self) -> thread::JoinHandle<()> {
        drop(self.end);
        self.thread
    }
}

/// Begins everything that runs on the thread. Also gives what keeps the broker registered and standing for election.
fn begin(core: &Arc<Core>, me: BrokerId, ears: Ears) -> (Handle, plerion_balance::Handle, [JoinHandle<()>; 2]) {
    let Ears { balancer, presence, accepted, inputs, asks, responder, figures, secret, tokens, directory, .. } = ears;
    let (requests, table, leadership) = (ears.requests, ears.table, ears.leadership);
    let store: SharedMetadataStore = core.metadata.clone();
    let (link_events, link_event_receiver) = mpsc::unbounded_channel();
    let (leaders, leader_receiver) = mpsc::unbounded_channel();
    let (dead_leaders, mut dead) = mpsc::unbounded_channel::<BrokerId>();
    let identity = Identity { name: me.to_string(), secret, session: Bytes::new() };
    let exchange =
        Exchange::new(Arc::clone(core), identity, Arc::clone(&directory), link_events, inputs.0.clone(), responder);
    let service_url = core.addresses.of(None).unwrap_or_default().any_web().unwrap_or_default();
    let candidate = Candidate { service_url, broker_id: me.clone() };

    let standing = [
        spawn_local(Membership { store: store.clone(), me: me.clone(), manager: balancer.entry(), presence }.keep()),
        spawn_local(election::stand(store.clone(), candidate, inputs.0.clone())),
    ];
    spawn_local(Arc::clone(&directory).follow());
    spawn_local(registry::observe(store.clone(), inputs.0.clone()));
    spawn_local(election::observe(store.clone(), leaders));
    spawn_local(Rc::clone(&exchange).dial_all());
    let (taken, taken_over) = mpsc::unbounded_channel();
    spawn_local(takeover::fence_all(Arc::clone(core), taken_over));
    spawn_local(crate::watchers::follow(Arc::clone(core)));
    spawn_local(listen(Rc::clone(&exchange), accepted));
    spawn_local(Rc::clone(&exchange).ask_all(asks));
    spawn_local(Arc::clone(&leadership).follow(Arc::clone(core)));
    let keeper = Keeper { core: Arc::clone(core), leadership, directory: Arc::clone(&directory) };
    spawn_local(keeper.run(requests));
    let deposing = store.clone();
    spawn_local(async move {
        while let Some(leader) = dead.recv().await {
            tracing::warn!(%leader, "the leader refuses connections; starting a new election");
            if let Err(error) = election::depose(&*deposing, &leader).await {
                tracing::warn!(%leader, %error, "failed to replace the leader; waiting for its session to expire");
            }
        }
    });

    let settings = core.settings.current();
    let handle = driver::start(Parts {
        agent: Agent::new(me.clone(), balancer.placement(), agent_settings(&settings)),
        me,
        table,
        host: Rc::new(Host::new(Arc::clone(core), tokens, taken)),
        links: exchange.speakers(),
        link_events: link_event_receiver,
        inputs,
        leaders: leader_receiver,
        clock: core.clock.clone(),
        release_within: settings.load_manager.unload_timeout,
        figures,
        dead_leaders,
    });
    let balancer = balancer.start(handle.clone(), Arc::new(BrokerNode(Arc::downgrade(core))));
    (handle, balancer, standing)
}

fn agent_settings(config: &plerion_config::Settings) -> Settings {
    let mut settings = Settings::default();
    settings.leader.in_flight_within = config.load_manager.in_flight_timeout;
    settings.leader.tombstone_after = config.load_manager.tombstone_delay;
    settings
}

async fn listen(exchange: Rc<Exchange>, mut accepted: mpsc::UnboundedReceiver<Accepted>) {
    while let Some(Accepted { stream, is_tls }) = accepted.recv().await {
        match TcpStream::from_std(stream) {
            Ok(stream) => {
                spawn_local(Rc::clone(&exchange).listen(stream, is_tls));
            }
            Err(error) => tracing::warn!(%error, "failed to register peer connection"),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn leader_repairs_by_the_configured_timeouts() {
        let sources = plerion_config::Sources::new()
            .set("loadBalancerInFlightServiceUnitStateWaitingTimeInMillis", "7000")
            .set("loadBalancerServiceUnitStateTombstoneDelayTimeInSeconds", "45");
        let leader = super::agent_settings(&sources.resolve().unwrap().0).leader;
        assert_eq!((leader.in_flight_within.as_secs(), leader.tombstone_after.as_secs()), (7, 45));
    }
}
