//! Log events for ownership changes, including one summary line per move.

use std::collections::HashMap;
use std::time::Duration;

use plerion_placement::{BrokerId, BundleName};
use tracing::{debug, info, warn};

use crate::action::{Action, Note, Step};
use crate::host::HostCommand;

/// Logs a broker's ownership actions.
#[derive(Default)]
pub(super) struct EventLog {
    /// The destination and start time of each move from this broker.
    moves: HashMap<BundleName, (BrokerId, Duration)>,
}

impl EventLog {
    pub(super) fn record(&mut self, broker: &BrokerId, action: &Action, now: Duration) {
        match action {
            Action::Host { unit, command: HostCommand::Export(_, to) } => {
                self.moves.insert(unit.clone(), (to.clone(), now));
            }
            Action::Note { unit, note } => self.log_note(broker, unit, *note, now),
            _ => {}
        }
    }

    fn log_note(&mut self, broker: &BrokerId, bundle: &BundleName, note: Note, now: Duration) {
        let mut end_move = || {
            let (to, started) = self.moves.remove(bundle)?;
            Some((tracing::field::display(to), now.saturating_sub(started).as_millis() as u64))
        };
        match note {
            Note::Step(Step::Release) => {
                let (to, duration_ms) = end_move().unzip();
                info!(event = "bundle_handed_over", %bundle, from = %broker, to, duration_ms, "handed over bundle");
            }
            Note::MoveFailed(error) => {
                let (to, duration_ms) = end_move().unzip();
                warn!(event = "bundle_move_failed", %bundle, from = %broker, to, duration_ms, %error, "move failed");
            }
            Note::Fenced(epoch) => {
                end_move();
                warn!(event = "bundle_fenced", %bundle, %broker, epoch, "lost bundle to a newer owner");
            }
            Note::Step(step) => debug!(%bundle, %broker, ?step, "move step started"),
            Note::Reclaim => info!(event = "bundle_reclaim", %bundle, %broker, "reclaiming bundle after a failed move"),
            Note::Recover(epoch) => info!(event = "bundle_recovery", %bundle, %broker, epoch, "recovering bundle"),
            Note::Serving(epoch) => info!(event = "bundle_acquired", %bundle, %broker, epoch, "acquired bundle"),
            Note::Split(true) => info!(event = "bundle_split", %bundle, %broker, "split bundle"),
            Note::Split(false) => warn!(event = "bundle_split_failed", %bundle, %broker, "failed to split bundle"),
        }
    }
}
