//! Disruptions of the cluster.

use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use plerion_broker::{BundleName, Failure};
use rand::Rng;
use rand::rngs::SmallRng;
use tokio::time::sleep;

use super::cluster::{Cluster, Node, backoff};
use super::faults::Fault;
use super::round::Round;
use crate::support::name;

/// How long a store fails.
const OUTAGE: Duration = Duration::from_millis(150);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Disruption {
    Move,
    TwoMoves,
    SlowMove,
    CancelledMove,
    Split,
    Unload,
    Restart,
    Crash,
    CrashInMove,
    ReadsFail,
    WritesFail,
    MetadataFails,
}

impl Disruption {
    pub(super) const ALL: [Self; 12] = [
        Self::Move,
        Self::TwoMoves,
        Self::SlowMove,
        Self::CancelledMove,
        Self::Split,
        Self::Unload,
        Self::Restart,
        Self::Crash,
        Self::CrashInMove,
        Self::ReadsFail,
        Self::WritesFail,
        Self::MetadataFails,
    ];

    /// Whether clients must notice nothing but a reconnect.
    pub(super) fn is_graceful(self) -> bool {
        matches!(self, Self::Move | Self::TwoMoves | Self::SlowMove | Self::CancelledMove | Self::Split)
    }

    /// Applies the disruption to every bundle. Store failures coincide with a move.
    pub(super) async fn apply(self, cluster: &Cluster, round: &Round, rng: &mut SmallRng) {
        let placements = placements(cluster).await;
        let (first, offset) = (&placements[0], Duration::from_millis(rng.random_range(0..40)));
        let move_all = |hops| each(&placements, round, async move |placement| placement.transfer(hops).await);
        let move_in_outage = async || _ = tokio::join!(tokio::time::timeout(4 * OUTAGE, move_all(1)), sleep(OUTAGE));
        match self {
            Self::Move => move_all(1).await,
            Self::TwoMoves => move_all(2).await,
            Self::SlowMove => cluster.with_fault(Fault::Slow, move_all(1)).await,
            Self::CancelledMove => _ = join_all(placements.iter().map(|placement| placement.cancel(offset / 2))).await,
            Self::Split => cluster.with_fault(Fault::Slow, each(&placements, round, Placement::split)).await,
            Self::Unload => each(&placements, round, Placement::unload).await,
            Self::Restart => cluster.replace(first.owner()).await,
            Self::Crash => {
                sleep(offset).await;
                crash(cluster, first.owner()).await;
            }
            Self::CrashInMove => {
                let _ = tokio::time::timeout(offset, move_all(1)).await;
                crash(cluster, &first.route[rng.random_range(0..2)]).await;
            }
            Self::ReadsFail => cluster.with_fault(Fault::Reads, move_in_outage()).await,
            Self::WritesFail => _ = tokio::join!(move_in_outage(), fail_writes(cluster, offset)),
            Self::MetadataFails => cluster.with_fault(Fault::Metadata, move_in_outage()).await,
        }
        if !self.is_graceful() {
            settle(cluster).await;
        }
    }
}

struct Placement {
    bundle: BundleName,
    /// All brokers, beginning with the owner.
    route: Vec<Rc<Node>>,
}

impl Placement {
    fn owner(&self) -> &Node {
        &self.route[0]
    }

    async fn transfer(&self, hops: usize) -> Result<(), Failure> {
        for hop in self.route.windows(2).take(hops) {
            hop[0].handle.unload_bundle(&self.bundle, Some(&hop[1].id)).await?;
        }
        Ok(())
    }

    async fn cancel(&self, after: Duration) {
        let cancelling = async {
            sleep(after).await;
            self.owner().handle.cancel_move(&self.bundle).await
        };
        // Either may win.
        let _ = tokio::join!(self.transfer(1), cancelling);
    }

    async fn split(&self) -> Result<(), Failure> {
        self.owner().handle.split_bundle(&self.bundle, self.bundle.range.middle().unwrap()).await
    }

    async fn unload(&self) -> Result<(), Failure> {
        self.owner().handle.unload_bundle(&self.bundle, None).await
    }
}

async fn each(placements: &[Placement], round: &Round, work: impl AsyncFn(&Placement) -> Result<(), Failure>) {
    let outcomes = join_all(placements.iter().map(|placement| work(placement))).await;
    outcomes.into_iter().filter_map(Result::err).for_each(|failure| round.deviate(format!("disruption: {failure}")));
}

/// Waits until a live broker serves each bundle.
async fn placements(cluster: &Cluster) -> Vec<Placement> {
    let mut placements = Vec::new();
    for bundle in cluster.nodes()[0].handle.bundles(&"public/default".parse().unwrap()).await.unwrap() {
        let mut topics = (0..).map(|number| format!("persistent://public/default/{number}"));
        let topic = topics.find(|topic| bundle.includes(&name(topic))).unwrap();
        let mut route = cluster.nodes();
        while !route[0].handle.owned_bundles().unwrap().contains(&bundle.to_string()) {
            let owner = cluster.lookup(&topic).await;
            match route.iter().position(|node| node.id == owner.id).unwrap() {
                0 => backoff().await,
                at => route.rotate_left(at),
            }
        }
        placements.push(Placement { bundle, route });
    }
    placements
}

/// Waits until no move is in progress and every bundle is served.
async fn settle(cluster: &Cluster) {
    while !cluster.nodes()[0].handle.moves().await.is_ok_and(|moves| moves.is_empty()) {
        backoff().await;
    }
    placements(cluster).await;
}

async fn crash(cluster: &Cluster, node: &Node) {
    cluster.crash(node);
    placements(cluster).await;
    cluster.replace(node).await;
}

/// Fails the appends in flight with an unknown outcome, then rejects new ones as a full disk does.
async fn fail_writes(cluster: &Cluster, after: Duration) {
    sleep(after).await;
    cluster.ledgers.hold();
    sleep(OUTAGE / 10).await;
    cluster.ledgers.fail_writers("injected");
    cluster.ledgers.refuse_appends(Some("injected"));
    cluster.ledgers.release();
    sleep(OUTAGE).await;
    cluster.ledgers.refuse_appends(None);
}
