//! `plerion admin ns-isolation-policy`.

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::clusters;
use crate::failure::Failure;
use crate::output::{Column, Output};
use crate::rest::Client;
use crate::values::key_value;

const BROKER_COLUMNS: [Column; 4] = [
    ("BROKER", "/brokerName"),
    ("POLICY", "/policyName"),
    ("PRIMARY", "/isPrimary"),
    ("NAMESPACES", "/namespaceRegex"),
];

/// Commands about namespace isolation policies.
#[derive(Debug, Subcommand)]
pub(super) enum Isolation {
    /// List a cluster's isolation policies.
    List { cluster: String },
    /// Show an isolation policy.
    Get { cluster: String, policy: String },
    /// Create or replace an isolation policy.
    Set {
        cluster: String,
        policy: String,
        #[command(flatten)]
        definition: Definition,
    },
    /// Delete an isolation policy.
    Delete { cluster: String, policy: String },
    /// List the brokers with the policies that apply to them.
    Brokers { cluster: String },
    /// Show the policy that applies to one broker.
    Broker {
        cluster: String,
        /// The broker ID.
        #[arg(long)]
        broker: String,
    },
}

#[derive(Debug, Args)]
pub(super) struct Definition {
    /// Comma-separated regular expressions for the isolated namespaces.
    #[arg(long, required = true, value_delimiter = ',')]
    namespaces: Vec<String>,
    /// Comma-separated regular expressions for the primary brokers.
    #[arg(long, required = true, value_delimiter = ',')]
    primary: Vec<String>,
    /// Comma-separated regular expressions for the failover brokers.
    #[arg(long, value_delimiter = ',')]
    secondary: Vec<String>,
    /// When the secondary brokers are used.
    #[arg(long, value_name = "TYPE", default_value = "min_available", value_parser = ["min_available"])]
    auto_failover_policy_type: String,
    /// Comma-separated parameters of the failover policy.
    #[arg(long, value_name = "KEY=VALUE", value_delimiter = ',', value_parser = key_value)]
    #[arg(default_value = "min_limit=1,usage_threshold=100")]
    auto_failover_policy_params: Vec<(String, String)>,
    /// Which namespaces are unloaded so that the policy takes effect.
    #[arg(long, value_name = "SCOPE", default_value = "changed", value_parser = ["all_matching", "changed", "none"])]
    unload_scope: String,
}

impl Isolation {
    pub(super) fn run(&self, client: &Client) -> Result<Output, Failure> {
        let path = |cluster| clusters::path(cluster).join("namespaceIsolationPolicies");
        Ok(match self {
            Self::List { cluster } => Output::Json(client.get(&path(cluster))?),
            Self::Get { cluster, policy } => Output::Json(client.get(&path(cluster).join(policy))?),
            Self::Set { cluster, policy, definition } => {
                client.post(&path(cluster).join(policy), &definition.to_json())?.into()
            }
            Self::Delete { cluster, policy } => client.delete(&path(cluster).join(policy))?.into(),
            Self::Brokers { cluster } => Output::table(client.get(&path(cluster).join("brokers"))?, &BROKER_COLUMNS),
            Self::Broker { cluster, broker } => {
                client.get::<Value>(&path(cluster).join("brokers").join(broker))?.into()
            }
        })
    }
}

impl Definition {
    fn to_json(&self) -> Value {
        let parameters: Value = self.auto_failover_policy_params.iter().cloned().collect();
        json!({
            "namespaces": self.namespaces,
            "primary": self.primary,
            "secondary": self.secondary,
            "auto_failover_policy": { "policy_type": self.auto_failover_policy_type, "parameters": parameters },
            "unload_scope": self.unload_scope,
        })
    }
}
