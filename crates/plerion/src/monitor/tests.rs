//! The expected tables are the samples in Pulsar's documentation of the modular load manager.

use serde_json::json;

use super::*;

fn usage(cpu: f64, memory: f64, bandwidth: f64) -> Value {
    json!({
        "cpu": {"usage": cpu, "limit": 2400.0},
        "memory": {"usage": memory, "limit": 8192.0},
        "directMemory": {"usage": 1.0, "limit": 16384.0},
        "bandwidthIn": {"usage": bandwidth, "limit": 10_240_000.0},
        "bandwidthOut": {"usage": bandwidth, "limit": 10_240_000.0},
    })
}

fn rendered(report: Value) -> String {
    render(&BrokerReport { broker: "b:8080".into(), report, time_average: Some(Default::default()) }).unwrap().1
}

#[test]
fn modular_table_matches_pulsar() {
    let mut report = usage(0.0, 3959.0, 4.25);
    report["numTopics"] = json!(4);
    report["numBundles"] = json!(4);
    report["numConsumers"] = json!(2);
    report["lastBundleGains"] = json!(["a", "b", "c", "d"]);
    let table = include_str!("../../tests/fixtures/monitor-modular.txt");
    assert_eq!(rendered(report), format!("\nBroker Data for b:8080:\n{table}"));
}

#[test]
fn simple_table_matches_pulsar() {
    let report = json!({
        "loadReportType": "LoadReport",
        "systemResourceUsage": usage(6.0, 3927.0, 0.05),
        "numTopics": 4, "numBundles": 4, "numConsumers": 2,
        "allocatedCPU": 4.8, "allocatedMemory": 155.0,
        "allocatedBandwidthIn": 129_577.0, "allocatedBandwidthOut": 328_663.0,
        "allocatedMsgRateIn": 54.836, "allocatedMsgRateOut": 134.476,
    });
    let table = include_str!("../../tests/fixtures/monitor-simple.txt");
    assert_eq!(rendered(report), format!("\nLoad Report for b:8080:\n{table}"));
}

#[test]
fn only_changes_are_printed() {
    let tables = |pairs: [(&str, &str); 3]| pairs.map(|(broker, table)| (broker.into(), table.into())).into();
    let before = tables([("a", "A\n"), ("b", "B\n"), ("c", "C\n")]);
    let after = tables([("b", "B\n"), ("c", "C2\n"), ("d", "D\n")]);
    assert_eq!(changes(&before, &after), "Lost broker: a\nGained broker: d\nC2\nD\n");
}
