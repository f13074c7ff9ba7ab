//! `plerion initialize-cluster-metadata`: what a cluster has before its first broker starts.

use std::hash::{BuildHasher, Hasher, RandomState};

use clap::Args;
use plerion_bookkeeper::directory::Directory;
use plerion_metadata::{SharedMetadataStore, StoreOptions, StoreUrl};
use plerion_resources::{Bootstrap, ClusterData, Resources};

use crate::failure::Failure;
use crate::shared::{self, ServiceUri};

/// Arguments of `plerion initialize-cluster-metadata`, named as Pulsar names them.
#[derive(Debug, Args)]
pub(crate) struct InitializeArguments {
    /// The cluster's name, which every broker is given as clusterName.
    #[arg(short, long, visible_short_alias = 'n')]
    cluster: String,

    /// The metadata store, such as zk:HOST:PORT; also as -md.
    #[arg(long, visible_alias = "zookeeper", value_name = "URL")]
    metadata_store: String,

    /// TLS and login settings for ZooKeeper or etcd, as in metadataStoreConfigPath; also -mscp.
    #[arg(long, value_name = "FILE")]
    metadata_store_config_path: Option<String>,

    /// Must equal --metadata-store; also as -cms.
    #[arg(long, visible_alias = "configuration-store", value_name = "URL")]
    configuration_metadata_store: Option<String>,

    /// The cluster's admin API URL; also as -uw.
    #[arg(long, value_name = "URL")]
    web_service_url: Option<String>,

    /// As --web-service-url, over TLS; also as -tw.
    #[arg(long, value_name = "URL")]
    web_service_url_tls: Option<String>,

    /// The cluster's broker service URL; also as -ub.
    #[arg(long, value_name = "URL")]
    broker_service_url: Option<String>,

    /// As --broker-service-url, over TLS; also as -tb.
    #[arg(long, value_name = "URL")]
    broker_service_url_tls: Option<String>,

    /// Number of bundles in the default namespaces; also as -bn.
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=4096))]
    default_namespace_bundle_number: u32,
}

/// Pulsar's short spellings of several letters, and what they stand for.
pub(crate) const SPELLINGS: [(&str, &str); 9] = [
    ("-md", "--metadata-store"),
    ("-zk", "--metadata-store"),
    ("-mscp", "--metadata-store-config-path"),
    ("-cms", "--configuration-metadata-store"),
    ("-uw", "--web-service-url"),
    ("-tw", "--web-service-url-tls"),
    ("-ub", "--broker-service-url"),
    ("-tb", "--broker-service-url-tls"),
    ("-bn", "--default-namespace-bundle-number"),
];

/// Makes what is not there yet. What is there stays, but for the cluster's URLs.
pub(crate) fn run(arguments: &InitializeArguments) -> Result<String, Failure> {
    let url: StoreUrl = arguments.metadata_store.parse()?;
    if !url.is_shared() {
        return Err(Failure::MetadataNotShared(url));
    }
    if let Some(other) = &arguments.configuration_metadata_store {
        let other: StoreUrl = other.parse()?;
        if other != url {
            return Err(Failure::ConfigurationStore(other));
        }
    }
    let connector =
        shared::secured_connector(StoreOptions::default(), arguments.metadata_store_config_path.as_deref())?;
    crate::server::runtime()?.block_on(async {
        let store = connector.open(&url).await?;
        let (tree, root) = ServiceUri::beside(&url).open(&connector).await?;
        initialize(arguments, &store, &Directory::new(tree, &root)).await?;
        Ok(format!("cluster {} is in {url}\n", arguments.cluster))
    })
}

async fn initialize(
    arguments: &InitializeArguments,
    store: &SharedMetadataStore,
    bookies: &Directory,
) -> Result<(), Failure> {
    plerion_binding::reject_pulsar_root(&**store).await?;
    bookies.initialize(&uuid()).await?;
    let urls = ClusterData {
        service_url: arguments.web_service_url.clone(),
        service_url_tls: arguments.web_service_url_tls.clone(),
        broker_service_url: arguments.broker_service_url.clone(),
        broker_service_url_tls: arguments.broker_service_url_tls.clone(),
        ..ClusterData::default()
    };
    let first =
        Bootstrap { bundles: arguments.default_namespace_bundle_number, ..Bootstrap::new(&arguments.cluster, urls) };
    first.run(&Resources::new(store)).await?;
    Ok(())
}

/// A random UUID (RFC 9562, version 4).
fn uuid() -> String {
    let half = || u128::from(RandomState::new().build_hasher().finish());
    let random = half() << 64 | half();
    let number = random & !(0xf << 76) & !(0x3 << 62) | (0x4 << 76) | (0x2 << 62);
    let digits = format!("{number:032x}");
    [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]].join("-")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use plerion_metadata::MemoryStore;

    use super::*;

    #[test]
    fn identities_are_random_uuids() {
        let (one, other) = (uuid(), uuid());
        assert_ne!(one, other);
        assert_eq!(one.len(), 36);
        assert_eq!(&one[14..15], "4");
        assert!(matches!(&one[19..20], "8" | "9" | "a" | "b"), "{one}");
    }

    #[tokio::test]
    async fn a_cluster_is_made_once_and_keeps_its_identity() {
        let store: SharedMetadataStore = Arc::new(MemoryStore::new());
        let bookies = Directory::new(store.clone(), "/ledgers");
        let mut arguments = InitializeArguments {
            cluster: "c1".into(),
            metadata_store: "zk:a:2181".into(),
            metadata_store_config_path: None,
            configuration_metadata_store: None,
            web_service_url: Some("http://a:8080".into()),
            web_service_url_tls: None,
            broker_service_url: Some("pulsar://a:6650".into()),
            broker_service_url_tls: None,
            default_namespace_bundle_number: 8,
        };
        initialize(&arguments, &store, &bookies).await.expect("made");
        let identity = store.get("/ledgers/INSTANCEID").await.expect("readable").expect("there").value;
        arguments.web_service_url = Some("http://b:8080".into());
        initialize(&arguments, &store, &bookies).await.expect("made again");
        let again = store.get("/ledgers/INSTANCEID").await.expect("readable").expect("there").value;
        assert_eq!(identity, again);
        let cluster = store.get("/admin/clusters/c1").await.expect("readable").expect("there").value;
        let cluster: serde_json::Value = serde_json::from_slice(&cluster).expect("JSON");
        assert_eq!(cluster["serviceUrl"], "http://b:8080");
        assert_eq!(cluster["brokerServiceUrl"], "pulsar://a:6650");
        for path in ["/ledgers/LAYOUT", "/ledgers/cookies", "/admin/policies/public/default"] {
            assert!(store.exists(path).await.expect("readable"), "{path}");
        }
    }
}
