//! Generates bursty load: every source alternates between a quiet and an active phase.

use super::Root;
use crate::chance::{Chance, Stream};
use crate::scenario::{Bursts, Load, OnOff, Scope, Seconds};

/// Cap on a Pareto draw, as a multiple of its minimum.
const MAX_TAIL: f64 = 20.0;

/// The shortest phase, in seconds: one step of the simulator.
const MIN_PHASE: f64 = 1.0;

#[derive(Clone)]
enum Pattern {
    Bursts(Bursts),
    OnOff(OnOff),
}

/// The current phase of a source. Odd phases are active.
#[derive(Clone, Copy)]
struct Phase {
    number: u64,
    until: f64,
    factor: f64,
}

impl Pattern {
    fn scope(&self) -> Scope {
        match self {
            Self::Bursts(Bursts { per, .. }) | Self::OnOff(OnOff { per, .. }) => *per,
        }
    }

    /// Returns the probability that a source starts active.
    fn active_share(&self) -> f64 {
        let (Self::Bursts(Bursts { length: on, every: off, .. }) | Self::OnOff(OnOff { on, off, .. })) = self;
        on.0.max(MIN_PHASE) / (on.0.max(MIN_PHASE) + off.0.max(MIN_PHASE))
    }

    /// Returns a source's `index`th random number, above 0 and up to 1.
    fn draw(&self, chance: Chance, source: u64, index: u64) -> f64 {
        let stream = if matches!(self, Self::Bursts(_)) { Stream::Burst } else { Stream::OnOff };
        1.0 - chance.unit(stream, source, index)
    }

    fn phase(&self, chance: Chance, source: u64, number: u64, start: f64) -> Phase {
        let [for_length, for_height] = [1, 2].map(|offset| self.draw(chance, source, 2 * number + offset));
        let exponential = |mean: Seconds| -mean.0 * for_length.ln();
        let is_active = number % 2 == 1;
        let (length, factor) = match self {
            Self::Bursts(bursts) if is_active => {
                let pareto = |draw: f64| draw.powf(-bursts.tail.0.recip()).min(MAX_TAIL);
                (bursts.length.0 * pareto(for_length), bursts.factor.0 * pareto(for_height))
            }
            Self::Bursts(bursts) => (exponential(bursts.every), 1.0),
            Self::OnOff(OnOff { on, off, idle, .. }) => {
                let idle = idle.map_or(0.0, |idle| idle.0);
                let mean = idle + (1.0 - idle) * self.active_share();
                if is_active { (exponential(*on), 1.0 / mean) } else { (exponential(*off), idle / mean) }
            }
        };
        Phase { number, until: start + length.max(MIN_PHASE), factor }
    }
}

/// One pattern and the state of its sources.
#[derive(Clone)]
pub(super) struct Generator {
    pattern: Pattern,
    phases: Vec<Phase>,
}

impl Generator {
    /// Creates the generators that a scenario asks for.
    pub(super) fn all(load: &Load) -> Vec<Self> {
        let patterns = [load.bursts.clone().map(Pattern::Bursts), load.on_off.clone().map(Pattern::OnOff)];
        patterns.into_iter().flatten().map(|pattern| Self { pattern, phases: Vec::new() }).collect()
    }

    /// Advances to `now`. Returns whether any load changed.
    pub(super) fn advance(&mut self, now: f64, bundles: usize, namespaces: usize, chance: Chance) -> bool {
        let pattern = &self.pattern;
        let mut changed = self.phases.is_empty();
        if changed {
            let sources = if pattern.scope() == Scope::Bundle { bundles } else { namespaces };
            let first = |source| u64::from(pattern.draw(chance, source, 0) < pattern.active_share());
            self.phases = (0..sources as u64).map(|source| pattern.phase(chance, source, first(source), now)).collect();
        }
        for (source, phase) in (0..).zip(&mut self.phases) {
            while phase.until <= now {
                *phase = pattern.phase(chance, source, phase.number + 1, phase.until);
                changed = true;
            }
        }
        changed
    }

    /// Returns the current factor on a bundle's load.
    pub(super) fn factor(&self, index: usize, root: &Root) -> f64 {
        let source = if self.pattern.scope() == Scope::Bundle { index } else { root.namespace as usize };
        self.phases[source].factor
    }
}
