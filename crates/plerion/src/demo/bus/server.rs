//! A standalone server in a child process, behind an address that stays the same across restarts.

use std::io::{self, BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, ChildStderr, Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::Result;

const FREE_PORTS: [&str; 3] = ["brokerServicePort=0", "webServicePort=0", "evento.server.bus.port=0"];

/// Dropping it kills the process and deletes its data.
pub(super) struct Server {
    process: Option<Child>,
    data: TempDir,
    address: SocketAddr,
    /// The bus port of the running process.
    port: watch::Sender<Option<u16>>,
}

impl Server {
    pub(super) async fn start() -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (data, address) = (TempDir::with_prefix("plerion-demo-")?, listener.local_addr()?);
        let mut server = Self { process: None, data, address, port: watch::Sender::new(None) };
        let port = server.port.subscribe();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, port.clone()));
            }
        });
        server.restart().await?;
        Ok(server)
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Kills the process and starts another on the same data.
    pub(super) async fn restart(&mut self) -> Result<()> {
        self.kill();
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["standalone", "--log-format", "json", "--data"]).arg(self.data.path());
        command.args(FREE_PORTS.map(|setting| format!("--set={setting}")));
        let process = self.process.insert(command.env_clear().stdin(Stdio::null()).stderr(Stdio::piped()).spawn()?);
        let log = process.stderr.take().expect("standard error is piped");
        self.port.send_replace(Some(tokio::task::spawn_blocking(|| read_port(log)).await??));
        Ok(())
    }

    fn kill(&mut self) {
        self.port.send_replace(None);
        if let Some(mut process) = self.process.take() {
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Reads the log until the bus has started, then discards the rest in the background.
fn read_port(log: ChildStderr) -> Result<u16> {
    let (mut log, mut last_line) = (BufReader::new(log), String::new());
    while let Some(line) = (&mut log).lines().next() {
        last_line = line?;
        let mut record: Value = serde_json::from_str(&last_line).unwrap_or_default();
        if record["event"] == "bus_started" {
            std::thread::spawn(move || io::copy(&mut log, &mut io::sink()));
            return Ok(serde_json::from_value(record["port"].take())?);
        }
    }
    Err(format!("the server exited during startup: {last_line}").into())
}

async fn forward(mut client: TcpStream, mut port: watch::Receiver<Option<u16>>) -> Result<()> {
    let port = port.wait_for(Option::is_some).await?.expect("the port was just checked");
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}
