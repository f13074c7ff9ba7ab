//! A real PostgreSQL server that ends with its owner.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use plerion_eventstore::PostgresConfig;

pub(crate) struct Server {
    script: Child,
    /// Connects with TLS.
    pub(crate) config: PostgresConfig,
}

impl Server {
    pub(crate) fn start() -> Self {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../eventstore/tests/engines/postgres");
        let mut script = Command::new(path).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        Self { config: wait_until_ready(&mut script), script }
    }

    /// Stops the server without a checkpoint and waits until it has recovered.
    pub(crate) fn crash_and_restart(&mut self) {
        writeln!(self.script.stdin.as_mut().unwrap()).unwrap();
        wait_until_ready(&mut self.script);
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Waiting closes the script's input, which ends it.
        let _ = self.script.wait();
    }
}

fn wait_until_ready(script: &mut Child) -> PostgresConfig {
    let mut line = String::new();
    BufReader::new(script.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    let (port, directory) = line.trim().split_once(' ').expect("PostgreSQL failed to start");
    let mut config = PostgresConfig::new(format!("postgresql://plerion:secret@127.0.0.1:{port}/postgres"));
    config.trusted_certificates = Some(Path::new(directory).join("server.crt"));
    config
}
