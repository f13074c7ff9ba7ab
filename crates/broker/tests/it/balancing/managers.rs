//! Each manager sheds and splits by its own rule, and a cluster switches between them under load.

use std::collections::BTreeSet;

use plerion_balance::view::{ActionKind, Outcome};
use plerion_balance::{BROKER_LOAD_TOPIC, TOP_BUNDLES_TOPIC};
use plerion_test_client::Type;
use plerion_wire::proto::command_subscribe::SubType;
use plerion_wire::{MessageMetadata, Payload};
use serde_json::Value;

use super::support::{actions, balancer, eventually, first_success, leader, owned, set, settings, skew, stored};
use super::traffic::{Traffic, add_steady_load};
use crate::members::{run_with, stop};
use crate::support::{World, subscription};

/// Any traffic overloads a link of 1 kbit/s and is worth shedding.
const OVERLOADED: [(&str, &str); 4] = [
    ("loadBalancerOverrideBrokerNicSpeedGbps", "0.000001"),
    ("loadBalancerBundleUnloadMinThroughputThreshold", "0"),
    ("minUnloadMessage", "1"),
    ("maxUnloadPercentage", "0.5"),
];

fn sheds_and_splits(changes: &[(&str, &str)], policy: &str, split_reason: &str) {
    run_with(3, &settings(changes), async |members| {
        let at = leader(&members).await;
        let (leader, source) = (&members[at], &members[(at + 1) % 3]);
        skew(source).await;
        let traffic = Traffic::new(&members).await;
        let steering = async {
            set(&members, "loadBalancerSheddingEnabled", "true");
            if policy == "plerion" {
                // It would rightly take the producers of a busy machine for bursts, and wait.
                members.iter().for_each(add_steady_load);
            }
            let moved = first_success(leader, ActionKind::Move).await;
            assert_eq!((&*moved.policy, &*moved.from), (policy, &*source.handle().broker_id()));
            set(&members, "loadBalancerSheddingEnabled", "false");
            assert_replays(leader, moved.decision.unwrap()).await;
            assert!(balancer(leader).why(&moved.bundle).await.unwrap().actions.contains(&moved));

            set(&members, "loadBalancerAutoUnloadSplitBundlesEnabled", "false");
            set(&members, "loadBalancerNamespaceBundleMaxTopics", "1");
            let split = first_success(leader, ActionKind::Split).await;
            assert_eq!(split.reason, split_reason);
            assert_eq!(split.decision.is_none(), matches!(policy, "simple" | "transfer-shedder"), "who decides");
            set(&members, "loadBalancerAutoBundleSplitEnabled", "false");
            eventually("all actions end", async || actions(leader, Outcome::Running).await.is_empty().then_some(()))
                .await;
        };
        traffic.during(steering).await;
        traffic.verify().await;
        assert!(members.iter().filter(|member| !owned(member).is_empty()).count() > 1);
        stop(members).await;
    });
}

async fn assert_replays(leader: &World, id: u64) {
    let decisions = balancer(leader).decisions(usize::MAX).await.unwrap();
    let decision = decisions.iter().find(|decision| decision.id == id).unwrap();
    assert_eq!(balancer(leader).replay(id).await.unwrap(), decision.plan);
}

#[test]
fn simple_sheds_and_splits() {
    sheds_and_splits(&[&OVERLOADED[..], &[("loadManagerClassName", "simple")]].concat(), "simple", "Topics");
}

#[test]
fn modular_sheds_and_splits_with_each_shedder() {
    for shedder in ["threshold", "overload", "uniform", "avg"] {
        sheds_and_splits(
            &[&OVERLOADED[..], &[("loadBalancerLoadSheddingStrategy", shedder)]].concat(),
            shedder,
            "Topics",
        );
    }
}

#[test]
fn extensible_sheds_and_splits() {
    sheds_and_splits(
        &[&OVERLOADED[..], &[("loadManagerClassName", "extensible")]].concat(),
        "transfer-shedder",
        "Topics",
    );
}

#[test]
fn plerion_splits_a_hot_bundle_and_spreads_its_parts() {
    let changes = [("loadManagerClassName", "plerion"), ("defaultNumberOfNamespaceBundles", "1")];
    sheds_and_splits(&changes, "plerion", "Imbalance");
}

#[test]
fn switching_managers_moves_nothing_and_interrupts_no_client() {
    // Shedding is on, but the load gives no manager a reason for it.
    let changes = [
        ("loadBalancerSheddingEnabled", "true"),
        ("loadBalancerSheddingConditionHitCountThreshold", "1000"),
        ("loadBalancerOverrideBrokerNicSpeedGbps", "100"),
    ];
    run_with(3, &settings(&changes), async |members| {
        let leader = &members[leader(&members).await];
        let traffic = Traffic::new(&members).await;
        let before: Vec<_> = members.iter().map(owned).collect();
        for (name, effective, field) in [
            ("simple", "simple", "systemResourceUsage"),
            ("modular", "modular", "lastStats"),
            ("extensible", "extensible", "brokerVersion"),
            ("plerion", "plerion", "lastStats"),
            ("com.example.Missing", "simple", "systemResourceUsage"),
        ] {
            set(&members, "loadManagerClassName", name);
            let has_switched = async || {
                for member in &members {
                    stored(member, &format!("/loadbalance/brokers/{}", member.handle().broker_id()))
                        .await?
                        .get(field)?;
                    assert_eq!(member.handle().load_manager().effective, effective);
                }
                let latest = balancer(leader).decisions(1).await.unwrap().pop().filter(|it| it.manager == effective)?;
                balancer(leader).replay(latest.id).await.ok()
            };
            traffic.during(eventually("the new manager reports and decides", has_switched)).await;
        }
        assert_eq!(members.iter().map(owned).collect::<Vec<_>>(), before);
        assert_eq!(traffic.interruptions.get(), 0);
        traffic.verify().await;
        stop(members).await;
    });
}

#[test]
fn dry_run_plans_with_any_policy_and_moves_nothing() {
    run_with(2, &settings(&OVERLOADED), async |members| {
        let leader = &members[leader(&members).await];
        skew(&members[1]).await;
        let traffic = Traffic::new(&members).await;
        for policy in leader.handle().policies().profile_names() {
            let probe = async || balancer(leader).dry_run(policy).await.unwrap().plan.moves.pop();
            let planned = traffic.during(eventually(policy, probe)).await;
            assert_eq!(planned.to, Some(members[0].handle().broker_id().into()));
        }
        assert!(balancer(leader).dry_run("missing").await.is_err());
        assert_eq!(owned(&members[1]).len(), 8);
        stop(members).await;
    });
}

#[test]
fn clients_read_the_load_topics() {
    run_with(2, &settings(&[("loadManagerClassName", "extensible")]), async |members| {
        let leader = &members[leader(&members).await];
        for (topic, field) in [(BROKER_LOAD_TOPIC, "weightedMaxEMA"), (TOP_BUNDLES_TOPIC, "topBundlesLoadData")] {
            let mut session = leader.session().await;
            session.open_consumer(subscription(topic, "s", SubType::Exclusive, 1)).await;
            session.flow(1, 1_000).await.unwrap();
            let mut unseen: BTreeSet<_> =
                members.iter().map(|member| member.handle().broker_id().into_bytes()).collect();
            while !unseen.is_empty() {
                let frame = session.await_kind(Type::Message).await.unwrap();
                let payload = Payload::parse(&frame.payload).unwrap();
                assert!(serde_json::from_slice::<Value>(payload.body).unwrap().get(field).is_some());
                unseen.remove(MessageMetadata::peek(payload.metadata).unwrap().partition_key.unwrap());
            }
        }
        stop(members).await;
    });
}
