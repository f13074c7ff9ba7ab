//! The decision log: recent cycles with their inputs, and the moves and splits that came of them.

use std::collections::VecDeque;
use std::sync::Arc;

use plerion_placement::explain::Plan;
use plerion_placement::record::{RecordBook, RecordError};
use plerion_placement::{BrokerId, BundleName};

use crate::config::ManagerConfig;
use crate::view::{Action, ActionKind, Decision, Outcome};

const MAX_DECISIONS: usize = 100;
const MAX_RECORD_BYTES: usize = 32 << 20;
/// Not less than the highest `loadBalancerMaxConcurrentMoves`.
const MAX_ACTIONS: usize = 1_024;

/// The inputs of one cycle.
#[derive(Clone)]
pub(crate) struct Replay {
    book: Arc<RecordBook>,
    config: Arc<ManagerConfig>,
}

impl Replay {
    pub(super) fn new(book: RecordBook, config: &Arc<ManagerConfig>) -> Self {
        Self { book: Arc::new(book), config: Arc::clone(config) }
    }

    /// Runs the cycle again on a new instance of the policy, which also gives its verdict on `bundle`.
    pub(crate) fn run(&self, bundle: Option<&BundleName>) -> Result<Plan, RecordError> {
        let record = self.book.records().next().expect("a book keeps its latest record");
        let mut policy = self.config.balancer().expect("this configuration's policy made the record");
        record.restore(&mut *policy)?;
        if let Some(bundle) = bundle {
            policy.ask(bundle);
        }
        record.replay_with(&mut *policy, &record.constraints()?)
    }
}

/// Both queues are newest first.
#[derive(Default)]
pub(crate) struct Log {
    decisions: VecDeque<(Decision, Option<Replay>)>,
    actions: VecDeque<Action>,
}

impl Log {
    /// Adds a cycle. One that planned nothing is kept only until the next, so quiet hours evict no history.
    pub(super) fn push_decision(&mut self, decision: Decision, replay: Option<Replay>) {
        self.decisions.pop_front_if(|(latest, _)| latest.plan.moves.is_empty() && latest.plan.splits.is_empty());
        self.decisions.truncate(MAX_DECISIONS);
        let mut bytes = 0;
        self.decisions.retain(|(_, replay)| {
            bytes += replay.as_ref().map_or(0, |replay| replay.book.bytes());
            bytes <= MAX_RECORD_BYTES
        });
        self.decisions.push_front((decision, replay));
    }

    pub(crate) fn decisions(&self) -> impl Iterator<Item = &Decision> {
        self.decisions.iter().map(|(decision, _)| decision)
    }

    /// Returns the inputs of a cycle in which the policy was consulted.
    pub(crate) fn replay(&self, id: u64) -> Option<Replay> {
        self.decisions.iter().find(|(decision, _)| decision.id == id)?.1.clone()
    }

    /// Numbers and adds an action.
    pub(crate) fn push_action(&mut self, action: &mut Action) {
        action.id = self.actions.front().map_or(1, |latest| latest.id + 1);
        self.actions.push_front(action.clone());
        self.actions.truncate(MAX_ACTIONS);
    }

    pub(crate) fn update_action(&mut self, action: &Action) {
        if let Some(logged) = self.actions.iter_mut().find(|logged| logged.id == action.id) {
            logged.clone_from(action);
        }
    }

    pub(crate) fn actions(&self) -> impl Iterator<Item = &Action> {
        self.actions.iter()
    }

    pub(super) fn running(&self) -> impl Iterator<Item = &Action> {
        self.actions.iter().filter(|action| action.outcome == Outcome::Running)
    }
}

impl Action {
    pub(crate) fn begin(
        kind: ActionKind,
        bundle: &BundleName,
        from: &BrokerId,
        policy: &str,
        reason: String,
        at: i64,
    ) -> Self {
        Self {
            id: 0,
            decision: None,
            kind,
            bundle: bundle.clone(),
            from: from.clone(),
            to: None,
            policy: policy.to_owned(),
            reason,
            at,
            duration_ms: 0,
            outcome: Outcome::Running,
            error: None,
        }
    }

    pub(crate) fn end<T, E: ToString>(&mut self, result: &Result<T, E>, now: i64) {
        self.duration_ms = u64::try_from(now.saturating_sub(self.at)).unwrap_or(0);
        self.outcome = if result.is_ok() { Outcome::Succeeded } else { Outcome::Failed };
        self.error = result.as_ref().err().map(E::to_string);
    }
}
