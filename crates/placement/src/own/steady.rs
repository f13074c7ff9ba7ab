//! Plans for steady load: one plan that evens out the mean load, when the imbalance exceeds the noise and the plan pays off.

use super::broker::Broker;
use super::decide::COST_OF_ALL;
use super::input::View;
use super::replay::peak_share;
use super::slot::Slot;
use super::wavering::Levels;
use super::{NEWS, OwnBalancer, seconds};
use crate::constraints::Constraints;
use crate::explain::{Block, Explanation};
use crate::planner::{Outline, PlanBroker, RESOURCES, lower_bound, moved_share, reach, utilisations};

/// A plan brings brokers to within this share of the lower bound …
const GAP: f64 = 0.01;

/// … but there is none until one is above this share of it.
const ACTS: f64 = 0.02;

/// So many deviations above the mean a broker may be by chance.
const BY_CHANCE: f64 = 3.5;

/// So many deviations count where a bundle has just changed for good, which is no chance.
const WITH_NEWS: f64 = 0.5;

/// Deviation to reckon with before any was measured, as a share of the lower bound.
const UNMEASURED: f64 = 0.065;

/// Least deviation under jitter, as a share of the lower bound. Without it, the small error of one plan would become
/// significant minutes later and cause another.
const MIN_JITTER: f64 = 0.015;

/// Use that is away from its mean by more deviations than this has another mean.
const DRIFTED: f64 = 5.0;

/// For so many seconds a plan is reckoned to last, at most and at least …
const LASTS: (f64, f64) = (1_200.0, 10.0);

/// … and for so many times as long as the one before.
const LONGER: f64 = 4.0;

/// A round costs as much as moving this share of the load, however little it moves.
const ROUND: f64 = 0.1;

/// Seconds for which a new leader observes an imbalance that may be a burst.
const CONFIRMATION_TIME: u32 = 70;

/// During that time a bundle's load may differ from its mean by this multiple of itself.
const UNCONFIRMED: f64 = 2.0;

impl OwnBalancer {
    /// Plans by the mean load of each bundle.
    pub(super) fn plan_steady(
        &mut self,
        constraints: &Constraints<'_>,
        explanation: &mut Explanation,
        now: i64,
    ) -> (View, Outline) {
        let deviations = self.follow_drift(now);
        let mut view = self.view(constraints);
        let whole = self.cut_giants(&mut view);
        let bound = lower_bound(&view.input);
        self.let_rest(&mut view, now);
        let of_mean = |host: &u32| self.left_in_mean(*host, deviations[*host as usize], bound, now);
        let deviations: Vec<f64> = view.hosts.iter().map(of_mean).collect();
        let mut by_chance: Vec<f64> = deviations.iter().map(|deviation| BY_CHANCE * deviation).collect();
        for ((by_chance, deviation), host) in by_chance.iter_mut().zip(&deviations).zip(&view.hosts) {
            let broker = &self.brokers[*host as usize];
            if now.saturating_sub(broker.news) < NEWS && broker.more > *deviation {
                *by_chance = WITH_NEWS * deviation;
            }
        }
        let before = utilisations(&view.input);
        let acts_above = |by_chance: &f64| bound * (1.0 + ACTS) + by_chance;
        let acts = before.iter().zip(&by_chance).any(|(used, by_chance)| *used > acts_above(by_chance));
        let acts_above = by_chance.iter().map(acts_above).fold(0.0, f64::max);
        let mut wavers = deviations.iter().copied().fold(0.0, f64::max);
        if acts && !self.wavering.is_measured() {
            // Something has to move although no wavering was measured: then all the way.
            (wavers, by_chance) = (0.0, vec![0.0; by_chance.len()]);
        }
        // Once something moves, so does everything that is not above the target by chance.
        for (host, by_chance) in view.input.brokers.iter_mut().zip(by_chance) {
            host.tolerates = bound * (1.0 + GAP) + by_chance;
        }
        let target = bound * (1.0 + GAP) + WITH_NEWS * wavers;
        explanation.limit("lower bound", bound);
        explanation.limit("target", target);
        explanation.limit("acts above", acts_above);
        explanation.limit("wavers by", wavers);
        let outline = if acts && !self.needs_confirmation(&view, &before, now) {
            self.search(&mut view, whole, &before, (bound, target), now)
        } else {
            let peak = before.iter().copied().fold(0.0, f64::max);
            let loads = before.iter().map(|used| (*used, *used)).collect();
            let blocked = Some(if acts { Block::HitCount } else { Block::Balanced });
            Outline { blocked, bound, target, peak: (peak, peak), moves: Vec::new(), loads }
        };
        (view, outline)
    }

    /// Returns whether the imbalance may be a burst that began before the leader's first reports: it is small compared with
    /// the largest bundles of the brokers involved. An imbalance of many bundles needs no confirmation, nor does a bundle
    /// that is too big for any broker.
    fn needs_confirmation(&self, view: &View, used: &[f64], now: i64) -> bool {
        if self.planned != 0
            || !view.parts.is_empty()
            || seconds(now).saturating_sub(self.observed_since) >= CONFIRMATION_TIME
        {
            return false;
        }
        let units: Vec<_> = view.hosts.iter().map(|host| self.brokers[*host as usize].unit_shares()).collect();
        let mut variances = vec![0.0; used.len()];
        for bundle in &view.input.bundles {
            let owner = bundle.owner as usize;
            variances[owner] += peak_share(&bundle.load.0.map(f64::from), &units[owner]).powi(2);
        }
        let margins = || used.iter().zip(&variances).map(|(used, variance)| (used, UNCONFIRMED * variance.sqrt()));
        let busiest = margins().map(|(used, margin)| used - margin).fold(0.0, f64::max);
        margins().all(|(used, margin)| used + margin > busiest)
    }

    /// Learns how much brokers waver. Where the use of one has left its mean by more than that and what the others do explain,
    /// the levels of now are the means. Returns the deviation of each broker; none while nothing was measured.
    fn follow_drift(&mut self, now: i64) -> Vec<Option<f64>> {
        let units: Vec<[f64; RESOURCES]> = self.brokers.iter().map(Broker::unit_shares).collect();
        let mut drift: Vec<[f64; RESOURCES]> = self.brokers.iter().map(Broker::foreign_drift).collect();
        let mut weights: Vec<f64> = self.brokers.iter().map(|broker| broker.foreign_share().powi(2)).collect();
        let mut levels = Levels::default();
        for slot in &self.slots {
            let owner = slot.owner as usize;
            let Some(drift) = drift.get_mut(owner) else { continue };
            let level = f64::from(slot.level);
            let mut greatest: f64 = 0.0;
            for ((drift, load), unit) in drift.iter_mut().zip(super::input::load(slot)).zip(units[owner]) {
                let share = load * unit;
                *drift += share * (level - 1.0);
                greatest = greatest.max(share);
            }
            weights[owner] += greatest * greatest;
            levels.add(greatest, level);
        }
        let counted = || self.brokers.iter().enumerate().filter(|(_, broker)| broker.counts());
        let watched = counted().map(|(_, broker)| broker.watched).filter(|since| *since > 0).min().unwrap_or(u32::MAX);
        let strides = counted().map(|(index, broker)| (&broker.strides, weights[index]));
        self.wavering.learn(strides, &levels, f64::from(seconds(now).saturating_sub(watched)));
        let deviations: Vec<Option<f64>> =
            weights.iter().map(|weight| self.jitter.deviation().or_else(|| self.wavering.deviation(*weight))).collect();
        let count = counted().count().max(1) as f64;
        let mean: [f64; RESOURCES] = std::array::from_fn(|r| drift.iter().map(|drift| drift[r]).sum::<f64>() / count);
        // The mean wavers as well, which is all that a broker without bundles differs by.
        let of_mean = deviations.iter().flatten().map(|deviation| deviation * deviation).sum::<f64>() / (count * count);
        let has_drifted = counted().any(|(index, _)| {
            let away = drift[index].iter().zip(mean).map(|(drift, mean)| (drift - mean).abs()).fold(0.0, f64::max);
            away > DRIFTED * (deviations[index].unwrap_or(0.0).powi(2) + of_mean).sqrt() + 1e-4
        });
        for broker in &mut self.brokers {
            if has_drifted || broker.watched == 0 {
                broker.watched = seconds(now);
            }
        }
        if has_drifted {
            // All of them, as means over different times cannot be compared.
            self.slots.iter_mut().for_each(Slot::rebase);
            self.brokers.iter_mut().for_each(Broker::rebase);
        }
        deviations
    }

    /// By how much the mean use of a host may be off by chance.
    fn left_in_mean(&self, host: u32, deviation: Option<f64>, bound: f64, now: i64) -> f64 {
        let watched = seconds(now).saturating_sub(self.brokers[host as usize].watched);
        if let Some(deviation) = self.jitter.deviation_of_mean(watched) {
            return deviation.max(MIN_JITTER * bound);
        }
        let left = self.wavering.left_in_mean(watched);
        deviation.map_or(UNMEASURED * bound, |deviation| deviation * left)
    }

    /// Plans, and cuts what keeps the plan from its target. The outcome has to be worth its moves.
    fn search(&self, view: &mut View, whole: usize, used: &[f64], (bound, target): (f64, f64), now: i64) -> Outline {
        let lasts = (LONGER * now.saturating_sub(self.planned) as f64 / 1e3).clamp(LASTS.1, LASTS.0);
        let price = COST_OF_ALL / lasts;
        let (spread, evened) = self.spread(view, bound, price);
        let mut outline = reach(&view.input, bound, target, price);
        for _ in 0..3 {
            let over = |(place, (_, after)): (usize, &(f64, f64))| {
                (*after > target.max(view.input.brokers[place].tolerates) && after.is_finite()).then_some(place)
            };
            let stuck: Vec<usize> = outline.loads.iter().enumerate().filter_map(over).collect();
            if stuck.is_empty() {
                break;
            }
            let mut cut = view.clone();
            if !self.cut_largest(&mut cut, whole, &stuck) {
                break;
            }
            let again = reach(&cut.input, bound, target, price);
            if again.peak.1 >= outline.peak.1 - 1e-4 {
                break;
            }
            (outline, *view) = (again, cut);
        }
        if !spread.is_empty() {
            outline.moves.extend(spread);
            outline.loads.iter_mut().zip(used).for_each(|(loads, before)| loads.0 = *before);
            outline.peak.0 = used.iter().copied().fold(0.0, f64::max);
            outline.blocked = None;
        }
        let (before, after) = outline.peak;
        if before.is_finite() && !outline.moves.is_empty() {
            let relieved = |((before, after), host): (&(f64, f64), &PlanBroker)| {
                if *before > host.tolerates { before - after.max(target) } else { 0.0 }
            };
            let gain = outline.loads.iter().zip(&view.input.brokers).map(relieved).fold(0.0, f64::max);
            let gain = gain.min(before - after);
            // What has just changed for good is in no average but that of now.
            let gain = if self.has_news(view, used, now) { gain } else { gain.min(self.gain_of_now(view, &outline)) };
            if gain + evened < price * (ROUND + moved_share(&view.input, &outline.moves)) || gain <= 1e-6 {
                let loads = outline.loads.iter().map(|(before, _)| (*before, *before)).collect();
                let blocked = Some(if gain <= 1e-6 { Block::NoBundles } else { Block::TooLittle });
                return Outline { blocked, moves: Vec::new(), loads, peak: (before, before), ..outline };
            }
        }
        outline
    }

    /// Whether a broker is above what it may be, and its bundles have just changed for good.
    fn has_news(&self, view: &View, used: &[f64], now: i64) -> bool {
        view.hosts.iter().zip(&view.input.brokers).zip(used).any(|((host, limits), used)| {
            now.saturating_sub(self.brokers[*host as usize].news) < NEWS && *used > limits.tolerates
        })
    }

    /// What a plan takes off the busiest of the brokers that it touches, by what they measured last and not on average. Means
    /// lag behind, so a plan has to be of use by both.
    fn gain_of_now(&self, view: &View, outline: &Outline) -> f64 {
        let level = |bundle: usize| f64::from(self.slots[view.slots[bundle] as usize].level);
        let used: Vec<[f64; RESOURCES]> =
            view.hosts.iter().map(|host| self.brokers[*host as usize].measured()).collect();
        let mut after = used.clone();
        for step in &outline.moves {
            let load = view.input.bundles[step.bundle as usize].load.0;
            let level = level(step.bundle as usize);
            for (r, load) in load.into_iter().enumerate() {
                after[step.from as usize][r] -= f64::from(load) * level;
                after[step.to as usize][r] += f64::from(load) * level;
            }
        }
        let touched = outline.moves.iter().flat_map(|step| [step.from as usize, step.to as usize]);
        let (mut most_before, mut most_after): (f64, f64) = (0.0, 0.0);
        for host in touched {
            let share = |used: &[f64; RESOURCES]| {
                let capacity = view.input.brokers[host].capacity.0;
                used.iter().zip(capacity).map(|(used, all)| used / f64::from(all)).fold(0.0, f64::max)
            };
            most_before = most_before.max(share(&used[host]));
            most_after = most_after.max(share(&after[host]));
        }
        most_before - most_after
    }
}
