//! Dynamic configuration commands, available below both `plerion admin` and `plerion admin brokers`.

use clap::Subcommand;
use serde_json::Value;

use crate::failure::Failure;
use crate::output::Output;
use crate::rest::{ApiPath, Client, long_config_file};

/// Commands about settings that can change at run time.
#[derive(Debug, Subcommand)]
pub(super) enum DynamicConfig {
    /// Override a setting on every broker; the override survives restarts.
    #[command(name = "update-dynamic-config", arg = long_config_file())]
    Update {
        /// The setting.
        #[arg(short, long, value_name = "KEY")]
        config: String,
        /// Its new value.
        #[arg(short, long, allow_negative_numbers = true)]
        value: String,
    },
    /// Remove an override; each broker returns to the value it started with.
    #[command(name = "delete-dynamic-config", arg = long_config_file())]
    Delete {
        /// The setting.
        #[arg(short, long, value_name = "KEY")]
        config: String,
    },
    /// Show the overrides.
    #[command(name = "get-all-dynamic-config")]
    GetAll,
    /// List the settings that can be overridden.
    #[command(name = "list-dynamic-config")]
    List,
    /// Show every setting in effect on the broker.
    #[command(name = "get-runtime-config")]
    GetRuntime,
}

impl DynamicConfig {
    pub(super) fn run(&self, client: &Client) -> Result<Output, Failure> {
        let path = ApiPath::admin("brokers/configuration");
        Ok(match self {
            Self::Update { config, value } => {
                // A path segment cannot be empty; the broker trims the blank.
                let value = if value.is_empty() { " " } else { value };
                client.post(&path.join(config).join(value), &Value::Null)?.into()
            }
            Self::Delete { config } => client.delete(&path.join(config))?.into(),
            Self::GetAll => Output::Json(client.get(&path.join("values"))?),
            Self::List => client.get::<Value>(&path)?.into(),
            Self::GetRuntime => Output::Json(client.get(&path.join("runtime"))?),
        })
    }
}
