//! Every broker's load report in Pulsar's JSON, for `plerion monitor`.

use plerion_balance::view::{BrokerLoad, ClusterLoad};
use plerion_broker::Handle;
use plerion_placement::BrokerId;
use plerion_placement::load::{LocalBrokerData, TimeAverageBrokerData};
use serde::Serialize;
use serde_json::{Value, json};

use crate::document::Document;
use crate::refusal::Refusal;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BrokerReport {
    broker: BrokerId,
    /// A `LoadReport` under the Simple manager, otherwise a `LocalBrokerData`.
    report: Value,
    /// Only the Modular manager keeps these averages.
    time_average: Option<TimeAverageBrokerData>,
}

/// Reads the stored reports of the Simple and Modular managers. For other managers it builds them from `load`.
pub(super) async fn read(handle: &Handle, load: &ClusterLoad) -> Result<Vec<BrokerReport>, Refusal> {
    let manager = handle.load_manager().effective;
    let mut reports = Vec::new();
    for broker in &load.brokers {
        let stored = |kind: &str| Document::new(handle.metadata(), format!("/loadbalance/{kind}/{}", broker.broker));
        let (report, time_average) = match manager.as_str() {
            "simple" => (stored("brokers").read().await?, None),
            "modular" => (stored("brokers").read().await?, stored("broker-time-average").read().await?),
            _ => (None, None),
        };
        let report = report.unwrap_or_else(|| json!(from_sample(broker, load.at)));
        reports.push(BrokerReport { broker: broker.broker.clone(), report, time_average });
    }
    Ok(reports)
}

fn from_sample(broker: &BrokerLoad, at: i64) -> LocalBrokerData {
    let mut report = LocalBrokerData { last_update: at, ..LocalBrokerData::default() };
    report.update(broker.usage, broker.bundles.iter().map(|load| (load.bundle.clone(), load.stats)).collect());
    report.clear_deltas();
    report
}
