//! Cutting a bundle.

use std::collections::HashMap;

use plerion_broker::stats::TopicStats;
use plerion_broker::{BundleName, Handle, TopicKind, flow_limits};
use plerion_placement::bundle::split::{Flow, SplitAlgorithm, SplitRequest, TopicLoad};
use plerion_placement::bundle::{BundleError, BundleRange, topic_hash};
use serde_json::Value;

use super::bundles;
use crate::app::{DONE, Done};
use crate::body::{Body, integer};
use crate::permitted::{Namespace, Permitted};
use crate::query::Parameters;
use crate::refusal::Refusal;

/// Cuts a bundle where an algorithm says. The parts stay where it was, unless they are to be unloaded.
pub(super) async fn split(at: Permitted<Namespace>, query: Parameters, Body(positions): Body<Value>) -> Done {
    let algorithm = algorithm(&at.broker, query.get("splitAlgorithmName"))?;
    let stats = at.broker.all_topic_stats().await?;
    let names = at.broker.topics(&at.target.0, TopicKind::All).await?;
    let mut topics = loads(&stats, &names);
    let bundle = match at.params.get("policy") {
        "LARGEST" => most(&at, count(&topics)).await?,
        "HOT" => match traffic(&at).await {
            reported if reported.iter().any(|(_, traffic)| *traffic > 0.0) => {
                let of = |range: &BundleRange| reported.iter().filter(|(one, _)| one == range).map(|(_, it)| it).sum();
                most(&at, of).await?
            }
            // Nobody has reported any.
            _ if topics.iter().all(|topic| throughput(topic) == 0.0) => most(&at, count(&topics)).await?,
            _ => most(&at, sum(&topics, throughput)).await?,
        },
        _ => bundles::named(&at).await?,
    };
    // The broker that serves it knows its traffic.
    at.broker.require_served(&bundle).await?;
    topics.retain(|topic| bundle.range.contains(topic.hash));
    let positions: Vec<i64> = positions.as_array().into_iter().flatten().filter_map(integer).collect();
    let limits = flow_limits(&at.broker.settings().current());
    let request = SplitRequest { range: bundle.range, topics: &topics, positions: &positions, limits };
    let cuts = algorithm.boundaries(&request).map_err(|error| Refusal::invalid(error.to_string()))?;
    if cuts.is_empty() {
        return Err(Refusal::invalid(format!("{} found no split boundary in {bundle}", algorithm.name())));
    }
    let mut rest = bundle.clone();
    let mut parts = Vec::new();
    for cut in cuts {
        at.broker.split_bundle(&rest, cut).await?;
        let invalid = |error: BundleError| Refusal::invalid(error.to_string());
        parts.push(BundleName { range: BundleRange::new(rest.range.lower(), cut).map_err(invalid)?, ..rest.clone() });
        rest.range = BundleRange::new(cut, rest.range.upper()).map_err(invalid)?;
    }
    parts.push(rest);
    if query.flag("unload") {
        for part in parts {
            at.broker.unload_bundle(&part, None).await?;
        }
    }
    DONE
}

/// Returns the bytes per second of the namespace's bundles on all brokers of a cluster.
async fn traffic(at: &Permitted<Namespace>) -> Vec<(BundleRange, f64)> {
    let Some(balancer) = at.broker.balancer() else { return Vec::new() };
    let loads = balancer.namespace_load(at.target.0.as_str()).await;
    loads.iter().filter_map(|load| Some((load.bundle.range().ok()?, load.stats.throughput()))).collect()
}

fn algorithm(broker: &Handle, name: Option<&str>) -> Result<Box<dyn SplitAlgorithm>, Refusal> {
    let splitting = &broker.settings().current().splitting;
    let name = name.filter(|name| !name.is_empty());
    let is_supported = name.is_none_or(|name| splitting.supported_algorithms.contains(name));
    broker.policies().splitter(name.unwrap_or(&splitting.algorithm)).ok().filter(|_| is_supported).ok_or_else(|| {
        // Listed in the configured order, as Pulsar does.
        let settings = broker.settings().current();
        let known = settings.value("supportedNamespaceBundleSplitAlgorithms").unwrap_or_default().replace(',', ", ");
        Refusal::invalid(format!("Unsupported namespace bundle split algorithm, supported algorithms are [{known}]"))
    })
}

fn throughput(topic: &TopicLoad) -> f64 {
    topic.flow.as_ref().map_or(0.0, |flow| flow.throughput)
}

fn count(topics: &[TopicLoad]) -> impl Fn(&BundleRange) -> f64 {
    sum(topics, |_| 1.0)
}

/// What the topics of a bundle have of something.
fn sum(topics: &[TopicLoad], of: impl Fn(&TopicLoad) -> f64) -> impl Fn(&BundleRange) -> f64 {
    move |range| topics.iter().filter(|topic| range.contains(topic.hash)).map(&of).sum()
}

/// The bundle of the namespace that has the most of something.
async fn most(at: &Permitted<Namespace>, of: impl Fn(&BundleRange) -> f64) -> Result<BundleName, Refusal> {
    let weigh = |bundle: BundleName| (of(&bundle.range), bundle);
    let bundles = at.broker.bundles(&at.target.0).await?.into_iter().map(weigh);
    let most = bundles.max_by(|(one, _), (other, _)| one.total_cmp(other));
    most.map(|(_, bundle)| bundle).ok_or_else(|| Refusal::not_found("The namespace has no bundles"))
}

/// The topics called `names`, with the traffic of those that are open here.
fn loads(stats: &[(String, TopicStats)], names: &[String]) -> Vec<TopicLoad> {
    let open: HashMap<&String, &TopicStats> = stats.iter().map(|one| (&one.0, &one.1)).collect();
    let load = |name: &String| {
        let flow = open.get(name).map(|stats| Flow {
            rate: stats.msg_rate_in + stats.msg_rate_out,
            throughput: stats.msg_throughput_in + stats.msg_throughput_out,
        });
        TopicLoad { hash: topic_hash(name), flow }
    };
    names.iter().map(load).collect()
}
