//! Which bundles this broker serves, and who serves the others: the broker's side of `plerion-ownership`.
//!
//! The machines run on a thread of their own; every shard asks them through [`Cluster`].

mod credentials;
mod desk;
mod directory;
mod envelope;
mod epochs;
mod host;
mod journal;
mod keeper;
mod leadership;
mod links;
mod moves;
mod node;
mod queues;
mod relay;
mod split;
mod streams;
mod takeover;
mod thread;
mod tokens;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use plerion_ledger::Epoch;
use plerion_ownership::agent::Input;
use plerion_ownership::driver::{Chooser, Figures, Handle, HandleError};
use plerion_ownership::host::HostEvent;
use plerion_ownership::registry::Presence;
use plerion_ownership::table::TableStore;
use plerion_ownership::view::LookupError;
use plerion_placement::BrokerId;
use plerion_placement::service_unit::assigned_broker;
use plerion_resources::names::{NamespaceName, TopicName};
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};

use crate::addresses::Advertised;
use crate::core::Core;
use crate::failure::Failure;
use crate::namespaces::BundleName;
use desk::Desk;
use directory::Directory;
pub(crate) use journal::{is_table, table_overrides};
pub(crate) use keeper::{TOPIC_READER, check as check_table};
pub(crate) use leadership::is_led;
use leadership::{Leadership, Leading};
pub use moves::Move;
use relay::Question;
pub use relay::{PeerAnswer, PeerRequest, Responder};
pub(crate) use streams::{DialError, Stream};
pub(crate) use thread::Thread;
use tokens::{Token, Tokens};

/// How long a lookup may take: clients wait 30 s for its answer.
const LOOKUP: Duration = Duration::from_secs(25);
/// After so long without an owner the choice is made anew, by this broker.
const CHOICE: Duration = Duration::from_secs(2);
/// How long a client may wait for a bundle that is on its way to this broker.
const ARRIVAL: Duration = Duration::from_secs(25);
/// How long a request first waits for an announced bundle before it looks the owner up again; doubled each time.
const MIN_RECHECK_INTERVAL: Duration = Duration::from_millis(5);
/// How long another broker may take to answer an administrator's request.
const ANSWER: Duration = Duration::from_secs(60);
/// Between two looks while this broker does not know the owners yet.
const UNLOADED: Duration = Duration::from_millis(5);

/// A connection of another broker, and whether it begins with TLS.
struct Accepted {
    stream: std::net::TcpStream,
    is_tls: bool,
}

/// This broker as one of several.
pub(crate) struct Cluster {
    me: BrokerId,
    handle: Handle,
    pub(crate) balancer: plerion_balance::Handle,
    inputs: mpsc::UnboundedSender<Input>,
    tokens: Arc<Tokens>,
    table: Arc<dyn TableStore>,
    leadership: Arc<Leadership>,
    desk: Desk,
    directory: Arc<Directory>,
    presence: watch::Sender<Presence>,
    /// Connections of other brokers.
    accepted: mpsc::UnboundedSender<Accepted>,
    ask: mpsc::UnboundedSender<relay::Ask>,
    responder: Arc<OnceLock<Responder>>,
    figures: Arc<Figures>,
    /// This broker's term, under which it serves what is its own by name.
    term: Epoch,
}

impl Cluster {
    /// The broker that serves a topic; one is chosen if there is none.
    ///
    /// # Errors
    /// [`Failure`] when there is none in time.
    pub(crate) async fn owner_of(&self, core: &Core, name: &TopicName) -> Result<BrokerId, Failure> {
        if let Some(broker) = name.namespace().heartbeat_broker() {
            return Ok(broker.into());
        }
        let deadline = Instant::now() + LOOKUP;
        if is_led(name.namespace()) {
            return Ok(self.leader_by(deadline).await?.broker);
        }
        let mut chooser = if self.balancer.is_centralized() { Chooser::Leader } else { Chooser::Itself };
        loop {
            let unit = core.namespaces.bundle_of(name).await?.unit();
            let failure = match self.handle.try_owner(&unit, chooser, CHOICE).await {
                Ok(broker) => return broker.ok_or_else(|| no_eligible_broker(name)),
                Err(HandleError::Lookup(LookupError::TimedOut { unit, .. })) => {
                    // The leader may be the one that is gone.
                    chooser = Chooser::Itself;
                    Failure::not_ready(format!("No broker was available to own {name}: assigning {unit} timed out"))
                }
                // The namespace has other bundles by now.
                Err(error @ HandleError::Lookup(LookupError::Deleted(_))) => {
                    core.namespaces.forget(name.namespace());
                    tokio::time::sleep(UNLOADED).await;
                    Failure::not_ready(error.to_string())
                }
                Err(error @ HandleError::Lookup(LookupError::NotLoaded)) => {
                    tokio::time::sleep(UNLOADED).await;
                    Failure::not_ready(error.to_string())
                }
                Err(error) => return Err(unanswered(&error)),
            };
            if Instant::now() >= deadline {
                return Err(failure);
            }
        }
    }

    /// The broker that serves a bundle; one is chosen if there is none.
    ///
    /// # Errors
    /// [`Failure`] when there is none in time.
    pub(crate) async fn owner_of_bundle(&self, bundle: &BundleName) -> Result<BrokerId, Failure> {
        if is_led(&bundle.namespace) {
            return Ok(self.leader_by(Instant::now() + ARRIVAL).await?.broker);
        }
        let owner = self.handle.try_owner(&bundle.unit(), Chooser::Leader, ARRIVAL).await;
        owner.map_err(|error| unanswered(&error))?.ok_or_else(|| no_eligible_broker(bundle))
    }

    async fn leader_by(&self, deadline: Instant) -> Result<Leading, Failure> {
        let leading = self.leadership.by(deadline).await;
        leading.ok_or_else(|| Failure::not_ready("no leader is available to serve the system namespace"))
    }

    /// The addresses of the broker that serves a topic, for clients of `listener`.
    ///
    /// # Errors
    /// [`Failure`] when no broker serves it in time, or it has no such listener.
    pub(crate) async fn locate(
        &self,
        core: &Core,
        name: &TopicName,
        listener: Option<&str>,
    ) -> Result<Advertised, Failure> {
        let owner = self.owner_of(core, name).await?;
        self.addresses(core, &owner, listener).await
    }

    /// The addresses of a broker, for clients of `listener`.
    ///
    /// # Errors
    /// [`Failure`] when the broker is not registered, or has no such listener.
    pub(crate) async fn addresses(
        &self,
        core: &Core,
        broker: &BrokerId,
        listener: Option<&str>,
    ) -> Result<Advertised, Failure> {
        if *broker == self.me {
            return core.addresses.of(listener).map_err(|error| Failure::not_ready(error.to_string()));
        }
        let data = self.directory.get(broker).await?;
        let data = data.ok_or_else(|| Failure::not_ready(format!("the broker {broker} has not been registered")))?;
        directory::addresses(&data, listener).ok_or_else(|| {
            Failure::not_ready(format!("the broker do not have {} listener", listener.unwrap_or_default()))
        })
    }

    /// The bundle of a topic, which this broker serves; one that is on its way here is waited for.
    ///
    /// # Errors
    /// [`Failure`] when another broker serves it, or nobody.
    pub(crate) async fn serving(&self, core: &Core, name: &TopicName) -> Result<BundleName, Failure> {
        loop {
            let bundle = core.namespaces.bundle_of(name).await?;
            match self.admit(&bundle).await {
                Ok(_) => return Ok(bundle),
                // It was split while the client waited.
                Err(_) if core.namespaces.bundle_of(name).await? != bundle => {}
                Err(failure) => return Err(failure),
            }
        }
    }

    /// The epoch under which this broker serves a bundle; one that is on its way here is waited for.
    ///
    /// # Errors
    /// [`Failure`] when another broker serves it, or nobody.
    pub(crate) async fn admit(&self, bundle: &BundleName) -> Result<Epoch, Failure> {
        let unit = bundle.unit();
        if let Some(Token::Held(epoch)) = self.tokens.get(&unit) {
            return Ok(epoch);
        }
        if let Some(broker) = bundle.namespace.heartbeat_broker() {
            return if *broker == *self.me { Ok(self.term) } else { Err(self.not_here(bundle, Some(broker))) };
        }
        let deadline = Instant::now() + ARRIVAL;
        if is_led(&bundle.namespace) {
            let leading = self.leader_by(deadline).await?;
            return if leading.is_self { Ok(leading.epoch) } else { Err(self.not_here(bundle, Some(&leading.broker))) };
        }
        let mut recheck = MIN_RECHECK_INTERVAL;
        loop {
            let change = self.tokens.change(&unit);
            tokio::pin!(change);
            change.as_mut().enable();
            let token = self.tokens.get(&unit);
            let comes = match token {
                Some(Token::Held(epoch)) => return Ok(epoch),
                Some(Token::Pending(_)) => true,
                None => match self.handle.lookup(&unit, deadline - Instant::now()).await {
                    Ok(Some(owner)) if owner == self.me => true,
                    // The client may be faster than the news that it has to come here.
                    Ok(_) if self.is_coming(&unit).await => true,
                    Ok(owner) => return Err(self.not_here(bundle, owner.as_deref())),
                    Err(HandleError::Lookup(LookupError::NotLoaded)) => {
                        tokio::time::sleep(UNLOADED).await;
                        false
                    }
                    Err(error) => return Err(unanswered(&error)),
                },
            };
            if comes {
                // A bundle that is split or reassigned before it has a token here never signals a change.
                let until = if token.is_some() { deadline } else { deadline.min(Instant::now() + recheck) };
                if timeout_at(until, change).await.is_err() {
                    recheck *= 2;
                }
            }
            if Instant::now() >= deadline {
                return Err(self.not_here(bundle, None));
            }
        }
    }

    /// Whether the store says that a bundle is given to this broker.
    async fn is_coming(&self, unit: &plerion_placement::BundleName) -> bool {
        let row = self.table.get(unit).await.ok().flatten();
        assigned_broker(row.as_ref().map(|row| &row.record)) == Some(&*self.me)
    }

    fn not_here(&self, bundle: &BundleName, owner: Option<&str>) -> Failure {
        let me = &self.me;
        let why = format!("Namespace bundle ({bundle}) not served by this instance:{me}. Please redo the lookup.");
        Failure::elsewhere(owner, why)
    }

    /// An append under `epoch` was refused, since a later owner has the bundle.
    pub(crate) fn fenced(&self, bundle: &BundleName, epoch: Epoch) {
        // Nobody is told when the broker is stopping.
        let _ = self.inputs.send(Input::Host(bundle.unit(), HostEvent::Fenced(epoch.0)));
    }

    /// Takes a connection that was just accepted if it is another broker's; gives it back if it is a client's.
    pub(crate) async fn receive(&self, stream: TcpStream, is_tls: bool) -> Option<TcpStream> {
        if !streams::is_broker(&stream, is_tls).await {
            return Some(stream);
        }
        if let Ok(stream) = stream.into_std() {
            let _ = self.accepted.send(Accepted { stream, is_tls });
        }
        None
    }

    /// The brokers that are registered.
    pub(crate) fn brokers(&self) -> Vec<BrokerId> {
        self.directory.all().borrow().keys().cloned().collect()
    }

    /// The bundles that this broker serves.
    pub(crate) fn served(&self) -> Vec<plerion_placement::BundleName> {
        self.tokens.all()
    }

    /// What the machines have done.
    pub(crate) fn figures(&self) -> &Figures {
        &self.figures
    }

    /// The machines.
    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Has this broker take no more bundles, or take them again.
    pub(crate) fn cordon(&self, cordoned: bool) {
        self.presence.send_modify(|presence| presence.ready = !cordoned);
    }

    /// Resolves when this broker knows the owners of all bundles.
    pub(crate) async fn loaded(&self) {
        let any = "public/default/0x00000000_0xffffffff".into();
        while let Err(HandleError::Lookup(LookupError::NotLoaded)) = self.handle.lookup(&any, Duration::ZERO).await {
            tokio::time::sleep(UNLOADED).await;
        }
    }

    /// Has another broker answer a request.
    ///
    /// # Errors
    /// [`Failure`] when it cannot be reached, or does not answer in time.
    pub(crate) async fn ask(&self, broker: &str, request: PeerRequest) -> Result<PeerAnswer, Failure> {
        if *broker == *self.me {
            let responder = self.responder.get();
            let responder = responder.ok_or_else(|| Failure::not_ready("the broker's admin API is not running"))?;
            return Ok(responder(request).await);
        }
        self.question(broker, Question::Rest(request)).await
    }

    /// The non-persistent topics of a namespace that are open at other brokers. One that does not answer has none.
    pub(crate) async fn open_elsewhere(&self, namespace: &NamespaceName) -> Vec<String> {
        self.ask_others::<Vec<String>>(|| Question::OpenTopics(namespace.to_string())).await.concat()
    }

    /// Asks every other broker the same; those that give no good answer are left out.
    async fn ask_others<T: DeserializeOwned>(&self, question: impl Fn() -> Question) -> Vec<T> {
        let others = self.brokers().into_iter().filter(|broker| *broker != self.me);
        let asked = others.map(|broker| (question(), broker)).map(|(question, broker)| async move {
            let answer = self.question(&broker, question).await.ok()?;
            serde_json::from_slice(&answer.body).ok()
        });
        futures::future::join_all(asked).await.into_iter().flatten().collect()
    }

    /// Sends a client's command to the owner of a bundle; see [`crate::registry::forwarding`].
    ///
    /// # Errors
    /// [`Failure`] when that broker does not respond.
    pub(crate) async fn forward(&self, to: &str, bundle: &BundleName, command: &[u8]) -> Result<PeerAnswer, Failure> {
        self.question(to, Question::Acknowledged(bundle.unit(), command.into())).await
    }

    async fn question(&self, broker: &str, question: Question) -> Result<PeerAnswer, Failure> {
        let (answer, answered) = oneshot::channel();
        let lost = || Failure::not_ready(format!("broker {broker} did not respond"));
        self.ask.send((broker.into(), question, answer)).map_err(|_| lost())?;
        let answered = tokio::time::timeout(ANSWER, answered).await;
        answered.ok().and_then(Result::ok).ok_or_else(lost)
    }

    /// The broker whose clients are told this address.
    pub(crate) fn broker_at(&self, address: &str) -> Option<BrokerId> {
        self.directory.at(address)
    }

    /// Connects to another broker as its clients do; `None` if that is not known.
    ///
    /// # Errors
    /// [`DialError`].
    pub(crate) async fn dial(&self, core: &Core, broker: &BrokerId) -> Result<Option<Box<dyn Stream>>, DialError> {
        let Some(data) = self.directory.known(broker) else { return Ok(None) };
        Ok(Some(streams::dial(&data, &core.settings.current(), None).await?.stream))
    }

    /// Has requests of other brokers answered by `responder`; the first one stays.
    pub(crate) fn respond(&self, responder: Responder) {
        let _ = self.responder.set(responder);
    }

    /// Hands every bundle over to other brokers, if there are any.
    pub(crate) async fn drain(&self) {
        self.presence.send_modify(|presence| presence.draining = true);
        // An error means that there is nothing to hand over any more.
        let _ = self.handle.drain().await;
    }
}

fn no_eligible_broker(what: &dyn std::fmt::Display) -> Failure {
    let why = "the isolation policies or loadBalancerBrokerMaxTopics exclude every broker";
    Failure::not_ready(format!("No broker was available to own {what}: {why}"))
}

fn unanswered(error: &HandleError) -> Failure {
    match error {
        HandleError::Lookup(LookupError::Disconnected) => {
            Failure::new(plerion_wire::ServerError::MetadataError, error.to_string())
        }
        error => Failure::not_ready(error.to_string()),
    }
}
