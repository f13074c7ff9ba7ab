//! A broker with its own placement strategy and shedder. Together they use as few brokers as possible.
//!
//! ```text
//! cargo run --example custom-policies -- standalone --brokers 3 \
//!     --set loadBalancerLoadPlacementStrategy=first-fit --set loadBalancerLoadSheddingStrategy=spill-over
//! ```

use std::process::ExitCode;

use plerion::Registry;
use plerion::placement::balancer::ModularProfile;
use plerion::placement::explain::{BrokerRule, BrokerVerdict, Explanation, Move, MoveReason, Plan};
use plerion::placement::modular::LoadData;
use plerion::placement::modular::place::{Placement, PlacementRequest};
use plerion::placement::modular::shed::Shedder;
use plerion::placement::{BrokerId, Selection, Settings};
use rand::RngCore;

/// The bytes per second at which a broker is full; small enough to reach on a laptop.
const CAPACITY: f64 = 500_000.0;

#[global_allocator]
static ALLOCATOR: plerion::Allocator = plerion::Allocator;

/// Chooses the first broker, by name, that is not full.
struct FirstFit;

impl Placement for FirstFit {
    fn name(&self) -> &'static str {
        "first-fit"
    }

    fn select(&mut self, request: &PlacementRequest<'_>, _: &mut dyn RngCore) -> Selection {
        let is_full = |id: &BrokerId| request.data.brokers.get(id).is_some_and(|it| it.local.throughput() > CAPACITY);
        let broker = request.candidates.iter().min_by_key(|id| (is_full(id), *id)).cloned();
        Selection { best: broker.iter().cloned().collect(), broker, scores: Vec::new() }
    }
}

/// Sheds the busiest bundle of every full broker.
struct SpillOver;

impl Shedder for SpillOver {
    fn name(&self) -> &'static str {
        "spill-over"
    }

    fn decide(&mut self, data: &LoadData, _: &Settings) -> Plan {
        let mut plan = Plan { explanation: Explanation::of(self.name()), ..Plan::default() };
        for (id, broker) in &data.brokers {
            let load = broker.local.throughput() / CAPACITY;
            let movable =
                broker.local.last_stats.iter().filter(|(name, _)| !data.recently_unloaded.contains_key(*name));
            let rule = match movable.max_by(|(_, a), (_, b)| a.throughput().total_cmp(&b.throughput())) {
                _ if load <= 1.0 => BrokerRule::WithinLimits,
                None => BrokerRule::NothingMovable,
                Some((bundle, _)) => {
                    // Without a destination, the placement strategy chooses one.
                    let reason = MoveReason::Overloaded;
                    plan.moves.push(Move { bundle: bundle.clone(), from: id.clone(), to: None, reason });
                    BrokerRule::Sheds
                }
            };
            // `plerion admin load-balancer why` and the console show these verdicts.
            plan.explanation.brokers.push(BrokerVerdict { broker: id.clone(), load, rule });
        }
        plan
    }
}

pub(crate) fn policies() -> Registry {
    let mut registry = Registry::default();
    registry.add_placement("first-fit", || Box::new(FirstFit));
    registry.add_shedder("spill-over", || Box::new(SpillOver));
    // Under one name, the pair is also available to dry runs and to `simulate --policy`.
    registry.add_manager("packing", ModularProfile::new(|| Box::new(FirstFit), || Box::new(SpillOver)));
    registry
}

fn main() -> ExitCode {
    plerion::main(policies())
}
