//! Production set-ups: login, the tree shared with bookies, and large directories.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use plerion_metadata::{
    Connector, Error, EtcdConfig, Expect, MemoryStore, RebasedStore, SharedMetadataStore, StoreOptions, StoreUrl,
    ZookeeperSecurity,
};
use tempfile::NamedTempFile;

use crate::cluster::proxy::Proxy;
use crate::cluster::server::Server;
use crate::cluster::{Cluster, put, put_if, soon, value};
use crate::etcd::{post, post_with};

fn file(text: &str) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    file
}

fn connector(config: &str) -> Connector {
    let config = file(config);
    let zookeeper = ZookeeperSecurity::from_file(config.path()).unwrap();
    let options = StoreOptions { zookeeper, session_timeout: Duration::from_secs(30), ..StoreOptions::default() };
    Connector::new(options).with_etcd(EtcdConfig::from_file(config.path()).unwrap())
}

async fn shared_zookeeper() -> (StoreUrl, SharedMetadataStore) {
    let Cluster::Zookeeper(address) = Cluster::zookeeper().await else { unreachable!() };
    let url = StoreUrl::Zookeeper(address);
    let anonymous = connector("").open(&url).await.unwrap();
    (url, anonymous)
}

#[tokio::test]
async fn rebased_store_shifts_every_revision() {
    let plain: SharedMetadataStore = Arc::new(MemoryStore::new());
    let store: SharedMetadataStore = Arc::new(RebasedStore::new(plain.clone(), 1_000));
    let mut watch = store.watch("/a").await.unwrap();
    let stat = put(&store, "/a", "x").await.stat;
    let expected = plain.get("/a").await.unwrap().unwrap().stat.modified + 1_000;
    assert_eq!([stat.created, stat.modified, watch.next().await.unwrap().revision], [expected; 3]);
    assert_eq!(store.get("/a").await.unwrap().unwrap().stat, stat);
    assert_eq!(store.scan("/", None, 1).await.unwrap()[0].1.stat, stat);
    assert_eq!(store.scan_pages("/", 1).try_concat().await.unwrap()[0].1.stat, stat);
}

#[tokio::test]
async fn incomplete_etcd_security_settings_are_rejected() {
    for (config, expected) in [
        ("useTls: true", "requires tlsTrustCertsFilePath"),
        ("useTls: yes", "true or false"),
        ("tlsTrustCertsFilePath: /no/such/file", "failed to read /no/such/file"),
        ("username: a", "set together"),
        ("quotaBackendBytes: 2G", "must be a number"),
    ] {
        let error = EtcdConfig::from_file(file(config).path()).unwrap_err().to_string();
        assert!(error.contains(expected), "{config}: {error}");
    }
    let (authority, listener) = (file(""), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let tls = format!("tlsTrustCertsFilePath: {}", authority.path().display());
    for (config, scheme) in [(tls.as_str(), "http"), ("", "https")] {
        let url = format!("etcd:{scheme}://{}", listener.local_addr().unwrap()).parse().unwrap();
        let error = connector(config).open(&url).await.err().unwrap().to_string();
        assert!(error.contains("must be used together"), "{error}");
    }
    assert!(!format!("{:?}", connector("username: a\npassword: hunter2")).contains("hunter2"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcd_login_is_renewed_when_the_token_becomes_invalid() {
    let server = Server::etcd();
    let url = format!("etcd:127.0.0.1:{}", server.port).parse().unwrap();
    let anonymous = connector("").open(&url).await.unwrap();
    post(server.port, "auth/user/add", r#"{"name":"root","password":"a:b"}"#).await;
    post(server.port, "auth/role/add", r#"{"name":"root"}"#).await;
    post(server.port, "auth/user/grant", r#"{"user":"root","role":"root"}"#).await;
    post(server.port, "auth/enable", "{}").await;
    assert!(anonymous.get("/a").await.is_err());
    let error = connector("username: root\npassword: wrong").open(&url).await.err().unwrap();
    assert!(error.to_string().contains("authentication failed"), "{error}");

    let store = connector("username: root\npassword: \"a:b\"").open(&url).await.unwrap();
    let mut watch = store.watch("/a").await.unwrap();
    // Setting a password revokes the user's tokens.
    let response = post(server.port, "auth/authenticate", r#"{"name":"root","password":"a:b"}"#).await;
    let token = response.split_once(r#""token":""#).unwrap().1.split('"').next().unwrap();
    let header = format!("Authorization: {token}\r\n");
    post_with(server.port, "auth/user/changepw", &header, r#"{"name":"root","password":"a:b"}"#).await;
    let written = put(&store, "/a", "x").await;
    assert_eq!(soon(watch.next()).await.unwrap().revision, written.stat.modified);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcd_ledger_tree_uses_plain_paths_and_pulsars_counter() {
    let server = Server::etcd();
    let url = format!("etcd:127.0.0.1:{}", server.port).parse().unwrap();
    let tree = connector("").open_ledger_tree(&url, "/t").await.unwrap();
    let mut watch = tree.watch("/t/a").await.unwrap();
    put(&tree, "/t/a-b", "x").await;
    // The key `/t/a/1` and the value `x`, in base64.
    post(server.port, "kv/put", r#"{"key":"L3QvYS8x","value":"eA=="}"#).await;
    assert_eq!(soon(watch.next()).await.unwrap().path, "/t/a/1");
    assert_eq!(value(&tree, "/t/a/1").await.as_deref(), Some("x"));
    assert_eq!(tree.children("/t").await.unwrap(), ["a", "a-b"]);
    assert_eq!(tree.children_page("/t", Some("a"), 5).await.unwrap(), ["a-b"]);
    let scanned = tree.scan_pages("/t", 1).try_concat().await.unwrap();
    assert!(scanned.iter().map(|(path, _)| path).eq(["/t/a/1", "/t/a-b"]));

    let version = put(&tree, "/t/a", "").await.stat.version;
    assert_eq!(tree.draw("/t/a/ID-").await.unwrap(), format!("/t/a/ID-{:020}", version + 1));
    assert!(matches!(tree.delete("/t/a", Expect::Any).await, Err(Error::NotEmpty { .. })));
    assert!(connector("").open(&url).await.unwrap().children("/").await.unwrap().is_empty());
}

#[tokio::test]
#[ignore = "needs ZooKeeper"]
async fn zookeeper_ledger_tree_stays_accessible_to_bookies_when_brokers_log_in() {
    let (url, bookie) = shared_zookeeper().await;
    let broker = connector("auth.digest=broker:secret");
    put(&broker.open(&url).await.unwrap(), "/private", "x").await;
    assert!(bookie.get("/private").await.is_err());
    put(&broker.open_ledger_tree(&url, "/open").await.unwrap(), "/open/00/L1", "x").await;
    put(&bookie, "/open/00/L1", "repaired").await;

    let restricted = connector("auth.digest=broker:secret\nledgers.acl=ip:127.0.0.1:r");
    for (connector, path) in [(&restricted, "/closed/configured"), (&broker, "/closed/inherited")] {
        put(&connector.open_ledger_tree(&url, "/closed").await.unwrap(), path, "x").await;
        assert_eq!(value(&bookie, path).await.as_deref(), Some("x"));
        assert!(put_if(&bookie, path, "y", Expect::Any).await.is_err());
    }
    assert!(connector("ledgers.acl=bookie").open_ledger_tree(&url, "/open").await.is_err());
}

#[tokio::test]
#[ignore = "needs ZooKeeper"]
async fn zookeeper_rejects_oversized_paths_before_sending_them() {
    let (_, store) = shared_zookeeper().await;
    let path = format!("/{}", "x".repeat(1_100_000));
    assert!(matches!(store.get(&path).await, Err(Error::InvalidPath { .. })));
    assert!(matches!(put_if(&store, &path, "x", Expect::Any).await, Err(Error::InvalidPath { .. })));
}

/// `PLERION_LISTED_TOPICS=80000` runs this at full size.
#[tokio::test]
#[ignore = "needs ZooKeeper"]
async fn zookeeper_listing_traffic_is_linear() {
    let large = std::env::var("PLERION_LISTED_TOPICS").map_or(4_000, |count| count.parse().unwrap());
    let server = Server::zookeeper();
    server.ready().await;
    let proxy = Proxy::to(server.port).await;
    let store = &connector("").open(&format!("zk:127.0.0.1:{}", proxy.port).parse().unwrap()).await.unwrap();
    let mut traffic = Vec::new();
    for numbers in [0..large / 10, large / 10..large] {
        let count = numbers.end;
        let create = async |number| {
            put_if(store, &format!("/t/{number:040}"), "x", Expect::Absent).await.unwrap();
        };
        stream::iter(numbers).for_each_concurrent(200, create).await;
        proxy.take_bytes();
        assert_eq!(store.children("/t").await.unwrap().len(), count);
        let listed = proxy.take_bytes();
        assert_eq!(store.scan_pages("/t", 256).try_concat().await.unwrap().len(), count);
        traffic.push((listed, proxy.take_bytes()));
    }
    println!("bytes to (list, scan) {} and {large} records: {traffic:?}", large / 10);
    assert!(traffic[1].0 <= 12 * traffic[0].0 && traffic[1].1 <= 12 * traffic[0].1);
}
