//! `plerion admin brokers`.

use std::collections::BTreeMap;

use clap::Subcommand;
use serde_json::{Value, json};

use super::clusters::local_cluster;
use super::dynamic_config::DynamicConfig;
use crate::failure::Failure;
use crate::output::{Column, Format, Output, cell, items};
use crate::rest::{ApiPath, Client};

const BROKER_COLUMNS: [Column; 3] = [("broker", "/broker"), ("bundles", "/bundles"), ("", "/notes")];
const MOVE_COLUMNS: [Column; 5] =
    [("bundle", "/bundle"), ("from", "/from"), ("to", "/to"), ("step", "/step"), ("ms", "/millis")];

/// Commands about brokers.
#[derive(Debug, Subcommand)]
pub(super) enum Brokers {
    /// List the brokers with their bundle counts; mark the leader and cordoned brokers.
    List {
        /// The cluster [default: the broker's own].
        cluster: Option<String>,
    },
    /// Show the leader.
    LeaderBroker,
    /// Check that the broker can store and read a message.
    Healthcheck,
    /// Show the broker's version.
    Version,
    /// Stop assigning bundles to a broker until it restarts; it keeps the bundles it owns.
    Cordon {
        /// The broker ID, as shown by `list`.
        broker: String,
    },
    /// Resume assigning bundles to a broker.
    Uncordon {
        /// The broker ID.
        broker: String,
    },
    /// Drain and stop the broker at --admin-url.
    Shutdown,
    /// List the bundle moves in progress.
    Moves,
    /// Cancel a move in progress; the bundle stays with its owner.
    Cancel {
        /// The bundle, as shown by `moves`.
        bundle: String,
    },
    #[command(flatten)]
    DynamicConfig(DynamicConfig),
}

impl Brokers {
    /// Runs the command. `format` is the one the user chose explicitly, if any.
    pub(super) fn run(&self, client: &Client, format: Option<Format>) -> Result<Output, Failure> {
        let brokers = ApiPath::admin("brokers");
        let cordon =
            |broker| Ok::<_, Failure>(brokers.clone().join(local_cluster(client)?).join(broker).join("cordon"));
        Ok(match self {
            Self::List { cluster } => listing(list(client, cluster.clone())?, &BROKER_COLUMNS, format),
            Self::Moves => listing(client.get(&brokers.join("moves"))?, &MOVE_COLUMNS, format),
            Self::LeaderBroker => client.get::<Value>(&brokers.join("leaderBroker"))?.into(),
            Self::Healthcheck => Output::text(client.get_text(&brokers.join("health"))? + "\n"),
            Self::Version => Output::text(client.get_text(&brokers.join("version"))? + "\n"),
            Self::Cordon { broker } => client.put(&cordon(broker)?, &Value::Null)?.into(),
            Self::Uncordon { broker } => client.delete(&cordon(broker)?)?.into(),
            Self::Shutdown => client.post(&brokers.join("shutdown"), &Value::Null)?.into(),
            Self::Cancel { bundle } => {
                client.delete(&ApiPath::admin("namespaces").join_all(bundle).join("unload"))?.into()
            }
            Self::DynamicConfig(command) => command.run(client)?,
        })
    }
}

fn list(client: &Client, cluster: Option<String>) -> Result<Value, Failure> {
    let cluster = ApiPath::admin("brokers").join(cluster.map_or_else(|| local_cluster(client), Ok)?);
    let leader: Value = client.get(&ApiPath::admin("brokers/leaderBroker"))?;
    let cordoned: Vec<String> = client.get(&ApiPath::admin("brokers/cordoned"))?;
    let describe = |broker: String| {
        let owned: BTreeMap<String, Value> = client.get(&cluster.clone().join(&broker).join("ownedNamespaces"))?;
        let notes = [(leader["brokerId"] == *broker, "leads"), (cordoned.contains(&broker), "cordoned")];
        let notes: Vec<&str> = notes.into_iter().filter_map(|(applies, note)| applies.then_some(note)).collect();
        Ok(json!({ "broker": broker, "bundles": owned.len(), "notes": notes }))
    };
    client.get::<Vec<String>>(&cluster)?.into_iter().map(describe).collect()
}

/// In a pipe these listings default to tab-separated values rather than JSON, because scripts depend on that.
fn listing(rows: Value, columns: &[Column], format: Option<Format>) -> Output {
    if format.is_some() || Format::of_stdout() == Format::Table {
        return Output::table(rows, columns);
    }
    let line = |field: &dyn Fn(&Column) -> String| columns.iter().map(field).collect::<Vec<_>>().join("\t") + "\n";
    let mut text = line(&|(heading, _)| (*heading).to_owned());
    text.extend(
        items(&rows).iter().map(|row| line(&|(_, pointer)| row.pointer(pointer).map(cell).unwrap_or_default())),
    );
    Output::text(text)
}
