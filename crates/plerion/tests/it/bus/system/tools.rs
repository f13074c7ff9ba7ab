//! `plerion demo bus` and `plerion bench bus`.

use serde_json::Value;

use super::support::Server;
use crate::process::{finish, plerion};

#[test]
fn demo_charges_once_and_cleans_up() {
    let scratch = tempfile::tempdir().unwrap();
    let mut demo = plerion(&["demo", "bus"]);
    demo.env("TMPDIR", scratch.path());
    let (code, output, errors) = finish(demo);
    assert_eq!(code, 0, "{output}{errors}");
    assert!(output.ends_with("1 charge, the same receipt both times\n"), "{output}");
    assert_eq!(scratch.path().read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn bench_completes_every_workload_at_16_times_capacity() {
    let server = Server::start(&["business-executor-max-size=4", "business-executor-queue-capacity=4"]).await;
    let address = server.address().to_string();
    for workload in ["request", "query", "command"] {
        let mut bench = plerion(&["bench", "bus", &address, "--workload", workload, "--aggregates=10", "--json"]);
        bench.args(["--capacity", "--callers=4", "--connections=2", "--requests=100"]);
        let (code, output, errors) = finish(bench);
        assert_eq!((code, output.lines().count()), (0, 3), "{errors}");
        for (line, callers) in output.lines().zip([4, 16, 64]) {
            let report: Value = serde_json::from_str(line).unwrap();
            assert!(report["settings"]["callers"] == callers && report["figures"]["requests"] == 100, "{report}");
        }
    }
    let (code, _, errors) = finish(plerion(&["bench", "bus", &address, "--role=caller", "--name=Other"]));
    assert!(code != 0 && errors.contains("no handler for OtherRequest"), "{errors}");
}
