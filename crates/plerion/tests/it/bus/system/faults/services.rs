//! The caller and handler processes, which are this test binary run again.

use std::fs::File;
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use plerion_bus_client::{Call, Client, HandlerResult, Outcome, Request, Uuid};

use super::failpoint::Step;
use crate::bus::system::support::{Process, service};

/// The handler's file, with one line `<request ID> <response>` per effect.
pub(super) const EFFECTS: &str = "effects";
pub(super) const INDETERMINATE: &str = "indeterminate";
const ROLE_VARIABLE: &str = "PLERION_TEST_BUS_SERVICE";

pub(super) fn spawn(role: &str, address: SocketAddr, directory: &Path) -> Process {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--ignored", "--nocapture", "--exact", "bus::system::faults::services::service_process"]);
    Process::spawn(command.env(ROLE_VARIABLE, format!("{role} {address}")).current_dir(directory))
}

/// Calls once for each request ID on standard input, and exits when that closes.
#[tokio::test]
#[ignore = "the entry point of the fault matrix's child processes"]
async fn service_process() {
    let Ok(arguments) = std::env::var(ROLE_VARIABLE) else { return };
    let client = match arguments.split_once(' ').unwrap() {
        (role @ "handler", address) => service(address, role).handler("Effect", perform),
        (role, address) => service(address, role),
    };
    let client = client.start().unwrap();
    let input = tokio::task::spawn_blocking(move || {
        for line in std::io::stdin().lines() {
            tokio::spawn(call(client.clone(), line.unwrap().parse().unwrap()));
        }
    });
    input.await.unwrap();
}

/// Responds differently each time it runs, so that a response identifies its effect.
async fn perform(request: Request) -> HandlerResult {
    let (id, response) = (request.correlation_id, Uuid::new_v4().to_string());
    let mut effects = File::options().create(true).append(true).open(EFFECTS).unwrap();
    // Lines of 128 bytes never cross a page, where SIGKILL could tear them.
    effects.write_all(format!("{id} {response:90}\n").as_bytes()).unwrap();
    if Step::Effect.marks(id) || Step::Buffered.marks(id) {
        Step::Effect.hold(id, Path::new(".")).await;
    }
    Ok(response.into())
}

/// Retries while the request has not been dispatched, then prints `<request ID> <result>`.
async fn call(client: Client, id: Uuid) {
    let result = loop {
        match client.call(Call::new("Effect", "").id(id)).await {
            Ok(response) => break String::from_utf8(response.into()).unwrap(),
            Err(error) => match error.outcome {
                Outcome::Refused | Outcome::NoHandler => {}
                Outcome::Indeterminate => break INDETERMINATE.into(),
                Outcome::Failed => break error.to_string(),
            },
        }
    };
    std::io::stderr().write_all(format!("{id} {result}\n").as_bytes()).unwrap();
}
