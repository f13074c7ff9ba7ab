//! `plerion admin tenants`.

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::rest::{ApiPath, Client, long_config_file};

/// Commands about tenants.
#[derive(Debug, Subcommand)]
pub(super) enum Tenants {
    /// List the tenants.
    List,
    /// Show a tenant's admin roles and allowed clusters.
    Get { tenant: String },
    /// Create a tenant; by default it may use every cluster.
    Create(Definition),
    /// Change a tenant; omitted options are kept.
    Update(Definition),
    /// Delete a tenant.
    Delete {
        tenant: String,
        /// Also delete its namespaces and their topics.
        #[arg(short, long)]
        force: bool,
    },
}

#[derive(Debug, Args)]
#[command(arg = long_config_file())]
pub(super) struct Definition {
    tenant: String,
    /// Comma-separated roles that administer the tenant.
    #[arg(short = 'r', long, value_name = "ROLES", value_delimiter = ',')]
    admin_roles: Option<Vec<String>>,
    /// Comma-separated clusters that the tenant may use.
    #[arg(short = 'c', long, value_name = "CLUSTERS", value_delimiter = ',')]
    allowed_clusters: Option<Vec<String>>,
}

impl Tenants {
    pub(super) fn run(&self, client: &Client) -> Result<Value, Failure> {
        let tenants = ApiPath::admin("tenants");
        match self {
            Self::List => client.get(&tenants),
            Self::Get { tenant } => client.get(&tenants.join(tenant)),
            Self::Create(definition) => {
                let clusters: Value = client.get(&ApiPath::admin("clusters"))?;
                let defaults = json!({ "adminRoles": [], "allowedClusters": clusters });
                client.put(&tenants.join(&definition.tenant), &definition.applied_to(&defaults))
            }
            Self::Update(definition) => {
                let path = tenants.join(&definition.tenant);
                client.post(&path, &definition.applied_to(&client.get(&path)?))
            }
            Self::Delete { tenant, force } => client.delete(&tenants.join(tenant).query("force", force)),
        }
    }
}

impl Definition {
    fn applied_to(&self, base: &Value) -> Value {
        let fields = [("adminRoles", &self.admin_roles), ("allowedClusters", &self.allowed_clusters)];
        let list = |names: &Vec<String>| names.iter().filter(|name| !name.is_empty()).cloned().collect::<Value>();
        fields
            .into_iter()
            .map(|(field, given)| (field, given.as_ref().map_or_else(|| base[field].clone(), list)))
            .collect()
    }
}
