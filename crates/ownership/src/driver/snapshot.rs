//! A copy of what a broker knows of the cluster's members and owners.

use std::collections::BTreeMap;

use plerion_placement::service_unit::assigned_broker;
use plerion_placement::{BrokerId, BundleName};
use tokio::sync::oneshot;

use super::handle::{Command, Handle, HandleError};
use crate::leader::Cluster;
use crate::registry::Presence;

/// The members of the cluster and the owners of its bundles at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The registered brokers, by name.
    pub members: Vec<Member>,
    /// The broker that serves each bundle or is about to. The parts of a split appear when their parent disappears.
    pub owners: BTreeMap<BundleName, BrokerId>,
}

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its ID.
    pub broker: BrokerId,
    /// What it says of itself.
    pub presence: Presence,
    /// Whether it is ready, not draining and not known to be dead.
    pub takes_bundles: bool,
}

impl Snapshot {
    pub(super) fn of(cluster: &Cluster<'_>) -> Option<Self> {
        if !cluster.view.is_loaded() || cluster.health.is_away() {
            return None;
        }
        let members = cluster.registry.iter().map(|(broker, presence)| Member {
            broker: broker.clone(),
            presence,
            takes_bundles: cluster.takes_bundles(broker),
        });
        let whole = cluster.view.iter().filter(|(unit, _)| !cluster.view.is_being_cut_off(unit));
        let owners = whole.filter_map(|(unit, row)| Some((unit.clone(), assigned_broker(Some(&row.record))?.into())));
        Some(Self { members: members.collect(), owners: owners.collect() })
    }
}

impl Handle {
    /// Returns the members and owners; `None` before the table is read and while the metadata session is lost.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn snapshot(&self) -> Result<Option<Snapshot>, HandleError> {
        let (sender, receiver) = oneshot::channel();
        self.send(Command::Snapshot(sender))?;
        receiver.await.map_err(|_| HandleError::Stopped)
    }
}
