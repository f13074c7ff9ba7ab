//! Where the brokers of the cluster are.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use parking_lot::RwLock;
use plerion_metadata::{NotificationKind, SharedMetadataStore, path};
use plerion_ownership::registry::BROKERS;
use plerion_placement::BrokerId;
use plerion_placement::load::LocalBrokerData;
use tokio::sync::watch;

use crate::addresses::Advertised;

const RETRY: Duration = Duration::from_millis(200);

/// What each broker says of itself at `/loadbalance/brokers`.
pub(super) struct Directory {
    store: SharedMetadataStore,
    known: watch::Sender<Known>,
    /// Read one by one, before the watch told of them.
    early: RwLock<Known>,
}

/// What the brokers say of themselves.
pub(crate) type Known = BTreeMap<BrokerId, Arc<LocalBrokerData>>;

impl Directory {
    pub(super) fn new(store: SharedMetadataStore) -> Self {
        Self { store, known: watch::Sender::default(), early: RwLock::default() }
    }

    /// Follows the entries; ends with the store.
    pub(super) async fn follow(self: Arc<Self>) {
        loop {
            match self.store.watch(BROKERS).await {
                Err(error) => tracing::warn!(%error, "failed to watch broker addresses; will retry"),
                Ok(mut changes) => loop {
                    match self.read_all().await {
                        Ok(known) => {
                            self.early.write().clear();
                            self.known.send_replace(known);
                        }
                        Err(error) => {
                            tracing::warn!(%error, "failed to read broker addresses");
                            tokio::time::sleep(RETRY).await;
                            continue;
                        }
                    }
                    loop {
                        let Some(change) = changes.next().await else { return };
                        let broker = change.path.strip_prefix(BROKERS).and_then(|name| name.strip_prefix('/'));
                        let (Some(broker), false) = (broker, change.kind == NotificationKind::Invalidated) else {
                            if change.kind == NotificationKind::ChildrenChanged {
                                continue;
                            }
                            break;
                        };
                        // One entry changes every few seconds for each broker there is.
                        let Ok(found) = self.read(broker).await else { break };
                        self.known.send_modify(|known| {
                            match found {
                                Some(data) => known.insert(broker.into(), data),
                                None => known.remove(broker),
                            };
                        });
                        self.early.write().remove(broker);
                    }
                },
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Reads what all brokers say of themselves.
    ///
    /// # Errors
    /// Those of the metadata store.
    pub(super) async fn read_all(&self) -> Result<Known, plerion_metadata::Error> {
        let mut known = Known::new();
        for name in self.store.children(BROKERS).await? {
            if let Some(data) = self.read(&name).await? {
                known.insert(name.into(), data);
            }
        }
        Ok(known)
    }

    async fn read(&self, broker: &str) -> Result<Option<Arc<LocalBrokerData>>, plerion_metadata::Error> {
        let Some(row) = self.store.get(&path::child(BROKERS, broker)).await? else { return Ok(None) };
        match serde_json::from_slice(&row.value) {
            Ok(data) => Ok(Some(Arc::new(data))),
            Err(error) => {
                tracing::error!(broker, %error, "failed to parse broker registration; skipping it");
                Ok(None)
            }
        }
    }

    /// What is known of the broker without asking.
    pub(super) fn known(&self, broker: &BrokerId) -> Option<Arc<LocalBrokerData>> {
        let found = self.known.borrow().get(broker).cloned();
        found.or_else(|| self.early.read().get(broker).cloned())
    }

    /// The broker whose clients know it by this address.
    pub(super) fn at(&self, address: &str) -> Option<BrokerId> {
        let is_meant = |data: &LocalBrokerData| {
            [&data.pulsar_service_url, &data.pulsar_service_url_tls].into_iter().flatten().any(|url| url == address)
        };
        self.known.borrow().iter().find(|(_, data)| is_meant(data)).map(|(broker, _)| broker.clone())
    }

    /// What the broker says of itself; one that is not known yet is read.
    pub(super) async fn get(&self, broker: &BrokerId) -> Result<Option<Arc<LocalBrokerData>>, plerion_metadata::Error> {
        if let Some(known) = self.known(broker) {
            return Ok(Some(known));
        }
        let found = self.read(broker).await?;
        if let Some(found) = &found {
            self.early.write().insert(broker.clone(), found.clone());
        }
        Ok(found)
    }

    /// All registered brokers, and news of them.
    pub(super) fn all(&self) -> watch::Receiver<Known> {
        self.known.subscribe()
    }
}

/// The addresses a broker has for clients of `listener`; `None` if it has no such listener.
pub(super) fn addresses(data: &LocalBrokerData, listener: Option<&str>) -> Option<Advertised> {
    let web = || (data.web_service_url.clone(), data.web_service_url_tls.clone());
    match listener.filter(|name| !name.is_empty()) {
        None => {
            let (web, web_tls) = web();
            let (broker, broker_tls) = (data.pulsar_service_url.clone(), data.pulsar_service_url_tls.clone());
            Some(Advertised { broker, broker_tls, web, web_tls })
        }
        Some(name) => {
            let found = data.advertised_listeners.get(name)?;
            Some(Advertised {
                broker: found.broker_service_url.clone(),
                broker_tls: found.broker_service_url_tls.clone(),
                web: found.broker_http_url.clone().or_else(|| web().0),
                web_tls: found.broker_https_url.clone().or_else(|| web().1),
            })
        }
    }
}
