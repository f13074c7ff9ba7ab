//! Runs the example `custom-policies` as a live cluster.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use serde_json::Value;

use crate::process::plerion;

#[path = "../../examples/custom-policies.rs"]
#[expect(dead_code, reason = "the example's `main` would parse the test harness's arguments")]
mod example;

/// Set in the child process, in which the test runs the brokers instead.
const CHILD: &str = "RUN_EXAMPLE_BROKERS";
const LOG_TIMEOUT: Duration = Duration::from_secs(120);
const COMMAND_LINE: &str = "plerion standalone --brokers=3 --log-format=json \
    --set=brokerServicePort=0 --set=webServicePort=0 --set=evento.server.bus.enabled=false \
    --set=loadBalancerLoadPlacementStrategy=first-fit --set=loadBalancerLoadSheddingStrategy=spill-over \
    --set=loadBalancerCycleIntervalMillis=200 --set=loadBalancerReportUpdateMinIntervalMillis=200 \
    --set=loadBalancerDistributeBundlesEvenlyEnabled=false";

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn example_policies_steer_a_live_cluster() {
    if std::env::var_os(CHILD).is_some() {
        let code = plerion::main_with_arguments(example::policies(), COMMAND_LINE.split(' '));
        panic!("the brokers exited with {code:?}");
    }
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.arg("example_policies_steer_a_live_cluster").env_clear().env(CHILD, "1").current_dir(&directory);
    let mut cluster = KillOnDrop(command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap());
    let (log, (sender, lines)) = (BufReader::new(cluster.0.stderr.take().unwrap()), mpsc::channel());
    std::thread::spawn(move || log.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    let mut events = std::iter::from_fn(|| lines.recv_timeout(LOG_TIMEOUT).ok())
        .inspect(|line| println!("{line}"))
        .filter_map(|line| serde_json::from_str::<Value>(&line).ok());
    let brokers: Vec<Value> = events.by_ref().filter(|event| event["web_port"].is_u64()).take(3).collect();

    let (url, payload) = (format!("pulsar://127.0.0.1:{}", brokers[0]["port"]), "x".repeat(100_000));
    let mut producer = plerion(&["client", "--url", &url, "produce", "busy", "-m", &payload, "-n", "5000", "-r", "30"]);
    let _producer = KillOnDrop(producer.spawn().unwrap());

    let moved = events.find(|event| event["event"] == "bundle_moved").expect("a move");
    assert_eq!(moved["policy"], "spill-over");
    let ids = brokers.iter().map(|broker| format!("127.0.0.1:{}", broker["web_port"]));
    assert_eq!(moved["destination"], ids.filter(|id| moved["source"] != *id).min().unwrap());
}
