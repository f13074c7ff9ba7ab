//! The cluster-wide move budget: a hard limit on balancing moves in any hour. Drain and failover are exempt.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::input::View;
use super::{OwnBalancer, seconds};
use crate::explain::{Block, BundleRule, Explanation};
use crate::planner::{Outline, Step, utilisations};
use crate::settings::Settings;

/// Seconds for which a move counts.
const WINDOW: u32 = 3_600;

/// The default limit: this many moves per bundle, and no fewer than the minimum.
const DEFAULT_MOVES_PER_BUNDLE: usize = 2;
const MIN_DEFAULT_MOVES: usize = 120;

/// The plans of the last hour: their times, in seconds since 1970, and their numbers of moves.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct MoveLog(VecDeque<(u32, usize)>);

impl MoveLog {
    /// Returns a move of the latest plan to the budget, because it was skipped or failed.
    pub(super) fn refund(&mut self) {
        if let Some((_, moves)) = self.0.back_mut() {
            *moves = moves.saturating_sub(1);
        }
        self.0.pop_back_if(|(_, moves)| *moves == 0);
    }
}

/// The state of the budget in one cycle.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    pub(super) limit: usize,
    pub(super) left: usize,
}

impl OwnBalancer {
    pub(super) fn budget(&mut self, settings: &Settings, now: i64) -> Budget {
        self.move_log.0.retain(|(at, _)| seconds(now).abs_diff(*at) < WINDOW);
        let limit = match settings.load_balancer_max_moves_per_hour {
            0 => (DEFAULT_MOVES_PER_BUNDLE * self.bundle_count()).max(MIN_DEFAULT_MOVES),
            limit => limit as usize,
        };
        Budget { limit, left: self.move_log.0.iter().fold(limit, |left, (_, moves)| left.saturating_sub(*moves)) }
    }

    /// Charges a plan to the budget, and removes and explains the moves that exceed it.
    pub(super) fn charge(
        &mut self,
        budget: Budget,
        view: &View,
        outline: &mut Outline,
        explanation: &mut Explanation,
        now: i64,
    ) {
        let source = |step: &Step| &self.brokers[view.hosts[step.from as usize] as usize];
        let charged: Vec<Step> = outline.moves.iter().filter(|step| !source(step).drains).copied().collect();
        let mut allowed = charged.len().min(budget.left);
        // Half of an exchange would overload its destination.
        while allowed > 0 && charged.get(allowed).is_some_and(|step| step.swaps_back) {
            allowed -= 1;
        }
        explanation.limit("move budget", budget.limit as f64);
        explanation.limit("move budget left", (budget.left - allowed) as f64);
        if allowed < charged.len() {
            explanation.limit("moves over budget", (charged.len() - allowed) as f64);
            for step in &charged[allowed..] {
                let bundle = self.names.name(self.slots[view.slots[step.bundle as usize] as usize].key);
                let traffic = view.input.bundles[step.bundle as usize].load.greatest();
                explanation.judge_bundle(&bundle, &source(step).id, traffic, BundleRule::LimitReached);
            }
            outline.moves.retain(|step| source(step).drains);
            outline.moves.extend(&charged[..allowed]);
            outline.blocked = outline.moves.is_empty().then_some(Block::NoBundles);
            reproject(view, outline, &charged[allowed..]);
        }
        if allowed > 0 {
            self.move_log.0.push_back((seconds(now), allowed));
        }
    }
}

/// Corrects the projected utilisation of a plan from which the `dropped` moves were removed.
fn reproject(view: &View, outline: &mut Outline, dropped: &[Step]) {
    let mut input = view.input.clone();
    dropped.iter().chain(&outline.moves).for_each(|step| input.bundles[step.bundle as usize].owner = step.from);
    let before = utilisations(&input);
    outline.moves.iter().for_each(|step| input.bundles[step.bundle as usize].owner = step.to);
    outline.loads = before.into_iter().zip(utilisations(&input)).collect();
    outline.peak = super::decide::peaks(&outline.loads);
}
