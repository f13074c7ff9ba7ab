//! Carries out a plan: sends a bounded number of orders at a time and records how each ends.

use futures::{StreamExt, stream};
use plerion_placement::bundle::BundleRange;
use plerion_placement::explain::{Move, Plan, Split};
use plerion_placement::split::SplitReason;
use plerion_placement::{BundleName, ManagerKind};

use super::orders::{await_split, revision_if_owned};
use crate::context::{Context, REQUEST_TIMEOUT};
use crate::leader::{Skip, Term};
use crate::model::Model;
use crate::protocol::{Operation, Order, OrderError, Request, Response, encode};
use crate::view::{Action, ActionKind, Outcome};

pub(super) struct Executor<'a> {
    context: &'a Context,
    epoch: u64,
    /// `None` for the moves that follow a split.
    decision: Option<u64>,
    policy: String,
    generation: u64,
}

impl<'a> Executor<'a> {
    pub(super) fn new(context: &'a Context, term: &Term, model: &Model, decision: Option<u64>) -> Self {
        let policy = model.policy.as_ref().map(|policy| policy.name().to_owned()).unwrap_or_default();
        Self { context, epoch: term.epoch, decision, policy, generation: model.generation }
    }

    pub(super) async fn run_plan(&self, plan: &Plan) {
        // One at a time: concurrent splits would contend for a namespace's record and could exceed its bundle limit.
        for split in &plan.splits {
            self.run_split(split).await;
        }
        self.run_moves(&plan.moves).await;
    }

    pub(super) async fn run_moves(&self, moves: &[Move]) {
        if moves.is_empty() {
            return;
        }
        self.context.sync().await;
        let limit = self.context.shared.config().settings.load_manager.max_concurrent_moves as usize;
        stream::iter(moves).for_each_concurrent(limit, |planned| self.run_move(planned)).await;
    }

    async fn run_move(&self, planned: &Move) {
        let shared = &self.context.shared;
        let now = shared.now();
        let reason = if self.decision.is_some() { format!("{:?}", planned.reason) } else { "Split".to_owned() };
        let mut action =
            Action::begin(ActionKind::Move, &planned.bundle, &planned.from, &self.policy, reason, now.wall_ms);
        action.to.clone_from(&planned.to);
        let admit = |term: &Term, model: &mut Model| match self.decision {
            Some(_) => term.admit_shedding(model, planned, now).map(Operation::Move),
            None => term.admit_move(model, planned, now).map(Operation::Move),
        };
        let succeeded = self.run(&mut action, admit).await.is_some();
        let (model, now) = (&mut shared.lock().model, shared.now().wall_ms);
        if let Some(to) = action.to.as_ref().filter(|_| succeeded) {
            model.set_owner(&planned.bundle, to, now);
        }
        if let Some(policy) = model.policy.as_mut().filter(|_| model.generation == self.generation) {
            policy.finished(&Move { to: action.to, ..planned.clone() }, succeeded, now);
        }
    }

    async fn run_split(&self, planned: &Split) {
        let shared = &self.context.shared;
        let now = shared.now();
        let (reason, at) = split_terms(&shared.lock().model, planned);
        let mut action =
            Action::begin(ActionKind::Split, &planned.bundle, &planned.broker, &self.policy, reason, now.wall_ms);
        let admit =
            |term: &Term, model: &mut Model| term.admit_split(model, planned, now).map(|()| Operation::Split(at));
        let Some(parts) = self.run(&mut action, admit).await else { return };
        if await_parts(self.context, &parts).await.is_ok() {
            self.context.sync().await;
            shared.as_leader(|term, model, _| term.move_apart(model, &planned.broker, parts));
        }
    }

    /// Logs an action, and orders it if it is admitted. Returns the owner's result if it succeeded.
    async fn run(
        &self,
        action: &mut Action,
        admit: impl FnOnce(&Term, &mut Model) -> Result<Operation, Skip>,
    ) -> Option<Vec<BundleName>> {
        let shared = &self.context.shared;
        action.decision = self.decision;
        let operation = shared.as_leader(|term, model, metrics| {
            let admitted =
                if model.generation == self.generation { admit(term, model) } else { Err(Skip::PolicyReplaced) };
            match &admitted {
                Ok(Operation::Move(to)) => action.to = Some(to.clone()),
                Ok(Operation::Split(_)) => {}
                Err(skip) => {
                    (action.outcome, action.error) = (Outcome::Skipped, Some(skip.to_string()));
                    metrics.record(action);
                }
            }
            term.log.push_action(action);
            admitted.ok()
        })??;
        let result = self.order(action, operation).await;
        action.end(&result, shared.now().wall_ms);
        shared.as_leader(|term, _, metrics| {
            term.log.update_action(action);
            term.settle();
            metrics.record(action);
        });
        result.ok()
    }

    /// Sends an order once. After a timeout it may still have run; the next cycle sees that in the table.
    async fn order(&self, action: &Action, operation: Operation) -> Result<Vec<BundleName>, OrderError> {
        let revision = revision_if_owned(self.context, &action.bundle, &action.from).await?;
        let order = Order { epoch: self.epoch, bundle: action.bundle.clone(), revision, operation };
        let within = self.context.shared.config().settings.load_manager.unload_timeout + REQUEST_TIMEOUT;
        match self.context.request(&action.from, encode(&Request::Order(order)), within).await {
            Some(Response::Order(result)) => result,
            _ => Err(OrderError::Timeout),
        }
    }
}

/// Returns the reason for a split and its positions. The Modular manager leaves those to the owner's algorithm.
fn split_terms(model: &Model, planned: &Split) -> (String, Vec<u32>) {
    if model.config.kind != ManagerKind::Modular {
        return ("Imbalance".to_owned(), planned.at.clone());
    }
    let stats = model.stats.get(&planned.bundle).copied().unwrap_or_default();
    let average = model.history().bundles.get(&planned.bundle).copied().unwrap_or_default().long_term_data;
    let reason = SplitReason::of(&stats, average.rate(), average.throughput(), &model.config.policy);
    (reason.map_or_else(|| "Unknown".to_owned(), |reason| format!("{reason:?}")), Vec::new())
}

/// Waits until the leader's table shows every cut. Each one takes a part off the lower end of what remains.
async fn await_parts(context: &Context, parts: &[BundleName]) -> Result<(), OrderError> {
    let Some((last, others)) = parts.split_last() else { return Ok(()) };
    for part in others {
        let rest = part.range().and_then(|part| BundleRange::new(part.lower(), last.range()?.upper()));
        await_split(context, &BundleName::new(part.namespace(), rest.map_err(|_| OrderError::NoBoundary)?)).await?;
    }
    Ok(())
}
