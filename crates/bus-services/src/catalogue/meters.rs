//! Meters of consumers and their executors, as each instance last reported them.

use std::collections::BTreeMap;

use serde_json::Value;

use MeterKind::{Counter, Gauge};

/// Bounds the series that one instance can create.
const MAX_ENTRIES: usize = 1024;
const MAX_LABEL_CHARS: usize = 256;

/// The reported field, and the meter's name, kind and help text.
type Definition = (&'static str, &'static str, MeterKind, &'static str);
type Labels = Vec<(&'static str, String)>;

const EXECUTOR_METERS: [Definition; 6] = [
    ("capacity", "evento_consumer_executor_capacity", Gauge, "Events that the executor can handle at once."),
    ("inFlight", "evento_consumer_executor_in_flight", Gauge, "Events that the executor is handling."),
    ("admitted", "evento_consumer_executor_admitted_total", Counter, "Events that the executor admitted."),
    ("rejected", "evento_consumer_executor_rejected_total", Counter, "Events that the executor rejected."),
    ("completed", "evento_consumer_executor_completed_total", Counter, "Events that the executor completed."),
    ("failed", "evento_consumer_executor_failed_total", Counter, "Events whose handler failed."),
];
const CONSUMER_METERS: [Definition; 3] = [
    ("inFlight", "evento_consumer_async_in_flight", Gauge, "Events that the consumer is handling asynchronously."),
    ("submitTimeouts", "evento_consumer_async_submit_timeouts_total", Counter, "Submissions that timed out."),
    ("transientFailures", "evento_consumer_async_transient_failures_total", Counter, "Transient handler failures."),
];

/// The Prometheus type of a meter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MeterKind {
    /// A value that goes up and down.
    Gauge,
    /// A value that only grows.
    Counter,
}

/// All series of one meter.
#[derive(Clone, Debug)]
pub struct MeterFamily {
    /// The Prometheus name.
    pub name: &'static str,
    /// The Prometheus type.
    pub kind: MeterKind,
    /// A one-line description.
    pub help: &'static str,
    /// The series, each with distinct labels.
    pub samples: Vec<Sample>,
}

/// The current value of one series.
#[derive(Clone, Debug)]
pub struct Sample {
    /// Label names and values. The values come from services and are not escaped.
    pub labels: Vec<(&'static str, String)>,
    /// The value.
    pub value: i64,
}

/// One instance's report.
pub(crate) struct ConsumerStats(BTreeMap<Labels, Vec<(&'static Definition, i64)>>);

impl ConsumerStats {
    /// Reads a `ConsumerStatsMessage` in plain JSON, skipping entries without a name and fields without a number.
    pub(crate) fn parse(message: &Value) -> Self {
        let entries = |list| message[list].as_array().into_iter().flatten().take(MAX_ENTRIES);
        let executors = entries("executors")
            .filter_map(|entry| Some((vec![("executor", label(&entry["name"])?)], values(entry, &EXECUTOR_METERS))));
        let consumers = entries("consumers").filter_map(|entry| {
            let component = label(&entry["componentName"]).unwrap_or_else(|| "unknown".to_owned());
            let labels = vec![("consumer", label(&entry["consumerId"])?), ("component", component)];
            Some((labels, values(entry, &CONSUMER_METERS)))
        });
        Self(executors.chain(consumers).collect())
    }
}

/// Groups reports, each with its bundle id and instance id, by meter.
pub(super) fn collect<'a>(reports: impl Iterator<Item = (&'a str, &'a str, &'a ConsumerStats)>) -> Vec<MeterFamily> {
    let mut families = BTreeMap::new();
    for (bundle_id, instance_id, stats) in reports {
        let source = [("bundle", bundle_id.to_owned()), ("instance", instance_id.to_owned())];
        for (labels, values) in &stats.0 {
            for &(&(_, name, kind, help), value) in values {
                let family =
                    families.entry(name).or_insert_with(|| MeterFamily { name, kind, help, samples: Vec::new() });
                family.samples.push(Sample { labels: [&source[..], labels].concat(), value });
            }
        }
    }
    families.into_values().collect()
}

fn label(value: &Value) -> Option<String> {
    Some(value.as_str()?.chars().take(MAX_LABEL_CHARS).collect())
}

fn values(entry: &Value, meters: &'static [Definition]) -> Vec<(&'static Definition, i64)> {
    meters.iter().filter_map(|meter| Some((meter, entry[meter.0].as_i64()?))).collect()
}
