use plerion_ownership::driver::Snapshot;
use plerion_ownership::registry::Presence;
use plerion_placement::bundle::BundleRange;
use plerion_placement::filter::{AntiAffinity, IsolationPolicies, IsolationPolicy};
use serde_json::json;

use super::*;
use crate::config::tests::config;

pub(crate) const BROKERS: [&str; 3] = ["a:1", "b:1", "c:1"];
pub(crate) const MANAGERS: [&str; 4] = ["simple", "modular", "extensible", "plerion"];

/// Returns the bundle of this index in a namespace of 64.
pub(crate) fn bundle(namespace: &str, index: u32) -> BundleName {
    BundleName::new(namespace, BundleRange::new(index << 26, (index + 1) << 26).unwrap())
}

pub(crate) fn snapshot(owners: impl IntoIterator<Item = (BundleName, &'static str)>) -> Snapshot {
    let presence = Presence { ready: true, draining: false };
    let members = BROKERS.map(|broker| Member { broker: broker.into(), presence, takes_bundles: true });
    Snapshot {
        members: members.into(),
        owners: owners.into_iter().map(|(bundle, owner)| (bundle, owner.into())).collect(),
    }
}

/// Three brokers, of which `c` runs an older version.
pub(crate) fn model(changes: &[(&str, &str)]) -> Model {
    let mut model = Model::new(config(changes), 0);
    for (broker, version) in BROKERS.into_iter().zip(["2.0.0", "2.0.0", "1.0.0"]) {
        set_entry(&mut model, broker, &json!({"persistentTopicsEnabled": true, "brokerVersionString": version}));
    }
    model.sync(snapshot([]), 0);
    model
}

fn set_entry(model: &mut Model, broker: &str, entry: &serde_json::Value) {
    model.set_entry(&broker.into(), Some(Entry::parse(entry.to_string().as_bytes()).unwrap()), 0);
}

pub(crate) fn isolate(model: &mut Model, namespace: &str, primary: &str) {
    let data = serde_json::from_value(json!({"namespaces": [namespace], "primary": [primary]})).unwrap();
    model.constraints.isolation = IsolationPolicies::new(vec![IsolationPolicy::new("p", &data).unwrap()]);
}

/// Returns the hosts that may take a bundle of `t/n`.
fn eligible(model: &Model) -> String {
    let all = BROKERS.map(BrokerId::from).into();
    model.eligible(&bundle("t/n", 0), Purpose::Placement, all, model.owners.iter()).iter().map(BrokerId::host).collect()
}

#[test]
fn placement_obeys_every_constraint_under_every_manager() {
    for manager in MANAGERS.into_iter().chain(["noop"]) {
        let with = |key, value| model(&[("loadManagerClassName", manager), (key, value)]);
        assert_eq!(eligible(&with("preferLaterVersions", "true")), "ab", "{manager}");

        let mut model = with("preferLaterVersions", "false");
        for (namespace, primary, hosts) in [("t/n", "c", "c"), ("t/other", "a", "bc"), ("t/n", "absent", "")] {
            isolate(&mut model, namespace, primary);
            assert_eq!(eligible(&model), hosts, "{manager}");
        }

        for (domains, hosts) in [("false", "bc"), ("true", "c")] {
            let mut model = with("failureDomainsEnabled", domains);
            model.constraints.anti_affinity = AntiAffinity::new([("t/n", "g"), ("t/other", "g")]);
            model.constraints.domains = [("a:1".into(), "rack".into()), ("b:1".into(), "rack".into())].into();
            model.sync(snapshot([(bundle("t/other", 0), "a:1")]), 0);
            assert_eq!(eligible(&model), hosts, "{manager}");
        }

        let mut model = with("loadBalancerBrokerMaxTopics", "5");
        let when_full = if manager == "extensible" { "" } else { "abc" };
        for (broker, hosts) in BROKERS.into_iter().zip(["bc", "c", when_full]) {
            model.set_stats(&broker.into(), &[(bundle("t/other", 0), BundleStats { topics: 5, ..Default::default() })]);
            assert_eq!(eligible(&model), hosts, "{manager}");
        }
    }
}

#[test]
fn averages_survive_changes_of_setting_shedder_and_manager() {
    let (mut model, bundle) = (model(&[]), bundle("t/n", 0));
    for at in 1..=20 {
        set_entry(&mut model, "a:1", &json!({"lastUpdate": at, "lastStats": {&*bundle: {"msgRateIn": 21 - at}}}));
    }
    for (key, value) in [
        ("loadBalancerBrokerMaxTopics", "9"),
        ("loadBalancerLoadSheddingStrategy", "avg"),
        ("loadManagerClassName", "plerion"),
        ("loadManagerClassName", "modular"),
    ] {
        model.configure(config(&[(key, value)]), 0);
    }
    let long_term = model.history().bundles[&bundle].long_term_data;
    assert!(long_term.num_samples >= 20 && long_term.msg_rate_in > 9.0, "{long_term:?}");
}

#[test]
fn policy_learns_of_a_split_from_the_table() {
    let mut model = model(&[]);
    let (parent, unloaded) = (BundleName::from("t/n/0x00000000_0x08000000"), bundle("t/n", 2));
    set_entry(&mut model, "a:1", &json!({"lastUpdate": 1, "lastStats": {&*parent: {}, &*unloaded: {}}}));
    model.sync(snapshot([(parent, "a:1"), (unloaded.clone(), "a:1")]), 0);
    model.sync(snapshot([0, 1, 3].map(|index| (bundle("t/n", index), "a:1"))), 0);
    assert_eq!(Vec::from_iter(model.history().bundles.into_keys()), [unloaded]);
}
