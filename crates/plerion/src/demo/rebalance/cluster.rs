//! The demonstration's brokers: a child process on free loopback ports and a temporary directory.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use super::Error;

pub(super) const BROKERS: usize = 3;
const SETTINGS: [&str; 5] = [
    "brokerServicePort=0",
    "webServicePort=0",
    "evento.server.bus.enabled=false",
    "loadManagerClassName=noop",
    "loadBalancerReportUpdateMinIntervalMillis=1000",
];

/// Running brokers. Dropping this kills them and then removes their data.
pub(super) struct Cluster {
    _process: KillOnDrop,
    directory: TempDir,
    pub(super) service_url: String,
    pub(super) web_url: String,
}

struct KillOnDrop(Child);

impl Cluster {
    /// Starts the brokers and waits until all of them serve.
    pub(super) fn start() -> Result<Self, Error> {
        let directory = TempDir::with_prefix("plerion-demo-")?;
        let child = Command::new(std::env::current_exe()?)
            .args(["standalone", "--brokers", &BROKERS.to_string(), "--log-format", "json", "--data"])
            .arg(directory.path())
            .args(SETTINGS.iter().flat_map(|setting| ["--set", setting]))
            .env_clear()
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            // Ctrl-C must not reach the brokers before the consumers have caught up.
            .process_group(0)
            .spawn()?;
        let mut process = KillOnDrop(child);
        let mut log = BufReader::new(process.0.stderr.take().expect("standard error is piped"));
        let (port, web_port) = await_ports(&mut log)?;
        // A full pipe would block the brokers.
        std::thread::spawn(move || std::io::copy(&mut log, &mut std::io::sink()));
        Ok(Self {
            _process: process,
            directory,
            service_url: format!("pulsar://127.0.0.1:{port}"),
            web_url: format!("http://127.0.0.1:{web_port}"),
        })
    }

    pub(super) fn directory(&self) -> &Path {
        self.directory.path()
    }
}

/// Reads the log until every broker has announced its ports, and returns those of the first.
fn await_ports(log: impl BufRead) -> Result<(u64, u64), Error> {
    let (mut announced, mut last_line) = (Vec::new(), String::new());
    for line in log.lines() {
        last_line = line?;
        let event: Value = serde_json::from_str(&last_line).unwrap_or_default();
        announced.extend(event["port"].as_u64().zip(event["web_port"].as_u64()));
        if announced.len() == BROKERS {
            return Ok(announced[0]);
        }
    }
    Err(format!("the brokers failed to start: {last_line}").into())
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // Either call fails only if the process is gone already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
