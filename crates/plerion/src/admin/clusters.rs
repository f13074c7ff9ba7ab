//! `plerion admin clusters`.

use clap::{Args, Subcommand};
use serde_json::{Map, Value, json};

use crate::failure::Failure;
use crate::rest::{ApiPath, Client};

/// Commands about clusters.
#[derive(Debug, Subcommand)]
pub(super) enum Clusters {
    /// List the clusters.
    List,
    /// Show a cluster's service URLs.
    Get { cluster: String },
    /// Register a cluster.
    Create(Definition),
    /// Change a cluster's service URLs; omitted ones are kept.
    Update(Definition),
    /// Delete a cluster that no namespace uses.
    Delete { cluster: String },
    /// List a cluster's failure domains.
    ListFailureDomains { cluster: String },
    /// Show a failure domain.
    GetFailureDomain(Domain),
    /// Create or replace a failure domain.
    #[command(visible_alias = "update-failure-domain")]
    CreateFailureDomain {
        #[command(flatten)]
        domain: Domain,
        /// Comma-separated broker IDs.
        #[arg(long, value_delimiter = ',')]
        broker_list: Vec<String>,
    },
    /// Delete a failure domain.
    DeleteFailureDomain(Domain),
}

#[derive(Debug, Args)]
pub(super) struct Definition {
    cluster: String,
    /// Web service URL.
    #[arg(long)]
    url: Option<String>,
    /// Web service URL with TLS.
    #[arg(long)]
    url_secure: Option<String>,
    /// Broker service URL.
    #[arg(long)]
    broker_url: Option<String>,
    /// Broker service URL with TLS.
    #[arg(long)]
    broker_url_secure: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct Domain {
    cluster: String,
    /// The failure domain.
    #[arg(long)]
    domain_name: String,
}

impl Clusters {
    pub(super) fn run(&self, client: &Client) -> Result<Value, Failure> {
        match self {
            Self::List => client.get(&ApiPath::admin("clusters")),
            Self::Get { cluster } => client.get(&path(cluster)),
            Self::Create(definition) => client.put(&path(&definition.cluster), &definition.applied_to(Map::new())),
            Self::Update(definition) => {
                let path = path(&definition.cluster);
                client.post(&path, &definition.applied_to(client.get(&path)?))
            }
            Self::Delete { cluster } => client.delete(&path(cluster)),
            Self::ListFailureDomains { cluster } => client.get(&path(cluster).join("failureDomains")),
            Self::GetFailureDomain(domain) => client.get(&domain.path()),
            Self::CreateFailureDomain { domain, broker_list } => {
                client.post(&domain.path(), &json!({ "brokers": broker_list }))
            }
            Self::DeleteFailureDomain(domain) => client.delete(&domain.path()),
        }
    }
}

impl Definition {
    fn applied_to(&self, mut data: Map<String, Value>) -> Value {
        let urls = [
            ("serviceUrl", &self.url),
            ("serviceUrlTls", &self.url_secure),
            ("brokerServiceUrl", &self.broker_url),
            ("brokerServiceUrlTls", &self.broker_url_secure),
        ];
        data.extend(urls.into_iter().filter_map(|(field, url)| Some((field.to_owned(), url.clone()?.into()))));
        data.into()
    }
}

impl Domain {
    fn path(&self) -> ApiPath {
        path(&self.cluster).join("failureDomains").join(&self.domain_name)
    }
}

pub(super) fn path(cluster: &str) -> ApiPath {
    ApiPath::admin("clusters").join(cluster)
}

/// Returns the name of the cluster that the broker belongs to.
pub(super) fn local_cluster(client: &Client) -> Result<String, Failure> {
    let path = ApiPath::admin("brokers/configuration/runtime");
    let settings: Value = client.get(&path)?;
    settings["clusterName"].as_str().map(str::to_owned).ok_or_else(|| client.error(&path, "clusterName is missing"))
}
