//! `plerion admin schemas`.

use clap::{Args, Subcommand};
use plerion_resources::names::TopicName;
use serde_json::Value;

use crate::failure::Failure;
use crate::rest::{ApiPath, Client};
use crate::values;

/// Commands about schemas.
#[derive(Debug, Subcommand)]
pub(super) enum Schemas {
    /// Show a topic's latest schema.
    Get {
        topic: TopicName,
        /// Show this version instead.
        #[arg(short, long)]
        version: Option<u64>,
        /// Show all versions.
        #[arg(short, long, conflicts_with = "version")]
        all_version: bool,
    },
    /// Add a schema version.
    Upload(Definition),
    /// Check whether a schema is compatible with the topic's.
    Compatibility(Definition),
    /// Delete a topic's schema.
    Delete {
        topic: TopicName,
        /// Erase all versions instead of marking the schema as deleted.
        #[arg(short, long)]
        force: bool,
    },
}

#[derive(Debug, Args)]
pub(super) struct Definition {
    topic: TopicName,
    /// JSON file with the fields type, schema and properties.
    #[arg(short = 'f', long = "filename", value_name = "FILE", value_parser = values::json_file)]
    schema: Value,
}

impl Schemas {
    pub(super) fn run(&self, client: &Client) -> Result<Value, Failure> {
        let path = |topic: &TopicName, resource: &str| {
            ApiPath::admin("schemas").join_all(topic.namespace().as_str()).join(topic.local_name()).join(resource)
        };
        match self {
            Self::Get { topic, version: Some(version), .. } => client.get(&path(topic, "schema").join(version)),
            Self::Get { topic, all_version: true, .. } => client.get(&path(topic, "schemas")),
            Self::Get { topic, .. } => client.get(&path(topic, "schema")),
            Self::Upload(Definition { topic, schema }) => client.post(&path(topic, "schema"), schema),
            Self::Compatibility(Definition { topic, schema }) => client.post(&path(topic, "compatibility"), schema),
            Self::Delete { topic, force } => client.delete(&path(topic, "schema").query("force", force)),
        }
    }
}
