//! Model-based test of a three-broker cluster.
//!
//! Each round runs every [`Operation`], each on a topic of its own, against one [`Disruption`], and compares what clients see
//! with a [reference model](reference). Data must match under every disruption. Under a graceful one, each operation must also
//! succeed at the first attempt, as if nothing had happened.
//!
//! A seed fixes the operations, their arguments and their offsets, but not thread scheduling. `PLERION_MODEL_SEEDS=10..500`
//! selects other seeds; `RUST_LOG` shows the brokers' logs.

mod actor;
mod cluster;
mod consumer;
mod disruption;
mod faults;
mod operation;
mod producer;
mod reference;
mod round;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use futures::future::join_all;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;

use self::actor::Actor;
use self::cluster::Cluster;
use self::disruption::Disruption;
use self::operation::Operation;
use self::reference::Model;
use self::round::{Round, Timing};

const DEFAULT_SEEDS: Range<u64> = 0..2;
/// A round that takes this long is waiting for a lost message or response.
const ROUND_TIMEOUT: Duration = Duration::from_secs(120);

/// How often each operation was checked against each disruption.
#[derive(Default)]
struct Coverage {
    pairs: BTreeMap<(Operation, Disruption), usize>,
    /// Graceful rounds in which a broker missed a deadline and recovered a bundle, so that only data was checked.
    degraded: usize,
}

impl Coverage {
    fn print(&self) {
        eprintln!("{:20}{}", "", Disruption::ALL.map(|disruption| format!("{disruption:?}")).join(" "));
        for operation in Operation::ALL {
            let cell = |disruption: Disruption| {
                let count = self.pairs.get(&(operation, disruption)).unwrap_or(&0);
                format!("{count:width$}", width = format!("{disruption:?}").len())
            };
            eprintln!("{:20}{}", format!("{operation:?}"), Disruption::ALL.map(cell).join(" "));
        }
        eprintln!("{} pairs reached, {} degraded rounds", self.pairs.len(), self.degraded);
    }
}

struct Run {
    cluster: Cluster,
    models: Vec<Model>,
    rng: SmallRng,
}

impl Run {
    async fn start(seed: u64) -> Self {
        let models = (0..Operation::ALL.len()).map(Model::new).collect();
        let mut run = Self { cluster: Cluster::start().await, models, rng: SmallRng::seed_from_u64(seed) };
        run.on_every_topic(async |actor| actor.initialize().await).await;
        run
    }

    /// Runs `work` without a disruption. It may retry: topics may still be recovering from the last one.
    async fn on_every_topic(&mut self, work: impl AsyncFn(&mut Actor<'_>)) {
        let round = Round::new(self.models.len(), Timing::Late);
        let actors = self.models.iter_mut().map(|model| Actor::new(&self.cluster, &round, model, &mut self.rng));
        join_all(actors.map(async |mut actor| {
            let finished = tokio::time::timeout(ROUND_TIMEOUT, work(&mut actor)).await;
            assert!(finished.is_ok(), "{} hangs: {}", actor.model.topic, actor.step.borrow());
        }))
        .await;
    }

    /// Runs one round, and returns how long the disruption took.
    async fn round(&mut self, disruption: Disruption, timing: Timing, coverage: &mut Coverage) -> Duration {
        let mut operations = Operation::ALL;
        operations.shuffle(&mut self.rng);
        let (round, recoveries) = (Round::new(operations.len(), timing), self.cluster.recoveries());
        let actors = self.models.iter_mut().map(|model| Actor::new(&self.cluster, &round, model, &mut self.rng));
        let clients = join_all(actors.zip(operations).map(async |(mut actor, operation)| {
            let finished = tokio::time::timeout(ROUND_TIMEOUT, Box::pin(actor.perform(operation))).await;
            assert!(finished.is_ok(), "{operation:?} on {} hangs: {}", actor.model.topic, actor.step.borrow());
            operation
        }));
        let disrupting = round.disrupt(Box::pin(disruption.apply(&self.cluster, &round, &mut self.rng)));
        let (performed, took) = tokio::join!(clients, disrupting);
        performed.into_iter().for_each(|operation| *coverage.pairs.entry((operation, disruption)).or_default() += 1);

        if disruption.is_graceful() && self.cluster.recoveries() == recoveries {
            let deviations = round.into_deviations();
            assert!(deviations.is_empty(), "clients noticed {disruption:?}: {deviations:#?}");
        } else {
            coverage.degraded += usize::from(disruption.is_graceful());
            self.on_every_topic(async |actor| actor.verify().await).await;
        }
        took
    }
}

async fn run_seed(seed: u64, coverage: &mut Coverage) {
    let mut run = Run::start(seed).await;
    // Graceful disruptions run a second time, with late operations.
    let graceful = Disruption::ALL.into_iter().filter(|disruption| disruption.is_graceful());
    let during = Disruption::ALL.map(|disruption| (disruption, false));
    let mut schedule: Vec<_> = graceful.map(|disruption| (disruption, true)).chain(during).collect();
    schedule.shuffle(&mut run.rng);
    // Follows the speed of the machine, so that operations spread over all steps of a move.
    let mut span = Duration::from_millis(100);
    // The last round has every topic read back from storage.
    for (disruption, is_late) in schedule.into_iter().chain([(Disruption::Unload, false)]) {
        let timing = if is_late { Timing::Late } else { Timing::Within(span) };
        eprintln!("seed {seed}: {disruption:?} {timing:?}");
        let took = run.round(disruption, timing, coverage).await;
        if disruption.is_graceful() {
            span = (span + took) / 2;
        }
    }
    run.cluster.stop().await;
}

fn seeds() -> Range<u64> {
    let Ok(seeds) = std::env::var("PLERION_MODEL_SEEDS") else { return DEFAULT_SEEDS };
    let (first, end) = seeds.split_once("..").expect("PLERION_MODEL_SEEDS is a range such as 10..500");
    first.parse().unwrap()..end.parse().unwrap()
}

#[test]
fn cluster_matches_the_reference_model() {
    if std::env::var_os("RUST_LOG").is_some() {
        let _ = tracing_subscriber::fmt::try_init();
    }
    let mut coverage = Coverage::default();
    for seed in seeds() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        runtime.block_on(Box::pin(run_seed(seed, &mut coverage)));
    }
    coverage.print();
}
