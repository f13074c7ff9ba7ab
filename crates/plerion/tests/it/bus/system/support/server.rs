//! A standalone server that can be killed and restarted.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::{Process, eventually};
use crate::process::plerion;

pub(crate) struct Server {
    pub(crate) process: Process,
    /// The bus address, which changes with each start; `None` while the server is down.
    pub(super) bus: watch::Sender<Option<SocketAddr>>,
    web: Option<SocketAddr>,
    command: Command,
    directory: TempDir,
}

impl Server {
    /// Starts a server with settings relative to `evento.server.bus`.
    pub(crate) async fn start(settings: &[&str]) -> Self {
        Self::start_with(settings, |_, _| {}).await
    }

    /// Lets `configure` change the command and put files in the server's scratch directory.
    pub(crate) async fn start_with(settings: &[&str], configure: impl FnOnce(&mut Command, &Path)) -> Self {
        let directory = TempDir::new().unwrap();
        let mut command =
            plerion(&["standalone", "--log-format=json", "--set=brokerServicePort=0", "--set=webServicePort=0"]);
        command.arg("--data").arg(directory.path().join("data"));
        command.args(["port=0"].iter().chain(settings).map(|setting| format!("--set=evento.server.bus.{setting}")));
        configure(&mut command, directory.path());
        let process = Process::spawn(&mut command);
        let mut server = Self { process, bus: watch::Sender::new(None), web: None, command, directory };
        server.await_ports().await;
        server
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.bus.borrow().unwrap()
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Sends SIGKILL and starts again on the same data.
    pub(crate) async fn restart(&mut self) {
        self.bus.send_replace(None);
        self.process.kill();
        self.process = Process::spawn(&mut self.command);
        self.await_ports().await;
    }

    /// Reads the log up to the next record of `event`.
    pub(crate) async fn await_event(&mut self, event: &str) {
        while self.log_record().await["event"] != event {}
    }

    /// Waits until the series of `name` add up to `expected`.
    pub(crate) async fn await_metric(&self, name: &str, expected: usize) {
        eventually(&format!("{name} = {expected}"), async || self.metric(name).await == expected).await;
    }

    async fn metric(&self, name: &str) -> usize {
        let (mut socket, mut page) = (TcpStream::connect(self.web.unwrap()).await.unwrap(), String::new());
        socket.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").await.unwrap();
        socket.read_to_string(&mut page).await.unwrap();
        let series = page.lines().filter(|line| line.split(['{', ' ']).next() == Some(name));
        let values = series.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap() as usize);
        values.reduce(|sum, value| sum + value).unwrap_or_else(|| panic!("no metric {name} in {page}"))
    }

    async fn await_ports(&mut self) {
        let loopback = |port: &Value| port.as_u64().map(|port| SocketAddr::from(([127, 0, 0, 1], port as u16)));
        let (mut bus, mut web) = (None, None);
        while bus.is_none() || web.is_none() {
            let record = self.log_record().await;
            if record["event"] == "bus_started" {
                bus = loopback(&record["port"]);
            }
            web = loopback(&record["web_port"]).or(web);
        }
        self.web = web;
        self.bus.send_replace(bus);
    }

    async fn log_record(&mut self) -> Value {
        let line = self.process.read_line().await.expect("the server is running");
        serde_json::from_str(&line).unwrap_or_else(|_| panic!("the server printed: {line}"))
    }
}
