//! A broker's entries in the metadata store, and the watch of everybody's.

use bytes::Bytes;
use futures::StreamExt;
use plerion_metadata::{
    Error, Expect, MetadataStore, NotificationKind, PutOptions, SessionEvent, SharedMetadataStore, path,
};
use plerion_placement::BrokerId;
use tokio::sync::{mpsc, watch};
use tokio::time::{Duration, sleep};

use super::Presence;
use crate::agent::Input;

/// Where everybody looks for brokers; holds the JSON of the active load manager.
pub const BROKERS: &str = "/loadbalance/brokers";
/// Where we do.
pub const OWNERS: &str = "/loadbalance/ownership";

/// The time between two looks whether the entries are still there, whatever was or was not heard.
const RECONCILE: Duration = Duration::from_secs(3);
/// Before a store that did not answer is asked again.
const RETRY: Duration = Duration::from_millis(200);

/// What a broker shows of itself. Its entries are rewritten when one of these changes, and made again with every session.
pub struct Membership {
    /// The store.
    pub store: SharedMetadataStore,
    /// The broker.
    pub me: BrokerId,
    /// The active load manager's JSON, the value of `/loadbalance/brokers/<id>`.
    pub manager: watch::Receiver<Bytes>,
    /// The value of `/loadbalance/ownership/<id>`.
    pub presence: watch::Receiver<Presence>,
}

impl Membership {
    /// Keeps the entries as they should be; ends when one of the senders is gone.
    pub async fn keep(mut self) {
        let mut session = self.store.session_events();
        loop {
            let manager = self.manager.borrow_and_update().clone();
            let presence = *self.presence.borrow_and_update();
            // A plain struct of two flags has no way to fail.
            let value = Bytes::from(serde_json::to_vec(&presence).unwrap_or_default());
            let mine = path::child(OWNERS, &self.me);
            let shown = ensure(&*self.store, &path::child(BROKERS, &self.me), manager).await;
            let pause = match ensure(&*self.store, &mine, value).await.and(shown) {
                Ok(()) => RECONCILE,
                Err(error) => {
                    tracing::warn!(%error, "failed to register this broker");
                    RETRY
                }
            };
            tokio::select! {
                () = sleep(pause) => {}
                event = session.next() => if event.is_none() { return },
                changed = self.manager.changed() => if changed.is_err() { return },
                changed = self.presence.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Takes the entries away.
    ///
    /// # Errors
    /// Those of the store; the entries go with the session then.
    pub async fn leave(store: &dyn MetadataStore, me: &BrokerId) -> Result<(), Error> {
        for directory in [OWNERS, BROKERS] {
            match store.delete(&path::child(directory, me), Expect::Any).await {
                Ok(()) | Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Makes the row this session's own, with this value. One of an earlier session would vanish with that.
pub(crate) async fn ensure(store: &dyn MetadataStore, path: &str, value: Bytes) -> Result<(), Error> {
    let found = store.get(path).await?;
    match found {
        Some(row) if row.stat.created_by_self && row.value == value => return Ok(()),
        Some(row) if row.stat.created_by_self => {
            return store.put(path, value, Expect::Version(row.stat.version), PutOptions::EPHEMERAL).await.map(|_| ());
        }
        Some(row) => store.delete(path, Expect::Version(row.stat.version)).await?,
        None => {}
    }
    store.put(path, value, Expect::Absent, PutOptions::EPHEMERAL).await.map(|_| ())
}

/// Tells of every broker, now and after every change, and of the session; ends with the store or the listener.
///
/// What happened to the session is told before what was read: brokers that are missing after the store was away are no news of
/// those brokers.
pub async fn observe(store: SharedMetadataStore, inputs: mpsc::UnboundedSender<Input>) {
    let mut known: Vec<BrokerId> = Vec::new();
    let mut session = store.session_events();
    let mut changes = loop {
        match store.watch(OWNERS).await {
            Ok(watch) => break watch,
            Err(error) => tracing::warn!(%error, "failed to watch the broker registry; will retry"),
        }
        sleep(RETRY).await;
    };
    let mut is_read = false;
    while !inputs.is_closed() {
        tokio::select! {
            biased;
            event = session.next() => {
                let Some(event) = event else { return };
                is_read &= event != SessionEvent::SessionReestablished;
                tell_session(event, &inputs);
            }
            read = read_all(&*store), if !is_read => match read {
                Ok(present) => {
                    is_read = true;
                    tell_brokers(&mut known, present, &inputs);
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to read the broker registry");
                    sleep(RETRY).await;
                }
            },
            change = changes.next(), if is_read => {
                let Some(change) = change else { return };
                is_read = change.kind == NotificationKind::ChildrenChanged;
            }
        }
    }
}

fn tell_session(event: SessionEvent, inputs: &mpsc::UnboundedSender<Input>) {
    let input = match event {
        SessionEvent::SessionLost => Input::StoreLost,
        SessionEvent::SessionReestablished => Input::StoreBack,
        SessionEvent::ConnectionLost | SessionEvent::Reconnected => return,
    };
    // Nobody listens any more when the broker stops.
    let _ = inputs.send(input);
}

fn tell_brokers(known: &mut Vec<BrokerId>, present: Vec<(BrokerId, Presence)>, inputs: &mpsc::UnboundedSender<Input>) {
    let gone = known.iter().filter(|broker| !present.iter().any(|(other, _)| other == *broker));
    for broker in gone {
        let _ = inputs.send(Input::Presence(broker.clone(), None));
    }
    *known = present.iter().map(|(broker, _)| broker.clone()).collect();
    for (broker, presence) in present {
        let _ = inputs.send(Input::Presence(broker, Some(presence)));
    }
}

async fn read_all(store: &dyn MetadataStore) -> Result<Vec<(BrokerId, Presence)>, Error> {
    let mut brokers = Vec::new();
    for name in store.children(OWNERS).await? {
        let Some(row) = store.get(&path::child(OWNERS, &name)).await? else { continue };
        match serde_json::from_slice(&row.value) {
            Ok(presence) => brokers.push((name.into(), presence)),
            Err(error) => tracing::error!(broker = name, %error, "failed to parse broker registration; skipping it"),
        }
    }
    Ok(brokers)
}
