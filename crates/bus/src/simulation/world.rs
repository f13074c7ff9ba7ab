//! The engine, its environment, and the steps that the scheduler chooses from.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use plerion_evento_wire::{Message, Request};
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom;
use rand::{Rng, SeedableRng};
use uuid::Uuid;

use super::disk::Disk;
use super::history::History;
use super::service::Service;
use crate::config::Config;
use crate::engine::Engine;
use crate::message::{Millis, SessionId};
use crate::partition::{Claims, LogTask, PARTITIONS, Recovery};
use crate::router::{Action, Outbound};

/// The first services are callers, the others handlers.
pub(super) const CALLERS: usize = 2;
const SERVICES: usize = 5;

/// A broken assumption of the engine, which the checks must notice.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Defect {
    SyncLosesData,
    WrittenReportedUnsent,
    PingOvertakesResponses,
}

#[derive(Default)]
struct Connection {
    service: usize,
    process: Uuid,
    inbound: VecDeque<Bytes>,
    /// Queued in the server; requests carry their IDs.
    unwritten: VecDeque<(Option<Uuid>, Bytes)>,
    in_transit: VecDeque<(Option<Uuid>, Bytes)>,
    is_paused: bool,
    is_aborted: bool,
}

pub(super) struct World {
    pub(super) engine: Engine,
    pub(super) services: [Service; SERVICES],
    pub(super) history: History,
    config: Config,
    connections: BTreeMap<SessionId, Connection>,
    disks: [Disk; PARTITIONS],
    blobs: BTreeMap<Uuid, Bytes>,
    defect: Option<Defect>,
    rng: SmallRng,
}

impl World {
    pub(super) fn new(config: Config, seed: u64, defect: Option<Defect>) -> Self {
        Self {
            engine: Engine::new(config.clone(), 1_700_000_000_000 + seed),
            services: std::array::from_fn(|index| Service::boot(Uuid::from_u128(index as u128), index % 2 == 0)),
            history: History::default(),
            config,
            connections: BTreeMap::new(),
            disks: Default::default(),
            blobs: BTreeMap::new(),
            defect,
            rng: SmallRng::seed_from_u64(seed),
        }
    }

    pub(super) fn random_step(&mut self) {
        let (service, partition) = (self.rng.random_range(0..SERVICES), self.rng.random_range(0..PARTITIONS));
        let session = self.connections.keys().copied().choose(&mut self.rng).unwrap_or_default();
        let recent = self.history.requests.keys().rev().take(10).copied().choose(&mut self.rng);
        let timeout = self.rng.random_range(0..5_000);
        match self.rng.random_range(0..1_000) {
            0..250 => _ = self.server_reads(session),
            250..430 => _ = self.server_writes(session),
            430..610 => _ = self.service_reads(session),
            610..750 => _ = self.sync(partition),
            750..810 => _ = self.work(service),
            810..840 => _ = self.submit(service % CALLERS, timeout),
            840..870 => recent.into_iter().for_each(|id| self.send_request(id, timeout)),
            870..900 => self.advance(200),
            900..975 if self.services[service].session.is_none() => self.connect(service),
            900..975 => {}
            _ => self.random_fault(service, session, partition),
        }
    }

    fn random_fault(&mut self, service: usize, session: SessionId, partition: usize) {
        let fault = match self.rng.random_range(0..14) {
            0..5 => {
                self.disconnect(session);
                "link cut"
            }
            5..9 => {
                self.services[service].session = None;
                "link half-open"
            }
            9..11 => {
                self.services[service] =
                    Service::boot(Uuid::from_u128(self.rng.random()), self.services[service].has_boot_id);
                "service killed"
            }
            11..13 if !self.disks[partition].unsynced.is_empty() => {
                self.disks[partition].keep_unacknowledged(self.rng.random_range(0..3));
                self.engine.claims(partition, Claims::log_failed);
                self.settle();
                "log failed"
            }
            11..13 => return,
            _ => {
                self.crash();
                "server killed"
            }
        };
        self.history.count(fault, 1);
    }

    pub(super) fn submit(&mut self, caller: usize, timeout_millis: i64) -> Uuid {
        let id = Uuid::from_u128(self.history.requests.len() as u128);
        self.history.trace(id).caller = caller;
        self.send_request(id, timeout_millis);
        id
    }

    pub(super) fn send_request(&mut self, id: Uuid, timeout_millis: i64) {
        let request = Request { correlation_id: id, payload_type: "Work".into(), timeout_millis, ..Request::default() };
        self.send(self.history.requests[&id].caller, request.encode());
    }

    fn send(&mut self, service: usize, body: Bytes) {
        if let Some(connection) = self.services[service].session.and_then(|session| self.connections.get_mut(&session))
        {
            connection.inbound.push_back(body);
        }
    }

    fn connect(&mut self, service: usize) {
        let (session, state) = (self.engine.router.accept(), &mut self.services[service]);
        state.session = Some(session);
        let inbound = state.handshake(service, service >= CALLERS);
        self.connections
            .insert(session, Connection { service, process: state.process, inbound, ..Connection::default() });
    }

    fn disconnect(&mut self, session: SessionId) {
        let Some(mut connection) = self.connections.remove(&session) else { return };
        self.services[connection.service].session.take_if(|current| *current == session);
        if self.defect == Some(Defect::WrittenReportedUnsent) {
            connection.unwritten.append(&mut connection.in_transit);
        }
        let unsent = connection.unwritten.iter().filter_map(|(id, _)| *id);
        self.history.count("unsent at disconnect", unsent.clone().count() as u64);
        self.engine.router.disconnected(session, unsent.collect());
        self.settle();
    }

    fn server_reads(&mut self, session: SessionId) -> Option<()> {
        let connection = self.connections.get_mut(&session)?;
        if connection.is_aborted {
            self.disconnect(session);
        } else {
            self.engine.router.receive(session, connection.inbound.pop_front_if(|_| !connection.is_paused)?);
            self.settle();
        }
        Some(())
    }

    fn server_writes(&mut self, session: SessionId) -> Option<()> {
        let connection = self.connections.get_mut(&session).filter(|connection| !connection.is_aborted)?;
        let (id, body) = connection.unwritten.pop_front()?;
        if let Some(id) = id {
            self.history.handed_over(id, connection.process, self.services[connection.service].has_boot_id);
        }
        if self.defect == Some(Defect::PingOvertakesResponses) && matches!(Message::decode(&body), Ok(Message::Ping(_)))
        {
            connection.in_transit.push_front((id, body));
        } else {
            connection.in_transit.push_back((id, body));
        }
        Some(())
    }

    fn service_reads(&mut self, session: SessionId) -> Option<()> {
        let connection = self.connections.get_mut(&session)?;
        let service = &mut self.services[connection.service];
        let (_, body) = connection.in_transit.pop_front_if(|_| service.session == Some(session))?;
        connection.inbound.extend(service.receive(&body, &mut self.history));
        Some(())
    }

    fn work(&mut self, service: usize) -> Option<()> {
        let response = self.services[service].work(&mut self.history)?;
        self.send(service, response);
        Some(())
    }

    fn sync(&mut self, partition: usize) -> Option<()> {
        if let Some(last) = self.disks[partition].sync() {
            self.engine.claims(partition, |claims, now, effects| claims.flushed(last, now, effects));
        } else {
            let (id, body) = self.disks[partition].unwritten_blobs.pop_front()?;
            self.blobs.insert(id, body);
            self.history.count("large response", 1);
            self.engine.claims(partition, |claims, now, effects| claims.stored(id, Some(Bytes::new()), now, effects));
        }
        self.settle();
        Some(())
    }

    pub(super) fn advance(&mut self, ms: Millis) {
        self.engine.router.now += ms;
        self.engine.tick();
        self.settle();
    }

    pub(super) fn crash(&mut self) {
        self.collect_metrics();
        self.connections.clear();
        self.services.iter_mut().for_each(|service| service.session = None);
        let now = self.engine.router.now;
        self.engine = Engine::new(self.config.clone(), now);
        let recoveries = self.disks.iter_mut().map(|disk| {
            disk.synced.pop_if(|_| self.defect == Some(Defect::SyncLosesData));
            disk.keep_unacknowledged(self.rng.random_range(0..3));
            disk.recover(Recovery::new(&self.config.retention, now))
        });
        self.engine.restore(recoveries.collect());
        self.settle();
    }

    fn settle(&mut self) {
        self.engine.settle();
        for (session, action) in std::mem::take(&mut self.engine.router.output.actions) {
            self.apply(session, action);
        }
        for (partition, task) in Vec::from_iter(self.engine.log_tasks()) {
            let disk = &mut self.disks[partition];
            match task {
                LogTask::Flush => {
                    disk.unsynced.extend(self.engine.claims(partition, |claims, _, _| claims.take_batch()))
                }
                LogTask::Store { id, body } => disk.unwritten_blobs.push_back((id, body)),
                LogTask::Trim(keep_from) => disk.trim(keep_from),
            }
        }
    }

    fn apply(&mut self, session: SessionId, action: Action) {
        let Some(connection) = self.connections.get_mut(&session) else { return };
        match action {
            Action::Send(outbound) => {
                let (id, body) = match outbound {
                    Outbound::Request { id, body } => (Some(id), body),
                    Outbound::Message(body) => (None, body),
                    Outbound::Stored { id, .. } => (None, self.blobs[&id].clone()),
                };
                self.history.sent(&body);
                connection.unwritten.push_back((id, body));
            }
            Action::PauseReading(is_paused) => connection.is_paused = is_paused,
            Action::Close | Action::Abort => connection.is_aborted = true,
            Action::Authenticated => {}
        }
    }

    /// Runs without faults until nothing is left to do.
    pub(super) fn quiesce(&mut self) {
        loop {
            let mut steps = (0..PARTITIONS).filter_map(|partition| self.sync(partition)).count();
            steps += (0..SERVICES).filter_map(|service| self.work(service)).count();
            for session in Vec::from_iter(self.connections.keys().copied()) {
                let actors = [Self::server_reads, Self::server_writes, Self::service_reads];
                steps += actors.into_iter().filter_map(|step| step(self, session)).count();
            }
            if steps == 0 {
                return;
            }
        }
    }

    /// Reconnects every service.
    pub(super) fn heal(&mut self) {
        self.disconnect_all();
        (0..SERVICES).for_each(|service| self.connect(service));
        self.quiesce();
    }

    fn disconnect_all(&mut self) {
        Vec::from_iter(self.connections.keys().copied()).into_iter().for_each(|session| self.disconnect(session));
        self.quiesce();
    }

    /// Retries every request, which reveals the responses that were recorded.
    pub(super) fn audit(&mut self) {
        self.collect_metrics();
        let before = self.history.requests.clone();
        before.keys().for_each(|id| self.send_request(*id, 0));
        self.quiesce();
        before.iter().for_each(|(id, trace)| self.history.retried(*id, trace));
    }

    pub(super) fn state_left_after_expiry(&mut self) -> usize {
        self.disconnect_all();
        (0..PARTITIONS).for_each(|_| self.advance(700_000));
        let left = self.engine.metrics();
        left.sessions
            + left.open_claims
            + left.retained_outcomes
            + left.unconfirmed_deliveries
            + left.running
            + left.queued
    }

    pub(super) fn log_entries(&self) -> usize {
        self.disks.iter().map(|disk| disk.synced.len()).sum()
    }

    fn collect_metrics(&mut self) {
        let metrics = self.engine.metrics();
        for (name, count) in [
            ("responses", metrics.responses),
            ("replayed", metrics.replayed),
            ("joined", metrics.joined),
            ("refused", metrics.refused),
            ("indeterminate", metrics.indeterminate),
            ("late responses", metrics.late_responses),
            ("saturated", metrics.saturated),
        ] {
            self.history.count(name, count);
        }
    }
}
