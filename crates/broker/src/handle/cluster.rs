//! What administrators do with the brokers of a cluster and the bundles they serve.

use std::rc::Rc;
use std::time::Duration;

use plerion_metadata::path;
use plerion_ownership::driver::{Figures, HandleError};
use plerion_ownership::election::{Candidate, LEADER};
use plerion_ownership::message::MoveFailure;
use plerion_ownership::registry::{OWNERS, Presence};
use plerion_placement::BrokerId;
use plerion_placement::bundle::BundleRange;
use plerion_resources::names::{NamespaceName, TopicName};
use plerion_wire::ServerError;
use tokio::time::Instant;

use super::Handle;
use crate::addresses::Advertised;
use crate::boxed;
use crate::failure::{Conflict, Failure};
use crate::namespaces::BundleName;
use crate::ownership::{Move, PeerAnswer, PeerRequest, Responder, is_led};
use crate::shard::Shard;

/// The time that one attempt to move a bundle may take.
const MOVE: Duration = Duration::from_secs(10);
/// Before a bundle with which something else is being done is asked for again.
const BUSY: Duration = Duration::from_millis(50);

impl Handle {
    /// The brokers that are registered, by id.
    pub fn brokers(&self) -> Vec<String> {
        match self.core().cluster.get() {
            None => vec![self.broker_id()],
            Some(cluster) => cluster.brokers().into_iter().map(String::from).collect(),
        }
    }

    /// The id of the broker that leads the others, and its web address.
    ///
    /// # Errors
    /// [`Failure`] when there is no leader at present, or the metadata store does not answer.
    #[boxed]
    pub async fn leader(&self) -> Result<(String, String), Failure> {
        if self.core().cluster.get().is_none() {
            return Ok((self.broker_id(), self.addresses().any_web().unwrap_or_default()));
        }
        let row = self.core().metadata.get(LEADER).await?;
        let leader = row.and_then(|row| serde_json::from_slice::<Candidate>(&row.value).ok());
        let leader = leader.ok_or_else(|| Failure::no_topic("Couldn't find leader broker"))?;
        Ok((leader.broker_id.into(), leader.service_url))
    }

    /// The addresses of a registered broker.
    ///
    /// # Errors
    /// [`Failure`] when it is not registered.
    #[boxed]
    pub async fn addresses_of(&self, broker: &str) -> Result<Advertised, Failure> {
        match self.core().cluster.get() {
            Some(cluster) => cluster.addresses(self.core(), &broker.into(), None).await,
            None if *broker == *self.broker_id() => Ok(self.addresses()),
            None => Err(Failure::no_topic(format!("Broker {broker} not found"))),
        }
    }

    /// The bundles that this broker serves, where there are several brokers; one by itself serves all.
    pub fn owned_bundles(&self) -> Option<Vec<String>> {
        let cluster = self.core().cluster.get()?;
        Some(cluster.served().into_iter().map(String::from).collect())
    }

    /// The broker that serves a topic; one is chosen if there is none.
    ///
    /// # Errors
    /// [`Failure`] when there is none in time.
    #[boxed]
    pub async fn owner(&self, name: &TopicName) -> Result<String, Failure> {
        match self.core().cluster.get() {
            Some(cluster) => Ok(cluster.owner_of(self.core(), name).await?.into()),
            None => Ok(self.broker_id()),
        }
    }

    /// Takes a bundle from whoever serves it, and gives it to the broker `to`, or to whom is chosen when it is next looked up.
    ///
    /// # Errors
    /// [`Failure`] when it is served where it was before.
    #[boxed]
    pub async fn unload_bundle(&self, bundle: &BundleName, to: Option<&str>) -> Result<(), Failure> {
        let Some(cluster) = self.core().cluster.get() else {
            return match to {
                Some(to) if *to != *self.broker_id() => Err(inactive()),
                _ => self.close_bundle(bundle).await,
            };
        };
        if is_led(&bundle.namespace) {
            return to.map_or(Ok(()), |_| Err(led(bundle)));
        }
        let to = to.map(BrokerId::from);
        if to.as_ref().is_some_and(|to| !cluster.brokers().contains(to)) {
            return Err(inactive());
        }
        let (unit, handle) = (bundle.unit(), cluster.handle());
        let deadline = Instant::now() + self.settings().current().load_manager.unload_timeout;
        let mut is_retry = false;
        loop {
            let owner = handle.lookup(&unit, deadline - Instant::now()).await.map_err(|error| failed(&error))?;
            let outcome = match (&owner, &to) {
                (None, None) => return Ok(()),
                (Some(owner), Some(to)) if owner == to && is_retry => return Ok(()),
                (Some(owner), Some(to)) if owner == to => {
                    let why = format!("{unit} is already owned by {to} and cannot be transferred to the same broker");
                    return Err(Failure { conflict: Some(Conflict::Busy), ..Failure::not_allowed(why) });
                }
                // Nobody has to give it up.
                (None, Some(to)) => {
                    handle.assign(&unit, to).map_err(|error| failed(&error))?;
                    Err(MoveFailure::Busy.into())
                }
                (Some(_), Some(to)) => handle.move_unit(&unit, to, MOVE).await,
                (Some(_), None) => handle.unload(&unit, deadline - Instant::now()).await,
            };
            match outcome {
                Ok(()) => return Ok(()),
                Err(HandleError::Move(MoveFailure::Busy | MoveFailure::NotOwner | MoveFailure::Lost))
                    if Instant::now() + BUSY < deadline =>
                {
                    // Whatever is being done with it comes first. If that brought it where it is wanted, all is well.
                    tokio::time::sleep(BUSY).await;
                    is_retry = true;
                }
                Err(error) => return Err(failed(&error)),
            }
        }
    }

    /// The bytes a second that go through each bundle of a namespace that is served, as the brokers reported last. A broker without
    /// others reports nothing. Only the Simple and Modular managers report bundles to every broker: prefer
    /// [`plerion_balance::Handle::namespace_load`], which asks the owners.
    pub fn reported_traffic(&self, namespace: &NamespaceName) -> Vec<(BundleRange, f64)> {
        let Some(cluster) = self.core().cluster.get() else { return Vec::new() };
        let bundles = cluster.balancer.known_load(namespace.as_str());
        bundles.iter().filter_map(|load| Some((load.bundle.range().ok()?, load.stats.throughput()))).collect()
    }

    /// The bundles on their way from one broker to another.
    ///
    /// # Errors
    /// [`Failure`] when the broker is stopping.
    pub async fn moves(&self) -> Result<Vec<Move>, Failure> {
        match self.core().cluster.get() {
            Some(cluster) => cluster.moves().await,
            None => Ok(Vec::new()),
        }
    }

    /// Ends the move of a bundle, which stays where it is.
    ///
    /// # Errors
    /// [`Failure`] when it is not being moved, or it is too late.
    pub async fn cancel_move(&self, bundle: &BundleName) -> Result<(), Failure> {
        match self.core().cluster.get() {
            Some(cluster) => cluster.cancel_move(&bundle.unit()).await,
            None => Err(Failure::no_topic(format!("{bundle} is not being moved"))),
        }
    }

    /// Makes sure that this broker serves a bundle.
    ///
    /// # Errors
    /// [`Failure`] when another one does; a bundle that nobody serves is given to some broker first.
    #[boxed]
    pub async fn require_served(&self, bundle: &BundleName) -> Result<(), Failure> {
        let Some(cluster) = self.core().cluster.get() else { return Ok(()) };
        cluster.owner_of_bundle(bundle).await?;
        cluster.admit(bundle).await.map(drop)
    }

    /// Cuts a bundle in two at `position`. Both parts stay where the bundle was.
    ///
    /// # Errors
    /// [`Failure`] when it is not a bundle of its namespace, another broker serves it, or it is not done in time.
    #[boxed]
    pub async fn split_bundle(&self, bundle: &BundleName, position: u32) -> Result<(), Failure> {
        let invalid = |error: plerion_placement::bundle::BundleError| Failure::not_allowed(error.to_string());
        let (lower, upper) = (bundle.range.lower(), bundle.range.upper());
        let children =
            [BundleRange::new(lower, position).map_err(invalid)?, BundleRange::new(position, upper).map_err(invalid)?];
        let core = self.core();
        let Some(cluster) = core.cluster.get() else {
            let (home, parent) = (core.home_of_bundle(bundle), bundle.clone());
            let split = async move |shard: Rc<Shard>| shard.split_bundle(&parent, shard.core.epoch, &children).await;
            return self.on(home, split).await?;
        };
        if is_led(&bundle.namespace) {
            return Err(led(bundle));
        }
        cluster.admit(bundle).await?;
        let handle = cluster.handle();
        let deadline = Instant::now() + core.settings.current().load_manager.unload_timeout;
        let mut asked = Instant::now();
        handle.split(&bundle.unit(), children).map_err(|error| failed(&error))?;
        loop {
            let bundles = core.namespaces.bundles(&bundle.namespace).await?;
            let is_there = |range: &BundleRange| bundles.iter().any(|bundle| bundle.range == *range);
            if children.iter().all(is_there) {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(Failure::not_ready(format!("Splitting {bundle} timed out")));
            }
            // Something else was being done with it.
            if asked.elapsed() > MOVE {
                asked = Instant::now();
                handle.split(&bundle.unit(), children).map_err(|error| failed(&error))?;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Has another broker answer a request to its REST interface.
    ///
    /// # Errors
    /// [`Failure`] when there is no such broker, or it does not answer in time.
    #[boxed]
    pub async fn ask(&self, broker: &str, request: PeerRequest) -> Result<PeerAnswer, Failure> {
        match self.core().cluster.get() {
            Some(cluster) => cluster.ask(broker, request).await,
            None => Err(Failure::no_topic(format!("Broker {broker} not found"))),
        }
    }

    /// Has requests of other brokers answered by `responder`.
    pub fn respond(&self, responder: Responder) {
        if let Some(cluster) = self.core().cluster.get() {
            cluster.respond(responder);
        }
    }

    /// What was done with the ownership of bundles here, where there may be other brokers.
    pub fn ownership(&self) -> Option<&Figures> {
        Some(self.core().cluster.get()?.figures())
    }

    /// Whether there may be other brokers.
    pub fn is_member(&self) -> bool {
        self.core().cluster.get().is_some()
    }

    /// The brokers that take no more bundles, because an administrator said so.
    ///
    /// # Errors
    /// [`Failure`] when the metadata store does not answer.
    pub async fn cordoned(&self) -> Result<Vec<String>, Failure> {
        let store = &self.core().metadata;
        let mut cordoned = Vec::new();
        for broker in store.children(OWNERS).await? {
            let row = store.get(&path::child(OWNERS, &broker)).await?;
            let presence = row.and_then(|row| serde_json::from_slice::<Presence>(&row.value).ok());
            if presence.is_some_and(|presence| !presence.ready) {
                cordoned.push(broker);
            }
        }
        Ok(cordoned)
    }

    /// Has the broker take no more bundles, or take them again. What it serves stays.
    ///
    /// # Errors
    /// [`Failure`] for a broker without others.
    pub fn cordon(&self, cordoned: bool) -> Result<(), Failure> {
        match self.core().cluster.get() {
            None => Err(Failure::not_allowed("No other broker is available to take over the bundles")),
            Some(cluster) => {
                cluster.cordon(cordoned);
                Ok(())
            }
        }
    }
}

fn led(bundle: &BundleName) -> Failure {
    Failure::not_allowed(format!("{bundle} is in the system namespace, which the leader always owns"))
}

fn inactive() -> Failure {
    let why = "Not allowed unload namespace bundle to inactive destination broker";
    Failure { conflict: Some(Conflict::Exists), ..Failure::not_allowed(why) }
}

fn failed(error: &HandleError) -> Failure {
    match error {
        HandleError::Move(_) => Failure::new(ServerError::ServiceNotReady, error.to_string()),
        error => Failure::not_ready(error.to_string()),
    }
}
