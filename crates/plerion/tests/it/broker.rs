//! `plerion broker` and what is around it: what is refused before anything is reached.

use crate::process::{finish, plerion};

#[test]
fn what_others_could_not_take_over_is_refused_with_the_reason() {
    let zookeeper = "metadataStoreUrl=zk:127.0.0.1:1";
    for (arguments, part) in [
        (&["broker"][..], "metadataStoreUrl is not set"),
        (&["broker", "--set", "metadataStoreUrl=embedded:"], "serves one process only"),
        (&["broker", "--set", "metadataStoreUrl=memory:"], "serves one process only"),
        (&["broker", "--set", zookeeper, "--set", "ledgerStore=embedded"], "cannot be shared between brokers"),
        (&["broker", "--set", "managedLedgerDefaultAckQuorum=3"], "managedLedgerDefaultAckQuorum = 3 is greater than"),
        (&["standalone", "--set", zookeeper], "use `plerion broker`"),
        (&["initialize-cluster-metadata", "-c", "c1", "-md", "embedded:"], "serves one process only"),
        (
            &["initialize-cluster-metadata", "-c", "c1", "-md", "zk:a:1", "-cms", "zk:b:1"],
            "must equal the metadata store",
        ),
        (&["admin", "metadata", "ls", "/", "--set", "metadataStoreUrl=memory:"], "serves one process only"),
        (&["admin", "ledgers", "a/b", "--set", zookeeper], "invalid topic name `a/b`"),
    ] {
        let (code, _, error) = finish(plerion(arguments));
        assert_eq!(code, 2, "{arguments:?}: {error}");
        assert!(error.contains(part), "{part}\nnot in\n{error}");
    }
}

#[test]
fn the_metadata_of_a_standalone_broker_is_read() {
    let dir = tempfile::TempDir::new().expect("a directory");
    let (broker, _) = crate::process::Broker::start(dir.path(), &[]);
    let data = format!("dataDirectory={}", dir.path().display());
    let (code, _, error) = finish(plerion(&["admin", "metadata", "ls", "/admin/clusters", "--set", &data]));
    assert_eq!(code, 3, "a broker uses it: {error}");
    assert_eq!(broker.end("TERM"), Some(0));
    let (code, names, error) = finish(plerion(&["admin", "metadata", "ls", "/admin/clusters", "--set", &data]));
    assert_eq!((code, names.as_str()), (0, "standalone\n"), "{error}");
    let (code, row, _) = finish(plerion(&["admin", "metadata", "get", "/admin/clusters/standalone", "--set", &data]));
    assert_eq!(code, 0);
    assert!(row.contains("brokerServiceUrl"), "{row}");
    let (code, _, error) = finish(plerion(&["admin", "metadata", "get", "/nothing", "--set", &data]));
    assert_eq!(code, 1);
    assert!(error.contains("no metadata record at /nothing"), "{error}");
}
