//! Plans for bursty load: a greedy search that takes a move only if its forecast gain exceeds its cost.

use super::OwnBalancer;
use super::budget::Budget;
use super::decide::{COST_OF_ALL, peaks};
use super::forecast::Forecast;
use super::input::View;
use super::replay::{Amounts, Replay};
use crate::explain::{Block, Explanation};
use crate::planner::{Outline, Step};

/// Bounds on the work of one cycle.
const MAX_MOVES: usize = 64;
const MAX_BUNDLES_PER_SOURCE: usize = 24;
const MAX_FRUITLESS_ROUNDS: usize = 2;

/// After a move, consumers catch up: the bundle weighs this many times its load for so many seconds.
const CATCH_UP_FACTOR: f64 = 1.5;
const CATCH_UP_SECONDS: f64 = 30.0;

/// Interrupting a bundle's clients costs as much as moving this many average bundles' load.
const INTERRUPTION_COST: f64 = 0.5;

/// A split is permanent, and costs as much as moving this many average bundles' load.
const SPLIT_COST: f64 = 4.0;

/// The share of a bundle that a split aims to move.
const SPLIT_SHARE: f64 = 0.55;

/// Seconds of history that a split needs.
const MIN_HISTORY_FOR_SPLIT: u32 = 720;

/// A bundle with this share of all traffic may be split sooner.
const DOMINANT: f64 = 1.0 / 3.0;

/// A broker below this share of the mean utilisation is unused capacity, not a lull between bursts.
const NEARLY_EMPTY: f64 = 0.25;

/// A bundle is oversized if its bursts reach this share of a broker's mean load: no placement absorbs them.
const OVERSIZED: f64 = 0.75;

/// A move that stops paying loses at most this many times its cost before it is reversed.
const REVERSAL_COST: f64 = 4.0;

/// A bundle above this multiple of its recent mean is bursting, and would be cheaper to move later …
const BURST_FACTOR: f64 = 1.5;

/// … so it moves now only if that earns back this share of the extra cost before the burst ends.
const BURST_RETURN: f64 = 0.5;

/// A possible move.
#[derive(Clone, Copy)]
struct Candidate {
    /// Index in the view.
    bundle: usize,
    /// Source and destination host.
    route: (usize, usize),
    /// The share of the bundle that is split off and moved; `None` moves all of it.
    part: Option<f64>,
}

/// The forecast outcome of a move, in utilisation × seconds.
#[derive(Clone, Copy, Default)]
struct Appraisal {
    gain: f64,
    cost: f64,
}

struct Search<'a> {
    balancer: &'a OwnBalancer,
    view: &'a mut View,
    replay: Replay,
    forecast: Forecast,
    /// The bundles of each host, largest first, followed by those that the plan adds.
    bundles: Vec<Vec<usize>>,
    /// Hosts with unused capacity. Filling them gains in every frame, so that gain is not luck.
    nearly_empty: Vec<usize>,
    /// The factor on all costs.
    price: f64,
}

impl OwnBalancer {
    /// Plans by the load history.
    pub(super) fn plan_bursty(&self, view: &mut View, budget: Budget, explanation: &mut Explanation) -> Outline {
        // The price rises as the budget runs low, which saves the rest for the moves that gain most.
        let scarcity = 1.0 + 3.0 * (1.0 - budget.left as f64 / budget.limit as f64).powi(2);
        let mut search = Search::new(self, view, self.payoff.price_factor() * scarcity);
        let before = search.replay.mean_utilisation();
        let mean = before.iter().sum::<f64>() / before.len() as f64;
        search.nearly_empty = (0..before.len()).filter(|host| before[*host] < NEARLY_EMPTY * mean).collect();
        if !search.nearly_empty.is_empty() {
            search.forecast.assume_lasting();
        }
        let (moves, total) = search.run();
        explanation.limit("load changes last (s)", search.forecast.change_duration);
        explanation.limit("expected gain", total.gain);
        explanation.limit("expected cost", total.cost);
        let loads: Vec<(f64, f64)> = before.into_iter().zip(search.replay.mean_utilisation()).collect();
        let blocked = moves.is_empty().then_some(Block::TooLittle);
        Outline { blocked, bound: mean, target: mean, peak: peaks(&loads), moves, loads }
    }
}

impl<'a> Search<'a> {
    fn new(balancer: &'a OwnBalancer, view: &'a mut View, price: f64) -> Self {
        let history = &balancer.history;
        let mut bundles = vec![Vec::new(); view.hosts.len()];
        for (index, bundle) in view.input.bundles.iter().enumerate() {
            bundles[bundle.owner as usize].push(index);
        }
        let size = |index: &usize| history.mix(view.slots[*index]).size();
        bundles.iter_mut().for_each(|bundles| bundles.sort_by(|a, b| size(b).total_cmp(&size(a))));
        let forecast = Forecast::new(history);
        Self { balancer, replay: Replay::new(balancer, view), view, forecast, bundles, nearly_empty: Vec::new(), price }
    }

    fn run(&mut self) -> (Vec<Step>, Appraisal) {
        let (mut moves, mut total) = (Vec::new(), Appraisal::default());
        let (mut exhausted, mut fruitless) = (Vec::new(), 0);
        while moves.len() < MAX_MOVES && fruitless < MAX_FRUITLESS_ROUNDS {
            let hosts = || 0..self.view.hosts.len();
            let pressure: Vec<_> = hosts().map(|host| self.forecast.summarise(self.replay.pressure(host))).collect();
            let levels: Vec<_> = hosts().map(|host| self.forecast.summarise(self.replay.utilisation(host))).collect();
            let sources = lowest(hosts().filter(|host| !exhausted.contains(host)), |host| pressure[host].map(|p| -p));
            let candidates = sources.iter().flat_map(|from| self.candidates(*from, &levels));
            let best = candidates
                .filter_map(|candidate| Some((candidate, self.appraise(candidate)?)))
                .max_by(|(_, a), (_, b)| (a.gain - a.cost).total_cmp(&(b.gain - b.cost)));
            if let Some((candidate, appraisal)) = best {
                moves.push(self.take(candidate));
                total = Appraisal { gain: total.gain + appraisal.gain, cost: total.cost + appraisal.cost };
            } else {
                exhausted.extend(sources);
                fruitless += 1;
            }
        }
        (moves, total)
    }

    /// Lists moves of a host's largest bundles to the least loaded hosts that may take them.
    fn candidates(&self, from: usize, levels: &[[f64; 3]]) -> Vec<Candidate> {
        let movable = self.bundles[from].iter().copied().filter(|bundle| !self.view.input.bundles[*bundle].held);
        let mut candidates = Vec::new();
        for bundle in movable.take(MAX_BUNDLES_PER_SOURCE) {
            let part = self
                .balancer
                .parts_of(self.view, bundle, SPLIT_SHARE)
                .map(|parts| parts[0].2)
                .filter(|_| self.may_split(bundle));
            for to in lowest((0..levels.len()).filter(|to| self.may_move(bundle, from, *to)), |host| levels[host]) {
                candidates.push(Candidate { bundle, route: (from, to), part: None });
                candidates.extend(part.map(|_| Candidate { bundle, route: (from, to), part }));
            }
        }
        candidates
    }

    /// A split needs a long history, unless the bundle has dominated the cluster for longer than a spike lasts.
    fn may_split(&self, bundle: usize) -> bool {
        let size = f64::from(self.balancer.slots[self.view.slots[bundle] as usize].mean.size());
        self.balancer.observed_for() >= MIN_HISTORY_FOR_SPLIT || size > DOMINANT * self.balancer.total_size
    }

    fn may_move(&self, bundle: usize, from: usize, to: usize) -> bool {
        let input = &self.view.input;
        let group = input.bundles[bundle].group;
        let members =
            |host: usize| self.bundles[host].iter().filter(|other| input.bundles[**other].group == group).count();
        to != from
            && !self.balancer.brokers[self.view.hosts[to] as usize].drains
            && input.allows(&input.bundles[bundle], to)
            && (group.is_none() || members(to) < members(from))
    }

    /// Forecasts the outcome of a move. Returns `None` unless it pays for itself.
    fn appraise(&self, Candidate { bundle, route, part }: Candidate) -> Option<Appraisal> {
        let (slot, share) = (self.view.slots[bundle], part.unwrap_or(1.0));
        let load: Vec<Amounts> = self.balancer.recorded_load(slot, share).collect();
        let gains: Vec<f64> = (0..).zip(&load).map(|(frame, load)| self.replay.gain(frame, load, route, 1.0)).collect();
        let now = load.len().checked_sub(1)?;
        let catch_up = CATCH_UP_SECONDS * (gains[now] - self.replay.gain(now, &load[now], route, CATCH_UP_FACTOR));
        let in_bundles = INTERRUPTION_COST + part.map_or(0.0, |_| SPLIT_COST);
        let fixed_cost = self.price * COST_OF_ALL * in_bundles / self.balancer.bundle_count() as f64;
        let traffic_cost = self.price * (COST_OF_ALL * share * self.balancer.load_share(slot) + catch_up);
        let (cost, forecast) = (fixed_cost + traffic_cost, self.forecast.gain(&gains));
        let [current, recent, _] = self.forecast.summarise(self.balancer.history.factors(slot));
        if current > BURST_FACTOR * recent
            && forecast.transient < BURST_RETURN * traffic_cost * (1.0 - recent / current)
        {
            return None;
        }
        let gain = match part {
            Some(share) => {
                let is_oversized = self.replay.relative_peak(&load, route.0) / share > OVERSIZED;
                let lasting = if is_oversized { forecast.optimistic } else { forecast.lasting };
                if lasting > fixed_cost { lasting + forecast.transient } else { 0.0 }
            }
            None if self.nearly_empty.contains(&route.1) => {
                forecast.transient + forecast.optimistic.max(forecast.later)
            }
            None => forecast.transient + forecast.later.max(-REVERSAL_COST * cost),
        };
        (gain > cost).then_some(Appraisal { gain, cost })
    }

    #[expect(clippy::cast_possible_truncation, reason = "hosts and bundles are indexed by u32")]
    fn take(&mut self, Candidate { bundle, route: (from, to), part }: Candidate) -> Step {
        self.replay.apply(self.balancer.recorded_load(self.view.slots[bundle], part.unwrap_or(1.0)), (from, to));
        let first_part = self.view.input.bundles.len();
        let is_split = part.is_some() && self.balancer.cut(self.view, bundle as u32, SPLIT_SHARE);
        let moved = if is_split { first_part } else { bundle };
        self.view.input.bundles[moved].held = true;
        self.bundles[from].retain(|other| *other != moved);
        self.bundles[to].push(moved);
        Step { bundle: moved as u32, from: from as u32, to: to as u32, swaps_back: false }
    }
}

/// Returns the hosts that score lowest now, recently and overall, without duplicates.
fn lowest(hosts: impl Iterator<Item = usize> + Clone, scores: impl Fn(usize) -> [f64; 3]) -> Vec<usize> {
    let lowest_in = |period: usize| hosts.clone().min_by(|a, b| scores(*a)[period].total_cmp(&scores(*b)[period]));
    let mut lowest: Vec<usize> = (0..3).filter_map(lowest_in).collect();
    lowest.sort_unstable();
    lowest.dedup();
    lowest
}
