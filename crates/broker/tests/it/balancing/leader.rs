//! A plan of eight moves while the leader or the metadata store fails.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};

use futures::FutureExt;
use plerion_balance::view::Outcome;
use plerion_ledger::memory;
use plerion_metadata::{Call, Expect, Fate, MemoryStore, MetadataStore};
use plerion_ownership::election::LEADER;
use plerion_placement::explain::{Block, Move, MoveReason, Plan};
use plerion_placement::modular::LoadData;
use plerion_placement::modular::place::{Placement, PlacementRequest};
use plerion_placement::modular::shed::Shedder;
use plerion_placement::{BrokerId, Registry, Selection, Settings};

use super::support::{actions, balancer, eventually, leader, owned, set, settings, skew};
use super::traffic::add_steady_load;
use crate::members::{run, stop};
use crate::support::World;

const OLD_LEADER: usize = 0;
const SOURCE: usize = 1;
const DESTINATION: usize = 2;

/// Sheds every bundle of one broker, and places it elsewhere.
struct Evacuate(Arc<OnceLock<BrokerId>>);

impl Shedder for Evacuate {
    fn name(&self) -> &'static str {
        "evacuate"
    }

    fn decide(&mut self, data: &LoadData, _settings: &Settings) -> Plan {
        let Some((from, broker)) = self.0.get().and_then(|id| data.brokers.get_key_value(id)) else {
            return Plan::default();
        };
        let shed = |bundle| Move { bundle, from: from.clone(), to: None, reason: MoveReason::Overloaded };
        Plan { moves: broker.local.bundles.iter().cloned().map(shed).collect(), ..Plan::default() }
    }
}

impl Placement for Evacuate {
    fn name(&self) -> &'static str {
        "evacuate"
    }

    fn select(&mut self, request: &PlacementRequest<'_>, _rng: &mut dyn rand::RngCore) -> Selection {
        let broker = request.candidates.iter().find(|broker| Some(*broker) != self.0.get()).cloned();
        Selection { broker, ..Selection::default() }
    }
}

/// Starts three brokers, with eight busy bundles on the source. `fate` also gets the index of the calling broker.
async fn start(
    store: &MemoryStore,
    fate: impl Fn(usize, Call<'_>) -> Fate + Clone + Send + Sync + 'static,
) -> Vec<World> {
    let source = Arc::new(OnceLock::new());
    let (mut registry, shared) = (Registry::default(), Arc::clone(&source));
    registry.add_shedder("evacuate", move || Box::new(Evacuate(Arc::clone(&shared))));
    let settings = settings(&[
        ("loadBalancerLoadSheddingStrategy", "evacuate"),
        ("loadBalancerMaxConcurrentMoves", "1"),
        ("loadBalancerDistributeBundlesEvenlyEnabled", "false"),
        ("loadBalancerLoadPlacementStrategy", "evacuate"),
    ]);
    let shared = Arc::clone(&source);
    registry.add_placement("evacuate", move || Box::new(Evacuate(Arc::clone(&shared))));
    let (registry, ledgers, mut members) = (Arc::new(registry), memory::MemoryStore::new(), Vec::new());
    for index in 0..3 {
        let fate = fate.clone();
        let joining =
            World::join_with_policies(store, &ledgers, &settings, Arc::clone(&registry), move |call| fate(index, call));
        members.push(joining.await.unwrap());
        assert_eq!(leader(&members).await, OLD_LEADER);
    }
    members[OLD_LEADER].handle().cordon(true).unwrap();
    skew(&members[SOURCE]).await;
    add_steady_load(&members[SOURCE]);
    source.set(members[SOURCE].handle().broker_id().into()).unwrap();
    let destination = Some(members[DESTINATION].handle().broker_id().into());
    let is_planned = async || {
        let old_leader = balancer(&members[OLD_LEADER]);
        old_leader.load().await.unwrap().brokers.iter().find(|broker| broker.cordoned)?;
        let moves = old_leader.decisions(1).await.unwrap().pop()?.plan.moves;
        (moves.len() == 8 && moves.iter().all(|planned| planned.to == destination)).then_some(())
    };
    eventually("eight moves are planned", is_planned).await;
    members
}

async fn assert_each_bundle_moves_once(members: &[World]) {
    let served = |index: usize| members[index].handle().ownership().unwrap().served.load(SeqCst);
    let has_all = async || (owned(&members[DESTINATION]).len() == 8 && served(DESTINATION) >= 8).then_some(());
    eventually("every bundle has moved", has_all).await;
    assert_eq!([OLD_LEADER, DESTINATION].map(served), [0, 8]);
}

/// The leader loses its office just as its second order reaches the source, and is not told, like a paused process.
#[test]
fn deposed_leader_is_rejected_and_its_successor_completes_the_plan() {
    run(0, async |_| {
        let store = Arc::new(MemoryStore::new());
        let flags = Arc::<[AtomicBool; 2]>::default();
        let election = Arc::clone(&store);
        let fate = move |index, call: Call<'_>| {
            let [has_moved, is_deposed] = &*flags;
            let is_order = || has_moved.load(SeqCst) && std::thread::current().name() == Some("ownership");
            match (index, call) {
                (DESTINATION, Call::Write(path)) if path.starts_with("/service_unit_state/") => {
                    has_moved.store(true, SeqCst)
                }
                (SOURCE, Call::Read(LEADER)) if is_order() && !is_deposed.swap(true, SeqCst) => {
                    election.delete(LEADER, Expect::Any).now_or_never().unwrap().unwrap();
                }
                (OLD_LEADER, Call::Tell) if is_deposed.load(SeqCst) => return Fate::Refused,
                _ => {}
            }
            Fate::Done
        };
        let members = start(&store, fate).await;
        set(&members, "loadBalancerSheddingEnabled", "true");
        assert_each_bundle_moves_once(&members).await;
        let old_leader = &members[OLD_LEADER];
        let is_rejected = async || {
            let failed = actions(old_leader, Outcome::Failed).await;
            failed.into_iter().find(|action| action.error.as_ref().is_some_and(|error| error.contains("deposed")))
        };
        eventually("the old leader gets a rejection", is_rejected).await;
        assert!(actions(old_leader, Outcome::Succeeded).await.len() <= 1);
        assert!(balancer(&members[SOURCE]).metrics().rejected_orders > 0);
        stop(members).await;
    });
}

#[test]
fn nothing_is_shed_while_the_metadata_store_is_unavailable() {
    run(0, async |_| {
        let is_down = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&is_down);
        let fate =
            move |_, call: Call<'_>| if call != Call::Tell && seen.load(SeqCst) { Fate::Refused } else { Fate::Done };
        let members = start(&MemoryStore::new(), fate).await;
        let leader = &members[OLD_LEADER];
        is_down.store(true, SeqCst);
        set(&members, "loadBalancerSheddingEnabled", "true");
        let is_blocked = async || {
            let block = balancer(leader).decisions(1).await.unwrap().pop()?.plan.explanation.blocked?;
            matches!(block, Block::RegistryUnavailable | Block::OutdatedData).then_some(())
        };
        eventually("the leader skips a cycle", is_blocked).await;
        assert_eq!(owned(&members[SOURCE]).len(), 8);
        is_down.store(false, SeqCst);
        assert_each_bundle_moves_once(&members).await;
        stop(members).await;
    });
}
