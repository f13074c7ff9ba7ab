//! Caller, server and handler processes, the links between them, and their faults.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use plerion_bus_client::Uuid;
use plerion_bus_client::wire::Message;
use tokio::net::UnixStream;

use super::failpoint::{Failpoints, SOCKET, Step};
use super::services::{self, EFFECTS, INDETERMINATE};
use crate::bus::system::support::{Bookies, Link, LinkState, Process, Server};

/// How long a stopped process or stalled link stays so.
const PAUSE: Duration = Duration::from_millis(20);
/// The silence after which the server closes a connection, where a test is to exceed it.
const SHORT_READ_IDLE: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Party {
    Caller,
    Handler,
    /// In a cluster, the owner of the partitions.
    Server,
    CallerBroker,
    HandlerBroker,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Fault {
    None,
    /// SIGKILL and a restart under the same name.
    Kill(Party),
    /// SIGSTOP, then SIGCONT.
    Stop(Party),
    /// Like `Stop`, for longer than the heartbeat timeout of [`System::start_with_short_heartbeats`].
    LongStop(Party),
    /// All connections of the party close.
    Cut(Party),
    StalledLinks,
    HalfOpenLinks,
}

pub(super) struct System {
    caller: Process,
    handler: Process,
    pub(super) server: Server,
    /// The caller's and the handler's broker, in a cluster.
    brokers: Vec<Server>,
    /// The caller's and the handler's.
    links: [Arc<Link>; 2],
    failpoints: Failpoints,
    /// Every response that a caller has received.
    pub(super) responses: HashMap<Uuid, String>,
}

impl System {
    pub(super) async fn start() -> Self {
        Self::start_with(&[]).await
    }

    pub(super) async fn start_with_short_heartbeats() -> Self {
        let read_idle = format!("heartbeat-read-idle={}ms", SHORT_READ_IDLE.as_millis());
        Self::start_with(&["heartbeat-write-idle=100ms", &read_idle]).await
    }

    async fn start_with(settings: &[&str]) -> Self {
        let settings = [&["correlation-check-interval=50ms"], settings].concat();
        let server = Server::start_with(&settings, |command, directory| {
            command.env("PLERION_BUS_FAILPOINTS", directory.join(SOCKET));
        })
        .await;
        Self::connect(server, Vec::new()).await
    }

    pub(super) async fn start_on(bookies: &Bookies) -> Self {
        let (mut socket, mut brokers) = (None, Vec::new());
        for _ in 0..3 {
            let starting = Server::start_on(bookies, |command, directory| {
                command.arg("--set=evento.server.bus.correlation-check-interval=50ms");
                command.env("PLERION_BUS_FAILPOINTS", socket.get_or_insert_with(|| directory.join(SOCKET)));
            });
            brokers.push(starting.await);
        }
        Self::connect(brokers.remove(0), brokers).await
    }

    async fn connect(server: Server, brokers: Vec<Server>) -> Self {
        let link = |index: usize, step| {
            let directory = server.directory().to_owned();
            Link::tapped(
                brokers.get(index).unwrap_or(&server),
                Box::new(move |body| Box::pin(hold_in_transit(step, body, directory.clone()))),
            )
        };
        let links = [link(0, Step::Written).await, link(1, Step::HandedOver).await];
        Self {
            failpoints: Failpoints::listen(server.directory()),
            caller: services::spawn("caller", links[0].address, server.directory()),
            handler: services::spawn("handler", links[1].address, server.directory()),
            server,
            brokers,
            links,
            responses: HashMap::new(),
        }
    }

    /// Sends requests and returns those whose outcome is indeterminate.
    pub(super) async fn call(&mut self, ids: &[Uuid]) -> Vec<Uuid> {
        self.submit(ids);
        self.collect(ids.len()).await
    }

    /// Like [`Self::call`], with `fault` injected while the marked request is at `step`.
    pub(super) async fn call_with_fault(&mut self, ids: &[Uuid], step: Step, fault: Fault) -> Vec<Uuid> {
        let marked = *ids.iter().find(|id| step.marks(**id)).unwrap();
        self.submit(ids);
        if step == Step::Buffered {
            let _held = self.failpoints.reached(Step::Effect, marked).await;
            let (broker, others) = self.brokers.first().map_or((&self.server, 1), |broker| (broker, 0));
            broker.await_metric("evento_server_connections", others + 1).await;
            self.links[0].set(LinkState::Stalled);
            self.links[0].cut();
            broker.await_metric("evento_server_connections", others).await;
        }
        let held = self.failpoints.reached(step, marked).await;
        self.inject(fault, held).await;
        self.links.iter().for_each(|link| link.set(LinkState::Up));
        if fault == Fault::Kill(Party::Caller) {
            self.submit(ids);
        }
        self.collect(ids.len()).await
    }

    /// Returns the response that belongs to each effect; fails if a request had two effects, or a response has none.
    pub(super) fn verified_effects(&self) -> HashMap<Uuid, String> {
        let mut effects = HashMap::new();
        for (id, response) in std::fs::read_to_string(self.server.directory().join(EFFECTS)).unwrap().lines().map(parse)
        {
            assert!(effects.insert(id, response.to_owned()).is_none(), "{id} ran twice");
        }
        for (id, response) in &self.responses {
            assert_eq!(effects.get(id), Some(response), "the response to {id} is not that of its effect");
        }
        effects
    }

    pub(super) async fn kill(&mut self, party: Party) {
        if matches!(party, Party::Caller | Party::Handler) {
            self.process(party).kill();
        }
        self.cut(party);
        match party {
            Party::Server => self.server.restart().await,
            Party::CallerBroker => self.brokers[0].restart().await,
            Party::HandlerBroker => self.brokers[1].restart().await,
            Party::Handler => self.handler = services::spawn("handler", self.links[1].address, self.server.directory()),
            Party::Caller => {
                while let Some(line) = self.caller.read_line().await {
                    self.record(&line);
                }
                self.caller = services::spawn("caller", self.links[0].address, self.server.directory());
            }
        }
    }

    async fn inject(&mut self, fault: Fault, held: UnixStream) {
        match fault {
            Fault::None => {}
            Fault::Kill(party) => self.kill(party).await,
            Fault::Cut(party) => self.cut(party),
            Fault::HalfOpenLinks => self.links.iter().for_each(|link| link.leave_half_open()),
            Fault::StalledLinks => self.links.iter().for_each(|link| link.set(LinkState::Stalled)),
            Fault::Stop(party) | Fault::LongStop(party) => self.process(party).signal("STOP"),
        }
        drop(held);
        match fault {
            Fault::Stop(_) | Fault::StalledLinks => tokio::time::sleep(PAUSE).await,
            Fault::LongStop(Party::Server) => tokio::time::sleep(SHORT_READ_IDLE + PAUSE).await,
            Fault::LongStop(_) => self.server.await_metric("evento_server_connections", 1).await,
            _ => {}
        }
        if let Fault::Stop(party) | Fault::LongStop(party) = fault {
            self.process(party).signal("CONT");
        }
    }

    fn cut(&self, party: Party) {
        match party {
            Party::Caller | Party::CallerBroker => self.links[0].cut(),
            Party::Handler | Party::HandlerBroker => self.links[1].cut(),
            Party::Server if !self.brokers.is_empty() => {}
            Party::Server => self.links.iter().for_each(|link| link.cut()),
        }
    }

    fn process(&mut self, party: Party) -> &mut Process {
        match party {
            Party::Caller => &mut self.caller,
            Party::Handler => &mut self.handler,
            Party::Server => &mut self.server.process,
            Party::CallerBroker => &mut self.brokers[0].process,
            Party::HandlerBroker => &mut self.brokers[1].process,
        }
    }

    fn submit(&mut self, ids: &[Uuid]) {
        self.caller.write(&ids.iter().map(|id| id.to_string() + "\n").collect::<String>());
    }

    async fn collect(&mut self, count: usize) -> Vec<Uuid> {
        let mut indeterminate = Vec::new();
        for _ in 0..count {
            let line = self.caller.read_line().await.expect("the caller is running");
            indeterminate.extend(self.record(&line));
        }
        indeterminate
    }

    /// Checks a result against earlier ones; returns its ID if it is indeterminate.
    fn record(&mut self, line: &str) -> Option<Uuid> {
        let (id, result) = parse(line);
        match self.responses.get(&id) {
            Some(earlier) => assert_eq!(result, earlier, "the response to {id} changed"),
            None if result == INDETERMINATE => return Some(id),
            None => drop(self.responses.insert(id, result.into())),
        }
        None
    }
}

async fn hold_in_transit(step: Step, body: Bytes, directory: PathBuf) {
    let id = Message::decode(&body).unwrap().correlation_id();
    if step.marks(id) {
        step.hold(id, &directory).await;
    }
}

fn parse(line: &str) -> (Uuid, &str) {
    let parsed = line.trim_end().split_once(' ').and_then(|(id, result)| Some((id.parse().ok()?, result)));
    parsed.unwrap_or_else(|| panic!("unexpected line: {line}"))
}
