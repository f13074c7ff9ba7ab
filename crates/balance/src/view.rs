//! Read-only views of the balancer for operators. Times are milliseconds since the Unix epoch.

use plerion_placement::explain::{Block, BrokerVerdict, BundleVerdict, Plan};
use plerion_placement::load::{BundleStats, HostUsage};
use plerion_placement::{BrokerId, BundleName};
use serde::{Deserialize, Serialize};

/// The load manager that a broker runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ManagerStatus {
    /// `loadManagerClassName` as it was set.
    pub configured: String,
    /// `simple`, `modular`, `extensible`, `plerion`, `noop`, or the name of a registered manager.
    pub effective: String,
    /// The shedding policy, such as `threshold` or `transfer-shedder`.
    pub policy: String,
    /// Why the effective manager or one of its strategies differs from the configured one.
    pub warning: Option<String>,
}

/// The load of the cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterLoad {
    /// When the view was taken.
    pub at: i64,
    /// The registered brokers, by name.
    pub brokers: Vec<BrokerLoad>,
}

/// The load of one broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokerLoad {
    /// The broker.
    pub broker: BrokerId,
    /// Whether an operator has stopped it from taking bundles.
    pub cordoned: bool,
    /// Whether it is shutting down.
    pub draining: bool,
    /// Whether its latest sample is missing or too old to act on.
    pub stale: bool,
    /// The resource usage attributed to it.
    pub usage: HostUsage,
    /// The bundles that it owns, by name.
    pub bundles: Vec<BundleLoad>,
}

/// The load of one bundle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BundleLoad {
    /// The bundle.
    pub bundle: BundleName,
    /// Its rates and counts.
    #[serde(flatten)]
    pub stats: BundleStats,
}

/// One cycle of the leader.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Decision {
    /// The number of the cycle in this leader's term, from 1.
    pub id: u64,
    /// When the cycle ran.
    pub at: i64,
    /// The leader's epoch.
    pub epoch: u64,
    /// The effective manager.
    pub manager: String,
    /// What the policy decided, and why.
    pub plan: Plan,
}

/// A move or split that a policy planned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Action {
    /// The number of the action in this leader's term, from 1.
    pub id: u64,
    /// The [`Decision`] that planned it; `None` for a split that the owner decided and for a move after a split.
    pub decision: Option<u64>,
    /// Whether it moves or splits.
    pub kind: ActionKind,
    /// The bundle.
    pub bundle: BundleName,
    /// Its owner at the time.
    pub from: BrokerId,
    /// The destination of a move.
    pub to: Option<BrokerId>,
    /// The policy that planned it.
    pub policy: String,
    /// `Overloaded`, `Underloaded` or `Split` for a move; `Topics`, `Sessions`, `MsgRate`, `Bandwidth` or `Imbalance`
    /// for a split.
    pub reason: String,
    /// When it started.
    pub at: i64,
    /// How long it took; 0 while it runs.
    pub duration_ms: u64,
    /// How it ended.
    pub outcome: Outcome,
    /// Why it failed or was skipped.
    pub error: Option<String>,
}

/// The kind of an [`Action`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ActionKind {
    /// The bundle changes its owner.
    Move,
    /// The bundle is divided.
    Split,
}

/// The state of an [`Action`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Outcome {
    /// The owner has the order.
    Running,
    /// It completed.
    Succeeded,
    /// The owner rejected the order, could not complete it, or did not respond.
    Failed,
    /// The leader did not send the order, because of a constraint or a change since the plan.
    Skipped,
}

/// Why a bundle moved or stayed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Why {
    /// The bundle.
    pub bundle: BundleName,
    /// Its owner; `None` if it has been unloaded or split.
    pub owner: Option<BrokerId>,
    /// The latest decision, which the verdicts come from; `None` before the first one.
    pub decision: Option<u64>,
    /// The verdicts as one line of text.
    pub summary: String,
    /// The verdict on the bundle.
    pub bundle_verdict: Option<BundleVerdict>,
    /// The verdict on its owner.
    pub broker_verdict: Option<BrokerVerdict>,
    /// What kept the whole cycle from acting.
    pub blocked: Option<Block>,
    /// The limits that were compared.
    pub limits: Vec<(String, f64)>,
    /// Its recent moves and splits, newest first.
    pub actions: Vec<Action>,
}

/// What a policy would do if the current load persisted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DryRun {
    /// The policy.
    pub policy: String,
    /// The number of cycles that ran; several policies act only on a lasting imbalance.
    pub cycles: u32,
    /// The first plan that moves or splits anything, or the last plan. Every move has a destination.
    pub plan: Plan,
}

/// How often something ended with one result for one reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Breakdown {
    /// `Success`, `Failure` or `Skip`.
    pub result: &'static str,
    /// The reason, by Pulsar's name; empty for assignments.
    pub reason: &'static str,
    /// The count.
    pub count: u64,
}

/// What one broker's balancer has done since it started.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Metrics {
    /// The latest resource usage attributed to this broker.
    pub usage: HostUsage,
    /// The moving average of its greatest weighted usage, 1 being 100 %.
    pub usage_ema: f64,
    /// Simple: the percentage of CPU, memory, direct memory and bandwidth in and out that is used or reserved by quotas.
    pub quota_percents: Option<[f64; 5]>,
    /// Extensible, on the leader: the mean and standard deviation of broker usage in the latest cycle.
    pub cluster_usage: Option<(f64, f64)>,
    /// The latest load of its bundles.
    pub bundles: Vec<BundleLoad>,
    /// Owners chosen for unowned bundles.
    pub assignments: Vec<Breakdown>,
    /// Moves, and cycles without moves.
    pub unloads: Vec<Breakdown>,
    /// Splits.
    pub splits: Vec<Breakdown>,
    /// Brokers that shed load, summed over cycles.
    pub unloaded_brokers: u64,
    /// Bundles moved.
    pub unloaded_bundles: u64,
    /// Bundles split.
    pub split_bundles: u64,
    /// Bytes of the manager's reports written to the metadata store or the load topics.
    pub report_bytes: u64,
    /// Bytes of samples sent to the leader. They are the reports of the `plerion` manager.
    pub sample_bytes: u64,
    /// Malformed reports and samples that were dropped.
    pub rejected_reports: u64,
    /// Orders from deposed leaders that were rejected.
    pub rejected_orders: u64,
}
