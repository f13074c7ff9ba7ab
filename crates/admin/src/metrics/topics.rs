//! The figures of topics and subscriptions, written in pieces.

use std::collections::BTreeMap;
use std::sync::Arc;

use plerion_broker::stats::{SubscriptionStats, TopicStats};
use plerion_resources::names::TopicName;

use super::exposition::{Exposition, labels};

/// How many series a piece of text holds.
const PIECE: usize = 500;

/// A name, whether it only grows, what it is, and how it is read.
type Family<T> = (&'static str, bool, &'static str, fn(&T) -> f64);

/// What identifies a series, and its figures.
type Labelled<T> = (String, T);

#[expect(clippy::cast_precision_loss, reason = "Prometheus has no other numbers")]
const OF_TOPIC: [Family<TopicStats>; 14] = [
    ("pulsar_producers_count", false, "Producers attached.", |it| it.publishers.len() as f64),
    ("pulsar_subscriptions_count", false, "Subscriptions.", |it| it.subscriptions.len() as f64),
    ("pulsar_consumers_count", false, "Consumers attached.", |it| {
        it.subscriptions.values().map(|one| one.consumers.len()).sum::<usize>() as f64
    }),
    ("pulsar_rate_in", false, "Messages published per second.", |it| it.msg_rate_in),
    ("pulsar_rate_out", false, "Messages delivered per second.", |it| it.msg_rate_out),
    ("pulsar_throughput_in", false, "Bytes published per second.", |it| it.msg_throughput_in),
    ("pulsar_throughput_out", false, "Bytes delivered per second.", |it| it.msg_throughput_out),
    ("pulsar_in_messages_total", true, "Messages published.", |it| it.msg_in_counter as f64),
    ("pulsar_in_bytes_total", true, "Bytes published.", |it| it.bytes_in_counter as f64),
    ("pulsar_out_messages_total", true, "Messages delivered.", |it| it.msg_out_counter as f64),
    ("pulsar_out_bytes_total", true, "Bytes delivered.", |it| it.bytes_out_counter as f64),
    ("pulsar_storage_logical_size", false, "Bytes stored, excluding replicas.", |it| it.storage_size as f64),
    ("pulsar_storage_backlog_size", false, "Bytes of the largest backlog.", |it| it.backlog_size as f64),
    ("pulsar_average_msg_size", false, "Average message size in bytes.", |it| it.average_msg_size),
];

/// What is multiplied by the number of copies.
#[expect(clippy::cast_precision_loss, reason = "Prometheus has no other numbers")]
const OF_COPIES: [Family<TopicStats>; 1] =
    [("pulsar_storage_size", false, "Bytes stored, including replicas.", |it| it.storage_size as f64)];

#[expect(clippy::cast_precision_loss, reason = "Prometheus has no other numbers")]
const OF_SUBSCRIPTION: [Family<SubscriptionStats>; 9] = [
    ("pulsar_subscription_back_log", false, "Entries in the backlog.", |it| it.msg_backlog as f64),
    ("pulsar_subscription_back_log_no_delayed", false, "Entries in the backlog, excluding delayed ones.", |it| {
        it.msg_backlog_no_delayed as f64
    }),
    ("pulsar_subscription_delayed", false, "Delayed entries.", |it| it.msg_delayed as f64),
    ("pulsar_subscription_unacked_messages", false, "Messages delivered and not acknowledged.", |it| {
        it.unacked_messages as f64
    }),
    (
        "pulsar_subscription_blocked_on_unacked_messages",
        false,
        "1 while dispatch is blocked by unacknowledged messages.",
        |it| f64::from(u8::from(it.blocked_subscription_on_unacked_msgs)),
    ),
    ("pulsar_subscription_consumers_count", false, "Consumers attached.", |it| it.consumers.len() as f64),
    ("pulsar_subscription_msg_rate_out", false, "Messages delivered per second.", |it| it.msg_rate_out),
    ("pulsar_subscription_msg_throughput_out", false, "Bytes delivered per second.", |it| it.msg_throughput_out),
    ("pulsar_subscription_total_msg_expired", true, "Entries expired.", |it| it.total_msg_expired as f64),
];

/// The topics of a namespace, and the logs among them.
#[derive(Default)]
struct Namespace {
    topics: usize,
    logs: usize,
    stored: u64,
    backlog: u64,
    throughput: f64,
}

impl Namespace {
    fn add(&mut self, topic: &TopicName, stats: &TopicStats) {
        self.topics += 1;
        if topic.is_persistent() {
            self.logs += 1;
            self.stored += stats.storage_size;
            self.backlog += stats.subscriptions.values().map(|one| one.msg_backlog).sum::<u64>();
            self.throughput += stats.msg_throughput_in;
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus has no other numbers")]
const OF_LOGS: [Family<Namespace>; 2] = [
    ("pulsar_ml_AddEntryBytesRate", false, "Bytes added per second.", |it| it.throughput),
    ("pulsar_ml_NumberOfMessagesInBacklog", false, "Entries in the backlog.", |it| it.backlog as f64),
];

/// What is multiplied by the number of copies.
#[expect(clippy::cast_precision_loss, reason = "Prometheus has no other numbers")]
const OF_LOG_COPIES: [Family<Namespace>; 2] = [
    ("pulsar_ml_AddEntryWithReplicasBytesRate", false, "Bytes added per second, including replicas.", |it| {
        it.throughput
    }),
    ("pulsar_ml_StoredMessagesSize", false, "Bytes stored, including replicas.", |it| it.stored as f64),
];

/// The text of all series, piece by piece, each made when it is asked for. Every entry is stored in so many `copies`.
pub(super) fn series(
    cluster: &str,
    copies: u32,
    all: Vec<(String, TopicStats)>,
) -> impl Iterator<Item = String> + Send + use<> {
    let mut namespaces: BTreeMap<String, Namespace> = BTreeMap::new();
    let mut topics = Vec::with_capacity(all.len());
    let mut subscriptions = Vec::new();
    for (name, stats) in all {
        let Ok(topic) = name.parse::<TopicName>() else { continue };
        let namespace = topic.namespace().as_str();
        namespaces.entry(namespace.to_owned()).or_default().add(&topic, &stats);
        let of_topic = [("cluster", cluster), ("namespace", namespace), ("topic", &name)];
        for (subscription, stats) in &stats.subscriptions {
            let pairs = [of_topic[0], of_topic[1], of_topic[2], ("subscription", subscription)];
            subscriptions.push((labels(&pairs), stats.clone()));
        }
        topics.push((labels(&of_topic), stats));
    }
    let topics = Arc::new(topics);
    std::iter::once(of_namespaces(cluster, copies, &namespaces))
        .chain(pieces(&OF_TOPIC, 1, topics.clone()))
        .chain(pieces(&OF_COPIES, copies, topics))
        .chain(pieces(&OF_SUBSCRIPTION, 1, Arc::new(subscriptions)))
}

fn of_namespaces(cluster: &str, copies: u32, namespaces: &BTreeMap<String, Namespace>) -> String {
    let mut text = Exposition::default();
    text.family("pulsar_topics_count", "gauge", "Topics currently loaded.");
    for (name, it) in namespaces {
        text.sample("pulsar_topics_count", &labels(&[("cluster", cluster), ("namespace", name)]), it.topics);
    }
    text.family("pulsar_ml_count", "gauge", "Open managed ledgers.");
    let logs: usize = namespaces.values().map(|it| it.logs).sum();
    text.sample("pulsar_ml_count", &labels(&[("cluster", cluster)]), logs);
    for (families, times) in [(&OF_LOGS, 1), (&OF_LOG_COPIES, copies)] {
        for (name, _, help, read) in families {
            text.family(name, "gauge", help);
            for (namespace, it) in namespaces.iter().filter(|(_, it)| it.logs > 0) {
                let labels = labels(&[("cluster", cluster), ("namespace", &format!("{namespace}/persistent"))]);
                text.sample(name, &labels, read(it) * f64::from(times));
            }
        }
    }
    text.into_text()
}

fn pieces<T: Send + Sync + 'static>(
    families: &'static [Family<T>],
    times: u32,
    all: Arc<Vec<Labelled<T>>>,
) -> impl Iterator<Item = String> + Send {
    families.iter().flat_map(move |&(name, grows, help, read)| {
        let all = all.clone();
        (0..all.len()).step_by(PIECE).map(move |from| {
            let mut text = Exposition::default();
            if from == 0 {
                text.family(name, if grows { "counter" } else { "gauge" }, help);
            }
            for (labels, figures) in &all[from..all.len().min(from + PIECE)] {
                text.sample(name, labels, read(figures) * f64::from(times));
            }
            text.into_text()
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_introduced_once_and_every_topic_follows() {
        let topics = (0..PIECE + 1).map(|index| (format!("persistent://t/n/{index}"), TopicStats::default())).collect();
        let pieces: Vec<_> = series("c", 3, topics).collect();
        let text = pieces.concat();
        assert_eq!(text.matches("# TYPE pulsar_rate_in gauge\n").count(), 1);
        assert_eq!(text.matches("\npulsar_rate_in{").count(), PIECE + 1);
        assert!(text.contains("pulsar_topics_count{cluster=\"c\",namespace=\"t/n\"} 501\n"), "{}", pieces[0]);
        assert_eq!(pieces.len(), 1 + 2 * (OF_TOPIC.len() + OF_COPIES.len()));
    }

    #[test]
    fn managed_ledgers_count_every_copy() {
        let stats = || TopicStats { storage_size: 100, msg_throughput_in: 7.0, ..TopicStats::default() };
        let topics = ["persistent://t/n/a", "persistent://t/n/b", "non-persistent://t/n/c"];
        let text = series("c", 3, topics.map(|name| (name.to_owned(), stats())).to_vec()).collect::<String>();
        for line in [
            "pulsar_ml_count{cluster=\"c\"} 2",
            "pulsar_ml_StoredMessagesSize{cluster=\"c\",namespace=\"t/n/persistent\"} 600",
            "pulsar_ml_AddEntryBytesRate{cluster=\"c\",namespace=\"t/n/persistent\"} 14",
            "pulsar_ml_AddEntryWithReplicasBytesRate{cluster=\"c\",namespace=\"t/n/persistent\"} 42",
            "pulsar_storage_size{cluster=\"c\",namespace=\"t/n\",topic=\"persistent://t/n/a\"} 300",
            "pulsar_storage_logical_size{cluster=\"c\",namespace=\"t/n\",topic=\"persistent://t/n/a\"} 100",
        ] {
            assert!(text.contains(&format!("\n{line}\n")), "{line} is not in\n{text}");
        }
    }
}
