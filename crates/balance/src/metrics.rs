//! Counting of balancer events under the labels that Pulsar uses.

use std::fmt::Display;

use crate::view::{Action, ActionKind, Breakdown, Metrics, Outcome};

const REASONS: [&str; 8] =
    ["Overloaded", "Underloaded", "Split", "Topics", "Sessions", "MsgRate", "Bandwidth", "Imbalance"];

pub(crate) fn increment(counters: &mut Vec<Breakdown>, (result, reason): (&'static str, &'static str)) {
    match counters.iter_mut().find(|counter| (counter.result, counter.reason) == (result, reason)) {
        Some(counter) => counter.count += 1,
        None => counters.push(Breakdown { result, reason, count: 1 }),
    }
}

impl Metrics {
    /// Counts and logs an action that has ended.
    pub(crate) fn record(&mut self, action: &Action) {
        let (counters, total) = match action.kind {
            ActionKind::Move => (&mut self.unloads, &mut self.unloaded_bundles),
            ActionKind::Split => (&mut self.splits, &mut self.split_bundles),
        };
        let labels = match action.outcome {
            Outcome::Succeeded => {
                *total += 1;
                ("Success", REASONS.into_iter().find(|reason| *reason == action.reason).unwrap_or("Unknown"))
            }
            Outcome::Skipped => ("Skip", "Unknown"),
            Outcome::Failed | Outcome::Running => ("Failure", "Unknown"),
        };
        increment(counters, labels);
        log(action);
    }

    /// Counts and logs load data that was dropped.
    pub(crate) fn reject_report(&mut self, source: &str, error: &dyn Display) {
        self.rejected_reports += 1;
        tracing::warn!(event = "load_report_rejected", source, %error, "rejected invalid load data");
    }
}

fn log(action: &Action) {
    macro_rules! emit {
        ($level:ident, $event:literal, $message:literal) => {
            tracing::$level!(
                event = $event,
                bundle = &*action.bundle,
                source = &*action.from,
                destination = action.to.as_deref(),
                policy = &*action.policy,
                reason = &*action.reason,
                duration_ms = action.duration_ms,
                error = action.error.as_deref(),
                $message
            )
        };
    }
    match (action.kind, action.outcome) {
        (ActionKind::Move, Outcome::Succeeded) => emit!(info, "bundle_moved", "moved bundle"),
        (ActionKind::Split, Outcome::Succeeded) => emit!(info, "planned_split_done", "split bundle"),
        (_, Outcome::Skipped) => emit!(debug, "planned_action_skipped", "skipped planned action"),
        (ActionKind::Move, _) => emit!(warn, "planned_move_failed", "failed to move bundle"),
        (ActionKind::Split, _) => emit!(warn, "planned_split_failed", "failed to split bundle"),
    }
}
