//! One election, shown at the two places where tools look for a leader.

use bytes::Bytes;
use futures::StreamExt;
use plerion_metadata::{Election, Error, Expect, MetadataStore, SharedMetadataStore, observe_leader};
use plerion_placement::BrokerId;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::{Duration, sleep};

use crate::agent::Input;
use crate::registry::ensure;

/// The row of the election.
pub const LEADER: &str = "/loadbalance/leader";
/// The same, for those who look where the extensible manager has it.
pub const EXTENSION_LEADER: &str = "/loadbalance/extension/leader";

const RETRY: Duration = Duration::from_millis(500);

/// What a leader says of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Candidate {
    /// Its web address.
    pub service_url: String,
    /// Its id.
    pub broker_id: BrokerId,
}

/// Stands for election for as long as it is polled; tells when this broker leads and when no longer.
pub async fn stand(store: SharedMetadataStore, candidate: Candidate, inputs: mpsc::UnboundedSender<Input>) {
    // Two texts have no way to fail.
    let value = Bytes::from(serde_json::to_vec(&candidate).unwrap_or_default());
    let election = Election::new(store.clone(), LEADER, value.clone());
    while !inputs.is_closed() {
        let mut leadership = match election.campaign().await {
            Ok(leadership) => leadership,
            Err(error) => {
                tracing::warn!(%error, "leader election failed; will retry");
                sleep(RETRY).await;
                continue;
            }
        };
        let _ = inputs.send(Input::Leading(true));
        if let Err(error) = ensure(&*store, EXTENSION_LEADER, value.clone()).await {
            tracing::warn!(%error, "failed to publish the leader at {EXTENSION_LEADER}");
        }
        leadership.lost().await;
        let _ = inputs.send(Input::Leading(false));
    }
}

/// Ends the leadership of a broker that is dead although its session is not over yet.
///
/// # Errors
/// Those of the store; the leadership ends with the session then.
pub async fn depose(store: &dyn MetadataStore, broker: &BrokerId) -> Result<(), Error> {
    let Some(row) = store.get(LEADER).await? else { return Ok(()) };
    let leads = serde_json::from_slice::<Candidate>(&row.value).is_ok_and(|leader| leader.broker_id == *broker);
    if !leads {
        return Ok(());
    }
    match store.delete(LEADER, Expect::Version(row.stat.version)).await {
        // Somebody else did it, or there is another leader.
        Err(error) if error.is_conflict() => Ok(()),
        Err(Error::NotFound { .. }) => Ok(()),
        outcome => outcome,
    }
}

/// Tells who leads, now and after every change; ends with the store or the listener.
pub async fn observe(store: SharedMetadataStore, leaders: mpsc::UnboundedSender<Option<BrokerId>>) {
    loop {
        match observe_leader(store.clone(), LEADER).await {
            Err(error) => tracing::warn!(%error, "failed to watch the leader"),
            Ok(mut stream) => {
                while let Some(leader) = stream.next().await {
                    let id = match leader {
                        Ok(leader) => leader.and_then(|leader| serde_json::from_slice::<Candidate>(&leader.value).ok()),
                        Err(_) => continue,
                    };
                    if leaders.send(id.map(|candidate| candidate.broker_id)).is_err() {
                        return;
                    }
                }
                return;
            }
        }
        sleep(RETRY).await;
    }
}
