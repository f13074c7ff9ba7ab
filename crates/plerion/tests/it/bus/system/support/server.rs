//! A server that can be killed and restarted.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use tokio::sync::watch;

use super::{Admin, Bookies, Process, eventually};
use crate::process::plerion;

pub(crate) struct Server {
    pub(crate) process: Process,
    /// The bus address, which changes with each start; `None` while the server is down.
    pub(super) bus: watch::Sender<Option<SocketAddr>>,
    admin: Admin,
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
        Self::spawn(command, directory).await
    }

    /// Starts a broker of a cluster.
    pub(crate) async fn start_on(bookies: &Bookies, configure: impl FnOnce(&mut Command, &Path)) -> Self {
        let (mut command, directory) = (bookies.broker(), TempDir::new().unwrap());
        configure(command.arg("--set=evento.server.bus.port=0"), directory.path());
        Self::spawn(command, directory).await
    }

    async fn spawn(mut command: Command, directory: TempDir) -> Self {
        let mut process = Process::spawn(&mut command);
        let (bus, admin) = process.await_serving().await;
        Self { process, bus: watch::Sender::new(bus), admin, command, directory }
    }

    pub(crate) fn admin(&self) -> Admin {
        self.admin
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
        let (bus, admin) = self.process.await_serving().await;
        self.admin = admin;
        self.bus.send_replace(bus);
    }

    /// Reads the log up to the next record of `event`, and returns that record.
    pub(crate) async fn await_event(&mut self, event: &str) -> serde_json::Value {
        loop {
            let record = self.process.log_record().await;
            if record["event"] == event {
                return record;
            }
        }
    }

    /// Waits until the series of `name` add up to `expected`.
    pub(crate) async fn await_metric(&self, name: &str, expected: usize) {
        eventually(&format!("{name} = {expected}"), async || self.metric(name).await == expected).await;
    }

    async fn metric(&self, name: &str) -> usize {
        let (_, page) = self.admin.request("GET", "/metrics").await;
        let series = page.lines().filter(|line| line.split(['{', ' ']).next() == Some(name));
        let values = series.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap() as usize);
        values.reduce(|sum, value| sum + value).unwrap_or_else(|| panic!("no metric {name} in {page}"))
    }
}
