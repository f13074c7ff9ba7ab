//! Admission control: run up to the limits, then queue, then stop reading the socket.
//!
//! Two exceptions keep a saturated bus from deadlocking. A connection that owes responses is never paused, because the
//! responses would wait behind its requests. And for each response it owes it may run one request beyond the limits,
//! because a handler often needs a nested request to finish.

use std::collections::VecDeque;

use foldhash::HashMap;
use hashlink::LinkedHashSet;
use slotmap::SlotMap;

use crate::config::Capacity;
use crate::message::{Permit, SessionId};

const MAX_RUNNING_BYTES: usize = 256 << 20;
/// Beyond this a connection that queues a request is paused.
const SATURATION_BYTES: usize = 64 << 20;
/// Pausing alone is no bound, because each connection has queued a message by then.
const MAX_QUEUED_BYTES: usize = 1 << 30;
/// Requests that one connection may queue beyond the capacity: more than fit in the read that precedes its pause.
const MAX_OVERFLOW: usize = 4096;

#[derive(Debug, PartialEq)]
pub(super) enum Decision<T> {
    Run(T, Permit),
    Queued,
    /// Queued beyond the capacity.
    Saturated,
    Refused(T),
}

#[derive(Clone, Copy, Default)]
struct Usage {
    count: usize,
    bytes: usize,
}

impl Usage {
    fn add(&mut self, bytes: usize) {
        (self.count, self.bytes) = (self.count + 1, self.bytes + bytes);
    }

    fn remove(&mut self, bytes: usize) {
        (self.count, self.bytes) = (self.count - 1, self.bytes - bytes);
    }
}

/// The accounts of one connection.
#[derive(Default)]
struct Lane {
    queued: Usage,
    running: usize,
    nested: usize,
    owed: usize,
    is_saturated: bool,
    is_paused: bool,
}

struct Grant {
    caller: SessionId,
    handler: Option<SessionId>,
    bytes: usize,
    is_nested: bool,
}

pub(super) struct Admission<T> {
    limits: Capacity,
    lanes: HashMap<SessionId, Lane>,
    /// Only non-empty queues; each request with its size.
    queues: HashMap<SessionId, VecDeque<(T, usize)>>,
    grants: SlotMap<Permit, Grant>,
    running: Usage,
    queued: Usage,
    /// Connections that wait only for the server-wide limit, served round-robin.
    waiting: LinkedHashSet<SessionId>,
    /// Connections that may start a nested request.
    nesting: LinkedHashSet<SessionId>,
    /// Connections to pause (`true`) or resume.
    pub(super) flow_changes: Vec<(SessionId, bool)>,
}

impl<T> Admission<T> {
    pub(super) fn new(limits: Capacity) -> Self {
        Self {
            limits,
            lanes: HashMap::default(),
            queues: HashMap::default(),
            grants: SlotMap::default(),
            running: Usage::default(),
            queued: Usage::default(),
            waiting: LinkedHashSet::new(),
            nesting: LinkedHashSet::new(),
            flow_changes: Vec::new(),
        }
    }

    pub(super) fn open(&mut self, session: SessionId) {
        self.lanes.insert(session, Lane::default());
    }

    /// Forgets a connection and drops its queued requests. Its running ones keep their permits.
    pub(super) fn close(&mut self, session: SessionId) {
        // A session of another broker returns when its link does, and must not inherit debts that it no longer counts.
        if self.lanes.remove(&session).is_some_and(|lane| lane.owed > 0) {
            self.grants.values_mut().for_each(|grant| _ = grant.handler.take_if(|handler| *handler == session));
        }
        self.waiting.remove(&session);
        self.queues.remove(&session).into_iter().flatten().for_each(|(_, bytes)| self.queued.remove(bytes));
    }

    pub(super) fn submit(&mut self, session: SessionId, request: T, bytes: usize) -> Decision<T> {
        let Some(backlog) = self.lanes.get(&session).map(|lane| lane.queued) else { return Decision::Refused(request) };
        if backlog.count == 0
            && let Some(permit) = self.grant(session, bytes)
        {
            return Decision::Run(request, permit);
        }
        if backlog.count >= self.limits.queue.saturating_add(MAX_OVERFLOW)
            || backlog.bytes >= MAX_RUNNING_BYTES
            || self.queued.bytes + bytes > MAX_QUEUED_BYTES
        {
            return Decision::Refused(request);
        }
        self.queued.add(bytes);
        let is_saturated = self.queued.count > self.limits.queue || self.queued.bytes > SATURATION_BYTES;
        self.queues.entry(session).or_default().push_back((request, bytes));
        self.update(session, |lane| {
            lane.queued.add(bytes);
            lane.is_saturated |= is_saturated;
        });
        if is_saturated { Decision::Saturated } else { Decision::Queued }
    }

    /// Returns a queued request that may run now.
    pub(super) fn admit(&mut self) -> Option<(T, Permit)> {
        loop {
            let next_in_turn = if self.has_room() { self.waiting.pop_front() } else { None };
            let session = next_in_turn.or_else(|| self.nesting.pop_front())?;
            let bytes = self.queues.get(&session).and_then(VecDeque::front).map(|(_, bytes)| *bytes);
            if let Some(permit) = bytes.and_then(|bytes| self.grant(session, bytes)) {
                return Some((self.dequeue(session, 0)?, permit));
            }
        }
    }

    /// Removes and returns the queued requests that match.
    pub(super) fn extract(&mut self, condition: impl Fn(&T) -> bool) -> Vec<T> {
        let mut matches = Vec::new();
        for (&session, queue) in &self.queues {
            matches.extend((0..queue.len()).filter(|&index| condition(&queue[index].0)).map(|index| (session, index)));
        }
        matches.sort_unstable();
        matches.into_iter().rev().filter_map(|(session, index)| self.dequeue(session, index)).collect()
    }

    /// Records which connection owes the response to a running request.
    pub(super) fn assign(&mut self, permit: Permit, handler: SessionId) {
        let Some(grant) = self.grants.get_mut(permit).filter(|grant| grant.handler != Some(handler)) else { return };
        if let Some(previous) = grant.handler.replace(handler) {
            self.remove_owed(previous);
        }
        self.add_owed(handler);
    }

    pub(super) fn release(&mut self, permit: Permit) {
        let Some(grant) = self.grants.remove(permit) else { return };
        if grant.is_nested {
            self.update(grant.caller, |lane| lane.nested -= 1);
            self.running.bytes -= grant.bytes;
        } else {
            self.update(grant.caller, |lane| lane.running -= 1);
            self.running.remove(grant.bytes);
        }
        if let Some(handler) = grant.handler {
            self.remove_owed(handler);
        }
    }

    pub(super) fn add_owed(&mut self, handler: SessionId) {
        self.update(handler, |lane| lane.owed += 1);
    }

    pub(super) fn remove_owed(&mut self, handler: SessionId) {
        self.update(handler, |lane| lane.owed -= 1);
    }

    pub(super) fn owed(&self, handler: SessionId) -> usize {
        self.lanes.get(&handler).map_or(0, |lane| lane.owed)
    }

    /// Returns the numbers of running and of queued requests.
    pub(super) fn counts(&self) -> (usize, usize) {
        (self.grants.len(), self.queued.count)
    }

    fn has_room(&self) -> bool {
        self.running.count < self.limits.max_running && self.running.bytes < MAX_RUNNING_BYTES
    }

    fn grant(&mut self, caller: SessionId, bytes: usize) -> Option<Permit> {
        let has_room = self.has_room();
        let lane = self.lanes.get_mut(&caller)?;
        let is_nested = !has_room || lane.running >= self.limits.max_running_per_connection;
        if !is_nested {
            lane.running += 1;
            self.running.add(bytes);
        } else if lane.nested < lane.owed && self.running.bytes < 4 * MAX_RUNNING_BYTES {
            lane.nested += 1;
            self.running.bytes += bytes;
        } else {
            return None;
        }
        Some(self.grants.insert(Grant { caller, handler: None, bytes, is_nested }))
    }

    fn dequeue(&mut self, session: SessionId, index: usize) -> Option<T> {
        let queue = self.queues.get_mut(&session)?;
        let (request, bytes) = queue.remove(index)?;
        if queue.is_empty() {
            self.queues.remove(&session);
        }
        self.queued.remove(bytes);
        self.update(session, |lane| lane.queued.remove(bytes));
        Some(request)
    }

    /// Changes a connection's accounts and derives what it may do next.
    fn update(&mut self, session: SessionId, change: impl FnOnce(&mut Lane)) {
        let Some(lane) = self.lanes.get_mut(&session) else { return };
        change(lane);
        let has_backlog = lane.queued.count > 0;
        if has_backlog && lane.running < self.limits.max_running_per_connection {
            self.waiting.replace(session);
        }
        if has_backlog && lane.nested < lane.owed {
            self.nesting.replace(session);
        }
        lane.is_saturated &= has_backlog;
        let is_paused = lane.is_saturated && lane.owed == 0;
        if std::mem::replace(&mut lane.is_paused, is_paused) != is_paused {
            self.flow_changes.push((session, is_paused));
        }
    }
}
