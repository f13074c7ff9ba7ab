use plerion_config::Sources;
use serde_json::{Value, json};

use super::*;

type Changes<'a> = &'a [(&'a str, &'a str)];

fn resolve(changes: Changes<'_>) -> Result<Settings, String> {
    let sources = changes.iter().fold(Sources::new(), |sources, (key, value)| sources.set(key, value));
    sources.resolve().map(|(settings, _)| settings).map_err(|problems| problems.to_string())
}

pub(crate) fn settings(changes: Changes<'_>) -> Settings {
    resolve(changes).unwrap()
}

pub(crate) fn config(changes: Changes<'_>) -> Arc<ManagerConfig> {
    Arc::new(ManagerConfig::new(Arc::new(settings(changes)), Arc::default()))
}

#[test]
fn every_policy_setting_follows_its_key_and_no_other() {
    let defaults = serde_json::to_value(plerion_placement::Settings::default()).unwrap();
    for (key, default) in defaults.as_object().unwrap() {
        let changed = match default {
            Value::Bool(on) => json!(!on),
            Value::Array(_) => json!(["t/n"]),
            whole if whole.is_i64() => json!(whole.as_i64().unwrap() + 2),
            real => json!(real.as_f64().unwrap().floor() + 1.0),
        };
        let text = changed[0].as_str().map_or_else(|| changed.to_string().replace(".0", ""), str::to_owned);
        let mut expected = defaults.clone();
        expected[key] = changed;
        assert_eq!(serde_json::to_value(&config(&[(key, &text)]).policy).unwrap(), expected, "{key}");
    }
}

#[test]
fn intervals_follow_their_keys() {
    let seconds = |changes: Changes<'_>| {
        let config = config(changes);
        let cycle = config.cycle_interval().unwrap_or_default();
        [
            config.sample_interval(),
            cycle,
            config.split_interval(),
            config.history_interval(),
            config.host_usage_interval(),
        ]
        .map(|interval| interval.as_secs())
    };
    assert_eq!(seconds(&[]), [5, 60, 60, 900, 60]);
    assert_eq!(seconds(&[("loadManagerClassName", "plerion")])[..2], [1, 1]);
    assert_eq!(seconds(&[("loadBalancerCycleIntervalMillis", "2000")]), [5, 2, 2, 2, 2]);
    assert_eq!(seconds(&[("loadBalancerEnabled", "false")])[1], 0);
    let minutes = [
        ("loadBalancerSheddingIntervalMinutes", "2"),
        ("loadBalancerSplitIntervalMinutes", "3"),
        ("loadBalancerResourceQuotaUpdateIntervalMinutes", "4"),
        ("loadBalancerHostUsageCheckIntervalMinutes", "5"),
    ];
    assert_eq!(seconds(&minutes), [5, 120, 180, 240, 300]);
}

#[test]
fn contradictory_settings_are_rejected_by_name() {
    for (key, value) in [
        ("loadBalancerBrokerUnderloadedThresholdPercentage", "90"),
        ("loadBalancerBrokerComfortLoadLevelPercentage", "90"),
        ("loadBalancerAvgShedderLowThreshold", "41"),
        ("maxUnloadPercentage", "20"),
        ("loadBalancerHistoryResourcePercentage", "90"),
        ("loadBalancerBrokerLoadTargetStd", "NaN"),
        ("loadBalancerServiceUnitStateTombstoneDelayTimeInSeconds", "29"),
        ("loadBalancerServiceUnitStateTombstoneDelayTimeInSeconds", "30"),
        ("loadBalancerInFlightServiceUnitStateWaitingTimeInMillis", "3600000"),
    ] {
        assert!(resolve(&[(key, value)]).unwrap_err().contains(key), "{key}");
    }
    let lowered = config(&[("loadBalancerBrokerOverloadedThresholdPercentage", "40")]);
    assert_eq!(lowered.policy.load_balancer_broker_comfort_load_level_percentage, 40.0);
}

#[test]
fn unknown_strategies_are_reported_and_shed_nothing() {
    for (key, value, sheds) in [
        ("loadBalancerLoadSheddingStrategy", "com.example.Shedder", false),
        ("loadBalancerLoadPlacementStrategy", "nearest", false),
        ("loadBalancerLoadPlacementStrategy", "avg", false),
        ("loadBalancerPlacementStrategy", "nearest", true),
        ("defaultNamespaceBundleSplitAlgorithm", "thirds", true),
    ] {
        let config = config(&[(key, value)]);
        let error = validate(&config.settings, &config.registry).unwrap_err().to_string();
        assert!(error.contains(key) && error.contains(value), "{error}");
        assert!(config.status().warning.unwrap().contains(value));
        assert_eq!(config.sheds, sheds, "{key}");
    }
    assert!(config(&[("loadBalancerLoadSheddingStrategy", TRANSFER_SHEDDER)]).sheds);
}

#[test]
fn unknown_manager_selects_simple_unless_strict() {
    let wrong = ("loadManagerClassName", "Modullar");
    let status = config(&[wrong]).status();
    assert_eq!((&*status.effective, status.warning.is_some()), ("simple", true));
    assert_eq!(validate(&settings(&[wrong]), &Registry::default()), Ok(()));
    assert!(validate(&settings(&[wrong, ("loadManagerStrictClassName", "true")]), &Registry::default()).is_err());
}
