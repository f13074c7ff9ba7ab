//! The cluster, its metadata and its tenants.

use std::time::Duration;

use crate::key::declare;
use crate::kind::number::{Count, Millis, OrNone};
use crate::kind::{MetadataUrl, Name, OrEmpty, Switch, Text};

declare! {
    /// The cluster, its metadata and its tenants.
    pub struct Cluster, "Cluster and tenants";

    /// The cluster's name, which namespaces list under their replication clusters.
    "clusterName" => name: String as Name = "standalone";

    /// Where metadata is kept. Nothing and `embedded:` are the store within the data directory, which serves `plerion
    /// standalone` only; brokers of a cluster share one on ZooKeeper or etcd.
    "metadataStoreUrl" => metadata_store: Option<String> as MetadataUrl = "";

    /// A file with TLS and login settings for the metadata store; certificates are PEM. ZooKeeper: zookeeper.client.secure,
    /// zookeeper.ssl.trustStore.location, zookeeper.ssl.keyStore.location, auth.digest, ledgers.acl. etcd: useTls,
    /// tlsTrustCertsFilePath, tlsCertificateFilePath, tlsKeyFilePath, authority, username, password, quotaBackendBytes.
    "metadataStoreConfigPath" => metadata_store_configuration: Option<String> as OrEmpty<Text> = "";

    /// How long the servers of a shared metadata store wait for a silent broker before they take it for dead. So long the
    /// topics of a host that is lost are not served.
    "metadataStoreSessionTimeoutMillis" => metadata_session_timeout: Duration as Millis[1_000..=3_600_000] = "6000";

    /// Bundles that a namespace is divided into when its creator does not say.
    "defaultNumberOfNamespaceBundles" => default_bundles: u32 as Count[1..=4096] = "4", dynamic;

    /// How many tenants there may be.
    "maxTenants" => max_tenants: Option<u32> as OrNone<Count> = "0", dynamic;

    /// How many namespaces a tenant may have.
    "maxNamespacesPerTenant" => max_namespaces_per_tenant: Option<u32> as OrNone<Count> = "0", dynamic;

    /// Whether a tenant may be deleted together with what is in it.
    "forceDeleteTenantAllowed" => force_delete_tenant: bool as Switch = "false", dynamic;

    /// Whether a namespace may be deleted together with what is in it.
    "forceDeleteNamespaceAllowed" => force_delete_namespace: bool as Switch = "false", dynamic;
}
