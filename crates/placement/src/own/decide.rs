//! One cycle: selects the planner, applies the move budget and explains the result.

use super::budget::Budget;
use super::input::View;
use super::verdict::Judge;
use super::{OwnBalancer, SETTLE};
use crate::constraints::Constraints;
use crate::explain::{Block, BrokerRule, Explanation, Plan, Projection};
use crate::planner::Outline;

/// Moving the whole load costs as much as a broker at full use above the lower bound for so many seconds. It is what
/// clients lose while bundles move, weighed against what they lose while one broker is fuller than it need be.
pub(super) const COST_OF_ALL: f64 = 72.0;

/// Pauses after searches in vain double up to so many times.
const LONGEST_PAUSE: u32 = 3;

/// A move that was ordered and never heard of again is forgotten after this time, in milliseconds.
const LOST: i64 = 120_000;

impl OwnBalancer {
    pub(super) fn cycle(&mut self, constraints: &Constraints<'_>, now: i64) -> Plan {
        let mut explanation = Explanation::of("plerion");
        self.pending.retain(|(_, since)| now.saturating_sub(*since) < LOST);
        let present = self.brokers.iter().filter(|broker| broker.present).count();
        let counted = self.brokers.iter().filter(|broker| broker.counts()).count();
        if present < 2 {
            return Plan::blocked(explanation, Block::TooFewBrokers);
        }
        if counted < 2 {
            return Plan::blocked(explanation, Block::NoLoadData);
        }
        if !self.pending.is_empty() || now < self.rests_until {
            return Plan::blocked(explanation, Block::CoolingDown);
        }
        let budget = self.budget(constraints.settings, now);
        let Some((view, mut outline)) = self.plan(constraints, budget, &mut explanation, now) else {
            return Plan::blocked(explanation, Block::CoolingDown);
        };
        explanation.limit("back-off factor", self.payoff.price_factor());
        self.charge(budget, &view, &mut outline, &mut explanation, now);
        self.write_down(&view, outline, constraints, now, Plan::empty(explanation))
    }

    /// Returns whether the current load has proved a poor predictor, so that plans go by the load history.
    pub(super) fn is_bursty(&self) -> bool {
        self.churn.is_bursty() || self.payoff.is_poor()
    }

    /// Runs the planner that suits the load. Returns `None` if there is no new data to plan with.
    fn plan(
        &mut self,
        constraints: &Constraints<'_>,
        budget: Budget,
        explanation: &mut Explanation,
        now: i64,
    ) -> Option<(View, Outline)> {
        if !self.is_bursty() {
            return Some(self.plan_steady(constraints, explanation, now));
        }
        if self.brokers.iter().any(|broker| broker.drains && broker.counts()) {
            // A drain does not have to pay off.
            let mut of_drain = explanation.clone();
            let (view, outline) = self.plan_steady(constraints, &mut of_drain, now);
            if outline.moves.iter().any(|step| self.brokers[view.hosts[step.from as usize] as usize].drains) {
                *explanation = of_drain;
                return Some((view, outline));
            }
        }
        if std::mem::replace(&mut self.searched_frame, self.latest_frame) == self.latest_frame {
            return None;
        }
        let mut view = self.view(constraints);
        self.let_rest(&mut view, now);
        let outline = self.plan_bursty(&mut view, budget, explanation);
        Some((view, outline))
    }

    fn write_down(
        &mut self,
        view: &View,
        outline: Outline,
        constraints: &Constraints<'_>,
        now: i64,
        mut plan: Plan,
    ) -> Plan {
        plan.explanation.limit("peak", outline.peak.0);
        plan.explanation.limit("peak after", outline.peak.1);
        plan.explanation.blocked = outline.blocked;
        for ((place, host), (before, after)) in view.hosts.iter().enumerate().zip(&outline.loads) {
            let id = &self.brokers[*host as usize].id;
            let limit = outline.target.max(view.input.brokers[place].tolerates);
            let rule = if before > after {
                BrokerRule::Sheds
            } else if after > before {
                BrokerRule::Takes
            } else if *before <= limit {
                BrokerRule::WithinLimits
            } else if outline.blocked == Some(Block::TooLittle) {
                BrokerRule::TooLittle
            } else {
                BrokerRule::NothingMovable
            };
            plan.explanation.judge_broker(id, *before, rule);
            if after != before {
                plan.explanation.projected.push(Projection { broker: id.clone(), before: *before, after: *after });
            }
        }
        self.name_moves(view, &outline, &mut plan);
        if let Some(asked) = self.asked.take() {
            let judge = Judge { balancer: self, view, outline: &outline, constraints };
            judge.judge(&asked, &mut plan.explanation);
        }
        for m in &plan.moves {
            if let Some(key) = self.names.learn(&m.bundle) {
                self.pending.push((key, now));
            }
        }
        if plan.moves.is_empty() && plan.splits.is_empty() {
            if plan.explanation.blocked.is_none() {
                plan.explanation.blocked = Some(Block::NoBundles);
            }
            if acts_in_vain(plan.explanation.blocked) && !self.is_bursty() {
                // The same search a moment later would end the same, so the pauses double.
                self.rests_until = now.saturating_add(SETTLE << self.futile.min(LONGEST_PAUSE));
                self.futile = self.futile.saturating_add(1);
            }
        } else {
            plan.explanation.blocked = None;
            (self.planned, self.futile) = (now, 0);
        }
        plan
    }
}

fn acts_in_vain(blocked: Option<Block>) -> bool {
    matches!(blocked, Some(Block::NoBundles | Block::TooLittle))
}

/// Returns the greatest utilisation before and after a plan.
pub(super) fn peaks(loads: &[(f64, f64)]) -> (f64, f64) {
    loads.iter().fold((0.0, 0.0), |peak, (before, after)| (before.max(peak.0), after.max(peak.1)))
}
