//! Recorded load of a real cluster.

use super::Root;
use super::vector::{CPU, IN, MEMORY, OUT};
use crate::trace::{Line, Recording};

/// A trace starts nearly idle if its first lines have less than this share of its mean load.
const IDLE_START: f64 = 0.25;

/// The lines of a trace and how far they have been followed.
#[derive(Clone, Debug)]
pub(super) struct Trace {
    lines: std::sync::Arc<[Line]>,
    next: usize,
    /// Bundle names, and the host each starts on.
    pub(super) bundles: Vec<(String, u32)>,
    /// Cores that a message, and memory that a byte per second takes, by root.
    pub(super) costs: Vec<[f64; 2]>,
}

impl Trace {
    pub(super) fn new(Recording { lines, bundles }: Recording) -> Self {
        Self { lines: lines.into(), next: 0, costs: Vec::new(), bundles }
    }

    /// Returns the line of each bundle to which the scenario's CPU and memory shares refer: its first one, or its busiest
    /// if the trace starts nearly idle.
    pub(super) fn reference_lines(&self) -> Vec<&Line> {
        let bytes = |line: &Line| line.bytes.iter().sum::<f64>();
        let (mut firsts, mut busiest): (Vec<&Line>, Vec<&Line>) = (Vec::new(), Vec::new());
        for line in self.lines.iter() {
            match busiest.get_mut(line.root as usize) {
                Some(busiest) if bytes(line) > bytes(busiest) => *busiest = line,
                Some(_) => {}
                None => {
                    firsts.push(line);
                    busiest.push(line);
                }
            }
        }
        let mean_at_start = firsts.iter().copied().map(bytes).sum::<f64>() / firsts.len() as f64;
        let mean = self.lines.iter().map(bytes).sum::<f64>() / self.lines.len() as f64;
        if mean_at_start < IDLE_START * mean { busiest } else { firsts }
    }

    /// Follows the trace up to `now`. Returns whether any load changed.
    pub(super) fn advance(&mut self, now: f64, roots: &mut [Root]) -> bool {
        let before = self.next;
        while let Some(line) = self.lines.get(self.next).filter(|line| line.at <= now) {
            self.next += 1;
            let root = &mut roots[line.root as usize];
            let [cpu, memory] = self.costs[line.root as usize];
            root.rates = line.rates;
            let bytes: f64 = line.bytes.iter().sum();
            root.base.0[CPU] = cpu * line.rates.iter().sum::<f64>();
            (root.base.0[IN], root.base.0[OUT]) = (line.bytes[0], line.bytes[1]);
            root.base.0[MEMORY] = memory * bytes;
        }
        self.next != before
    }
}
