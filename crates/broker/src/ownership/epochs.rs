//! The epochs under which ledgers may be made, by which it is known whose will never have a name.

use std::collections::BTreeSet;

use plerion_ledger::Epoch;

use super::Cluster;
use super::relay::{PeerAnswer, Question};
use crate::failure::Failure;

impl Cluster {
    /// The epochs under which this broker makes ledgers.
    fn own_epochs(&self) -> BTreeSet<Epoch> {
        let mut epochs = self.tokens.epochs();
        epochs.insert(self.term);
        // What it serves because it leads.
        epochs.extend(self.leadership.current().filter(|leading| leading.is_self).map(|leading| leading.epoch));
        epochs
    }

    /// The epochs under which any broker of the cluster makes ledgers.
    ///
    /// # Errors
    /// [`Failure`] when one that is registered does not answer.
    pub(crate) async fn epochs(&self) -> Result<BTreeSet<Epoch>, Failure> {
        let mut epochs = self.own_epochs();
        for broker in self.brokers().into_iter().filter(|broker| *broker != self.me) {
            let answer = self.question(&broker, Question::Epochs).await?;
            let told: Vec<u64> = serde_json::from_slice(&answer.body)
                .map_err(|error| Failure::not_ready(format!("failed to get epochs from broker {broker}: {error}")))?;
            epochs.extend(told.into_iter().map(Epoch));
        }
        Ok(epochs)
    }

    /// Answers another broker's [`Question::Epochs`].
    pub(super) fn tell_epochs(&self) -> PeerAnswer {
        let epochs: Vec<u64> = self.own_epochs().into_iter().map(|epoch| epoch.0).collect();
        PeerAnswer { status: 200, body: serde_json::to_vec(&epochs).unwrap_or_default() }
    }
}
