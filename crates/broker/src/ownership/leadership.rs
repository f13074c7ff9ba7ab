//! Who leads, and what the leader serves by its office: the topics of the cluster itself, the table of service units among
//! them. Their namespace is in no table, so that they can be found before there is one.

use std::sync::Arc;

use futures::StreamExt;
use plerion_ledger::Epoch;
use plerion_metadata::{Leader, observe_leader};
use plerion_ownership::election::{Candidate, LEADER};
use plerion_ownership::row::epoch_at;
use plerion_placement::BrokerId;
use plerion_resources::names::NamespaceName;
use tokio::sync::watch;
use tokio::time::{Duration, Instant, sleep, timeout_at};

use crate::core::Core;
use crate::handle::Handle;

const RETRY: Duration = Duration::from_millis(200);

/// A broker that leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Leading {
    pub(super) broker: BrokerId,
    /// Greater than that of every leader before.
    pub(super) epoch: Epoch,
    pub(super) is_self: bool,
}

/// Who leads, as far as this broker knows.
#[derive(Default)]
pub(super) struct Leadership(watch::Sender<Option<Leading>>);

/// Whether the leader serves the topics of a namespace.
pub(crate) fn is_led(namespace: &NamespaceName) -> bool {
    namespace.as_str() == NamespaceName::SYSTEM
}

impl Leadership {
    pub(super) fn current(&self) -> Option<Leading> {
        self.0.borrow().clone()
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Leading>> {
        self.0.subscribe()
    }

    /// The leader, as soon as there is one.
    pub(super) async fn by(&self, deadline: Instant) -> Option<Leading> {
        let mut news = self.subscribe();
        let leading = timeout_at(deadline, news.wait_for(Option::is_some)).await;
        leading.ok()?.ok()?.clone()
    }

    /// Follows the election; ends with the store.
    pub(super) async fn follow(self: Arc<Self>, core: Arc<Core>) {
        loop {
            match observe_leader(core.metadata.clone(), LEADER).await {
                Err(error) => tracing::warn!(%error, "failed to watch the leader"),
                Ok(mut leaders) => {
                    while let Some(leader) = leaders.next().await {
                        match leader {
                            Ok(leader) => self.change(&core, leader.as_ref().and_then(leading)).await,
                            Err(error) => tracing::warn!(%error, "failed to determine the leader"),
                        }
                    }
                    return;
                }
            }
            sleep(RETRY).await;
        }
    }

    async fn change(&self, core: &Arc<Core>, leading: Option<Leading>) {
        let before = self.current();
        if before == leading {
            return;
        }
        if before.is_some_and(|before| before.is_self) {
            // What is open is open under the epoch of the leadership that is over.
            self.0.send_replace(None);
            Handle::new(Arc::clone(core)).close_led().await;
        }
        self.0.send_replace(leading);
    }
}

fn leading(leader: &Leader) -> Option<Leading> {
    let candidate: Candidate = serde_json::from_slice(&leader.value).ok()?;
    Some(Leading { broker: candidate.broker_id, epoch: Epoch(epoch_at(leader.epoch)), is_self: leader.is_self })
}

impl Handle {
    /// Closes what this broker served while it led.
    async fn close_led(&self) {
        for home in 0..self.core().doors.count() {
            let closing =
                self.on(u16::try_from(home).unwrap_or(u16::MAX), async |shard: std::rc::Rc<crate::shard::Shard>| {
                    for bundle in shard.registry.bundles().into_iter().filter(|bundle| is_led(&bundle.namespace)) {
                        shard.close_bundle(&bundle).await;
                    }
                });
            // A shard that has stopped has nothing open.
            let _ = closing.await;
        }
    }
}
