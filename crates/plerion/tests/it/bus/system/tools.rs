//! `plerion demo bus`, `plerion bench bus` and the client's example.

use serde_json::Value;

use super::support::Server;
use crate::process::{finish, plerion};

#[path = "../../../../../bus-client/examples/two_services.rs"]
#[expect(dead_code, reason = "the example's `main` would parse the test harness's arguments")]
mod two_services;

#[tokio::test]
async fn two_services_example_charges_once() {
    let (server, mut output) = (Server::start(&[]).await, Vec::new());
    two_services::run(&server.address().to_string(), &mut output).await.unwrap();
    let expected = [
        "attempt 1: receipt 1 for 4200 cents",
        "attempt 2: receipt 1 for 4200 cents",
        "charges: 1",
        "ChargeCard: Failed, java.lang.IllegalArgumentException: not an amount in cents",
        "ShipOrder: NoHandler, java.lang.IllegalStateException: no handler for ShipOrder",
    ];
    assert_eq!(Vec::from_iter(str::from_utf8(&output).unwrap().lines()), expected);
}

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
