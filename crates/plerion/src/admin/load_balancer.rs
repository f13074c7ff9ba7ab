//! `plerion admin load-balancer`.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use plerion_broker::stats::timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::output::{Column, Output, cell, items, table};
use crate::rest::{ApiPath, Client};

const BROKER_COLUMNS: [Column; 6] =
    [("BROKER", "/0"), ("BUNDLES", "/1"), ("MSG/S", "/2"), ("KIB/S", "/3"), ("CPU %", "/4"), ("STATE", "/5")];
const DECISION_COLUMNS: [Column; 6] =
    [("ID", "/0"), ("TIME", "/1"), ("POLICY", "/2"), ("MOVES", "/3"), ("SPLITS", "/4"), ("BLOCKED BY", "/5")];
const ACTION_COLUMNS: [Column; 9] = [
    ("TIME", "/at"),
    ("KIND", "/kind"),
    ("BUNDLE", "/bundle"),
    ("FROM", "/from"),
    ("TO", "/to"),
    ("REASON", "/reason"),
    ("MS", "/durationMs"),
    ("OUTCOME", "/outcome"),
    ("ERROR", "/error"),
];
const DRY_RUN_COLUMNS: [Column; 6] = [
    ("POLICY", "/0"),
    ("MOVES", "/1"),
    ("SPLITS", "/2"),
    ("MAX/MEAN NOW", "/3"),
    ("AFTER", "/4"),
    ("BLOCKED BY", "/5"),
];
const MOVE_COLUMNS: [Column; 4] = [("BUNDLE", "/bundle"), ("FROM", "/from"), ("TO", "/to"), ("REASON", "/reason")];

/// Commands about load balancing. None of them changes the cluster.
#[derive(Debug, Subcommand)]
pub(super) enum LoadBalancer {
    /// Show the effective load manager and the load of each broker.
    Status,
    /// List the leader's latest decision and earlier ones that moved or split bundles.
    Decisions {
        /// Maximum number of decisions.
        #[arg(short = 'n', long, default_value_t = 20)]
        limit: usize,
    },
    /// List recent automatic moves and splits with their reasons.
    Actions {
        /// Maximum number of actions.
        #[arg(short = 'n', long, default_value_t = 20)]
        limit: usize,
    },
    /// Explain why a bundle moved or stayed.
    Why {
        /// A bundle (TENANT/NAMESPACE/RANGE), or the full name of a topic in it.
        bundle: String,
    },
    /// Show what policies would do with the current load.
    DryRun {
        /// Comma-separated policies [default: all]. For a single policy the moves are listed.
        #[arg(long, value_name = "NAMES", value_delimiter = ',')]
        policy: Vec<String>,
    },
    /// Recompute a decision's plan from its recorded inputs.
    Replay {
        /// The decision ID.
        decision: u64,
    },
    /// Save the recent load as a scenario for `plerion simulate`.
    ExportTrace {
        /// Directory for scenario.toml and trace.csv; existing files are replaced.
        directory: PathBuf,
    },
}

impl LoadBalancer {
    pub(super) fn run(&self, client: &Client) -> Result<Output, Failure> {
        let root = ApiPath::admin("load-balancer");
        let (json, describe): (Value, fn(&Value) -> String) = match self {
            Self::Status => (client.get(&root.join("load"))?, status),
            Self::Decisions { limit } => (client.get(&root.join("decisions").query("limit", limit))?, decisions),
            Self::Actions { limit } => (client.get(&root.join("actions").query("limit", limit))?, actions),
            Self::Why { bundle } => {
                let parameter = if bundle.contains("://") { "topic" } else { "bundle" };
                (client.get(&root.join("why").query(parameter, bundle))?, why)
            }
            Self::DryRun { policy } => (client.get(&root.join("dry-run").query("policy", policy.join(",")))?, dry_runs),
            Self::Replay { decision } => (client.get(&root.join("decisions").join(decision).join("replay"))?, moves),
            Self::ExportTrace { directory } => return save(&client.get(&root.join("trace"))?, directory),
        };
        Ok(Output::Either { text: describe(&json), json })
    }
}

fn status(load: &Value) -> String {
    let number = |value: &Value| value.as_f64().unwrap_or_default();
    let row = |broker: &Value| {
        let mut state: Vec<&str> =
            ["cordoned", "draining", "stale"].into_iter().filter(|it| broker[it] == true).collect();
        state.extend((broker["broker"] == load["leader"]).then_some("leader"));
        let (bundles, kibibytes) = (items(&broker["bundles"]).len(), number(&broker["msgThroughput"]) / 1024.0);
        json!([broker["broker"], bundles, broker["msgRate"], kibibytes, broker["cpuPercent"], state])
    };
    let manager = &load["manager"];
    format!(
        "{}manager {}, policy {}, max/mean message rate {}\n\n{}",
        manager["warning"].as_str().map(|warning| format!("warning: {warning}\n")).unwrap_or_default(),
        cell(&manager["effective"]),
        cell(&manager["policy"]),
        cell(&load["imbalance"]["msgRate"]),
        table_of(&load["brokers"], row, &BROKER_COLUMNS),
    )
}

fn decisions(decisions: &Value) -> String {
    let row = |decision: &Value| {
        let (plan, explanation) = (&decision["plan"], &decision["plan"]["explanation"]);
        let (moves, splits) = (items(&plan["moves"]).len(), items(&plan["splits"]).len());
        json!([decision["id"], time(&decision["at"]), explanation["policy"], moves, splits, explanation["blocked"]])
    };
    table_of(decisions, row, &DECISION_COLUMNS)
}

fn actions(actions: &Value) -> String {
    let row = |action: &Value| {
        let mut row = action.as_object().cloned().unwrap_or_default();
        row.insert("at".to_owned(), time(&action["at"]));
        Value::Object(row)
    };
    table_of(actions, row, &ACTION_COLUMNS)
}

fn why(why: &Value) -> String {
    let [bundle, owner, verdict] = ["bundle", "owner", "explanation"].map(|field| cell(&why[field]));
    let mut sections = vec![format!("bundle   {bundle}\nowner    {owner}\nverdict  {verdict}\n")];
    if !items(&why["limits"]).is_empty() {
        let row = |limit: &Value| json!([limit[0], limit[1].as_f64().map(|value| format!("{value:.4}"))]);
        sections.push(table_of(&why["limits"], row, &[("COMPARED", "/0"), ("VALUE", "/1")]));
    }
    if !items(&why["actions"]).is_empty() {
        sections.push(actions(&why["actions"]));
    }
    sections.join("\n")
}

fn dry_runs(runs: &Value) -> String {
    let row = |run: &Value| {
        let plan = &run["plan"];
        let (moves, splits) = (items(&plan["moves"]).len(), items(&plan["splits"]).len());
        let (before, after) = (&run["before"]["msgRate"], &run["after"]["msgRate"]);
        json!([run["policy"], moves, splits, before, after, plan["explanation"]["blocked"]])
    };
    let summary = table_of(runs, row, &DRY_RUN_COLUMNS);
    match items(runs) {
        [only] if !items(&only["plan"]["moves"]).is_empty() => format!("{summary}\n{}", moves(&only["plan"])),
        _ => summary,
    }
}

fn moves(plan: &Value) -> String {
    table(items(&plan["moves"]), &MOVE_COLUMNS)
}

fn table_of(array: &Value, row: impl Fn(&Value) -> Value, columns: &[Column]) -> String {
    table(&items(array).iter().map(row).collect::<Vec<_>>(), columns)
}

fn time(millis: &Value) -> Value {
    millis.as_u64().map(timestamp).into()
}

/// The contents of the two files of an exported trace.
#[derive(Deserialize)]
struct Export {
    scenario: String,
    trace: String,
}

fn save(export: &Export, directory: &Path) -> Result<Output, Failure> {
    let scenario = directory.join("scenario.toml");
    fs::create_dir_all(directory)
        .and_then(|()| fs::write(directory.join("trace.csv"), &export.trace))
        .and_then(|()| fs::write(&scenario, &export.scenario))
        .map_err(|cause| Failure::System { what: "write the trace", cause })?;
    let scenario = scenario.display().to_string();
    let text = format!("Saved. To compare policies on it: plerion simulate {scenario}\n");
    Ok(Output::Either { json: json!({ "scenario": scenario }), text })
}
