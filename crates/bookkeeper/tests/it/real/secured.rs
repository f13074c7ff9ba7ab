//! TLS and authentication.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use plerion_bookkeeper::net::{Login, Security, Tls};
use plerion_ledger::AppendError;
use plerion_metadata::{ZookeeperOptions, ZookeeperSecurity, ZookeeperStore};

use super::cluster::{Cluster, cluster};
use super::{LONG, create};
use crate::store::{append, expected, read_all, run_for};

fn certify(dir: &Path) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../metadata/tests/engines/certificates");
    assert!(Command::new(script).arg(dir.join("tls")).status().unwrap().success());
}

fn tls(dir: &Path) -> Tls {
    let read = |name: &str| std::fs::read(dir.join("tls").join(name)).unwrap();
    Tls::new(&read("ca.pem"), Some((&read("client.pem"), &read("client.key")))).unwrap()
}

fn login(password: &str) -> Option<Login> {
    Some(Login { user: "plerion".into(), password: password.into() })
}

/// C5: ZooKeeper and a bookie over TLS, with certificates on both sides, and SASL with the bookie.
#[test]
#[ignore = "needs real bookies: tests/engines/run"]
fn c5_tls_and_authentication() {
    let cluster = Cluster::start(1, certify);
    let file = cluster.dir().join("client.cfg");
    let tls_dir = cluster.dir().join("tls");
    let settings = [
        "zookeeper.client.secure=true".to_owned(),
        format!("zookeeper.ssl.trustStore.location={}", tls_dir.join("ca.pem").display()),
        format!("zookeeper.ssl.keyStore.location={}", tls_dir.join("client.all.pem").display()),
    ];
    std::fs::write(&file, settings.join("\n")).unwrap();
    run_for(LONG, async {
        let security = ZookeeperSecurity::from_file(&file).unwrap();
        let options = ZookeeperOptions { security, ..ZookeeperOptions::default() };
        let metadata = ZookeeperStore::connect(&cluster.secure_zookeeper(), &options).await.unwrap();
        let metadata: plerion_metadata::SharedMetadataStore = Arc::new(metadata);
        let with = |tls: Option<Tls>, login: Option<Login>| {
            let metadata = Arc::clone(&metadata);
            let cluster = &cluster;
            async move {
                let security = Security { tls, login };
                cluster.store_on(metadata, (1, 1, 1), |config| config.connections.security = security.clone()).await
            }
        };
        for tls in [Some(tls(cluster.dir())), None] {
            let store = with(tls, login("secret")).await;
            let shard = store.shard();
            let (mut writer, _) = create(&shard).await;
            let ledger = writer.ledger();
            append(&mut *writer, 0..100);
            assert_eq!(writer.close().await.unwrap().last, Some(99));
            assert_eq!(read_all(&shard, ledger, 99).await, expected(100));
        }
        // A wrong password, and none.
        for login in [login("other"), None] {
            let store = with(Some(tls(cluster.dir())), login).await;
            let shard = store.shard();
            let (mut writer, sink) = create(&shard).await;
            append(&mut *writer, 0..100);
            let error = sink.error().await;
            assert!(matches!(error, AppendError::Indeterminate { .. }));
            assert!(error.to_string().contains("credentials"), "{error}");
            let bookies = store.metrics().bookies();
            let attempts = bookies[0].1.failed_connections.load(std::sync::atomic::Ordering::Relaxed);
            assert!(attempts <= 2, "tried {attempts} times");
        }
    });
}

/// C5: nothing is told to bookies without TLS when it is asked for.
#[test]
#[ignore = "needs real bookies: tests/engines/run"]
fn c5_a_bookie_without_tls_is_not_trusted() {
    let dir = tempfile::tempdir().unwrap();
    certify(dir.path());
    let cluster = cluster();
    run_for(LONG, async {
        let security = Security { tls: Some(tls(dir.path())), login: None };
        let store = cluster.store_with((5, 5, 3), |config| config.connections.security = security.clone()).await;
        let shard = store.shard();
        let (mut writer, sink) = create(&shard).await;
        append(&mut *writer, 0..1);
        let error = sink.error().await.to_string();
        assert!(error.contains("not enough bookies") && error.contains("TLS"), "{error}");
    });
}
