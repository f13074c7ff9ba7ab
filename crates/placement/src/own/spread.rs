//! Large bundles that surge are cut and spread over many brokers, so that a surge lifts all of them a little and not one a lot.
//! That alone is no reason to act, but where a plan is made, it is part of it.

use super::OwnBalancer;
use super::input::View;
use crate::planner::{RESOURCES, Step, Vector, moved_share};

/// A surge of one part may lift a broker by this share of the lower bound.
const LIFT: f64 = 0.1;

/// A bundle is cut if it has more than so many parts.
const PARTS: f64 = 2.0;

/// Seconds for which surges are observed before a bundle is split because of them.
const MIN_OBSERVATION: u32 = 240;

impl OwnBalancer {
    /// Cuts the large bundles and gives their parts to other brokers, if that is worth `price`. The planner sees the parts where
    /// they are to be, as something that stays there. Returns the moves, and what they take off a
    /// broker on average.
    pub(super) fn spread(&self, view: &mut View, bound: f64, price: f64) -> (Vec<Step>, f64) {
        let height = self.surges.height();
        if height <= 0.0 || self.details.is_empty() || self.observed_for() < MIN_OBSERVATION {
            return (Vec::new(), 0.0);
        }
        let part = LIFT * bound / height;
        let mut large = Vec::new();
        let whole = view.input.bundles.len() - view.parts.len();
        for (index, slot) in (0_u32..).zip(&view.slots[..whole]) {
            let bundle = &view.input.bundles[index as usize];
            let Some(host) = view.input.brokers.get(bundle.owner as usize) else { continue };
            if bundle.held || bundle.group.is_some() || !self.details.contains_key(slot) {
                continue;
            }
            let share = greatest(&bundle.load, &host.capacity);
            if share.is_finite() && share > PARTS * part {
                large.push((index, share));
            }
        }
        let leave = |(index, _): &(u32, f64)| {
            let owner = view.input.bundles[*index as usize].owner;
            Step { bundle: *index, from: owner, to: owner, swaps_back: false }
        };
        let cost = price * moved_share(&view.input, &large.iter().map(leave).collect::<Vec<_>>());
        let gain = self.surges.share * large.iter().map(|(_, share)| share).sum::<f64>();
        if gain <= cost {
            return (Vec::new(), 0.0);
        }
        large.sort_by(|a, b| b.1.total_cmp(&a.1).then(a.0.cmp(&b.0)));
        let mut used = totals(view);
        let mut steps = Vec::new();
        for (index, share) in large {
            let first = view.input.bundles.len();
            if self.cut(view, index, part / share) {
                steps.extend(place(view, first, height, &mut used));
            }
        }
        (steps, gain)
    }
}

/// Gives each part of one bundle to the broker that is used least with it, while all parts there surge.
fn place(view: &mut View, first: usize, height: f64, used: &mut [[f64; RESOURCES]]) -> Vec<Step> {
    let mut parts: Vec<usize> = (first..view.input.bundles.len()).collect();
    let load = |view: &View, part: usize| view.input.bundles[part].load.0.map(f64::from);
    parts.sort_by(|a, b| {
        let size = |part: &usize| view.input.bundles[*part].load.greatest();
        size(b).total_cmp(&size(a))
    });
    for part in &parts {
        let from = view.input.bundles[*part].owner as usize;
        used[from].iter_mut().zip(load(view, *part)).for_each(|(used, load)| *used -= load);
    }
    let mut siblings = vec![[0.0; RESOURCES]; used.len()];
    let mut steps = Vec::new();
    for part in parts {
        let (bundle, load) = (view.input.bundles[part], load(view, part));
        let level = |host: usize| {
            let capacity = view.input.brokers[host].capacity.0;
            let share = |r: usize| {
                let there = used[host][r] + load[r] + height * (siblings[host][r] + load[r]);
                if there > 0.0 { there / f64::from(capacity[r]) } else { 0.0 }
            };
            (0..RESOURCES).map(share).fold(0.0, f64::max)
        };
        let from = bundle.owner as usize;
        let hosts = (0..used.len()).filter(|host| *host == from || view.input.allows(&bundle, *host));
        let levels = hosts.map(|host| (level(host), host));
        let Some((_, to)) = levels.min_by(|a, b| a.0.total_cmp(&b.0)) else { continue };
        used[to].iter_mut().zip(load).for_each(|(used, load)| *used += load);
        siblings[to].iter_mut().zip(load).for_each(|(siblings, load)| *siblings += load);
        let planned = &mut view.input.bundles[part];
        planned.held = true;
        if let (true, Ok(to)) = (to != from, u32::try_from(to)) {
            steps.push(Step {
                bundle: u32::try_from(part).unwrap_or(u32::MAX),
                from: planned.owner,
                to,
                swaps_back: false,
            });
            planned.owner = to;
        }
    }
    steps
}

/// What is used on each host.
fn totals(view: &View) -> Vec<[f64; RESOURCES]> {
    let mut used: Vec<[f64; RESOURCES]> = view.input.brokers.iter().map(|host| host.foreign.0.map(f64::from)).collect();
    for bundle in &view.input.bundles {
        if let Some(used) = used.get_mut(bundle.owner as usize) {
            used.iter_mut().zip(bundle.load.0).for_each(|(used, load)| *used += f64::from(load));
        }
    }
    used
}

/// The greatest share of a host's capacity that a load takes.
fn greatest(load: &Vector, capacity: &Vector) -> f64 {
    let share = |(load, capacity): (f32, f32)| if load > 0.0 { f64::from(load) / f64::from(capacity) } else { 0.0 };
    load.0.into_iter().zip(capacity.0).map(share).fold(0.0, f64::max)
}
