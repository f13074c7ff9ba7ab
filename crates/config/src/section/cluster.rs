//! The cluster, its metadata and its tenants.

use std::time::Duration;

use crate::key::declare;
use crate::kind::number::{Count, Millis, OrNone};
use crate::kind::{MetadataUrl, Name, OrEmpty, Switch, Text};

declare! {
    /// The cluster, its metadata and its tenants.
    pub struct Cluster, "Cluster and tenants";

    /// Name of the cluster.
    "clusterName" => name: String as Name = "standalone";

    /// URL of the metadata store. Clustered brokers share one on ZooKeeper or etcd. Empty or `embedded:` selects the
    /// store in the data directory, for `plerion standalone` only.
    "metadataStoreUrl" => metadata_store: Option<String> as MetadataUrl = "";

    /// A file with TLS and login settings for the metadata store; certificates are PEM. ZooKeeper: zookeeper.client.secure,
    /// zookeeper.ssl.trustStore.location, zookeeper.ssl.keyStore.location, auth.digest, ledgers.acl. etcd: useTls,
    /// tlsTrustCertsFilePath, tlsCertificateFilePath, tlsKeyFilePath, authority, username, password, quotaBackendBytes.
    "metadataStoreConfigPath" => metadata_store_configuration: Option<String> as OrEmpty<Text> = "";

    /// Metadata session timeout. The topics of an unreachable host are unavailable for this long.
    "metadataStoreSessionTimeoutMillis" => metadata_session_timeout: Duration as Millis[1_000..=3_600_000] = "6000";

    /// Default number of bundles in a new namespace.
    "defaultNumberOfNamespaceBundles" => default_bundles: u32 as Count[1..=4096] = "4", dynamic;

    /// Maximum number of tenants.
    "maxTenants" => max_tenants: Option<u32> as OrNone<Count> = "0", dynamic;

    /// Maximum number of namespaces per tenant.
    "maxNamespacesPerTenant" => max_namespaces_per_tenant: Option<u32> as OrNone<Count> = "0", dynamic;

    /// Whether a tenant may be force-deleted with all its namespaces.
    "forceDeleteTenantAllowed" => force_delete_tenant: bool as Switch = "false", dynamic;

    /// Whether a namespace may be force-deleted with all its topics.
    "forceDeleteNamespaceAllowed" => force_delete_namespace: bool as Switch = "false", dynamic;
}
