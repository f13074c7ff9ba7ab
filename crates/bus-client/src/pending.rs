//! Calls that await a response: retries, deadlines and the outcome reported to the caller.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::Duration;

use bytes::Bytes;
use hashlink::LinkedHashSet;
use plerion_evento_wire::names::exception::{ILLEGAL_STATE, REQUEST_TIMEOUT, SEND_FAILED, TOO_MANY_PENDING};
use plerion_evento_wire::{Outcome, Text};
use tokio::sync::oneshot;
use uuid::Uuid;

use crate::{Call, CallError};

const MIN_RETRY_DELAY: Duration = Duration::from_millis(20);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_ABANDONED_CALLS: usize = 65_536;

pub(crate) type CallResult = Result<Bytes, CallError>;

/// One caller of a request. Concurrent calls with the same ID share the request.
pub(crate) struct Waiter {
    pub(crate) reply: oneshot::Sender<CallResult>,
    pub(crate) deadline: Duration,
}

impl Waiter {
    pub(crate) fn refuse(self, id: Uuid, class: &str, message: String) {
        self.finish(Err(CallError::new(id, Outcome::Refused, class, message)));
    }

    fn finish(self, result: CallResult) {
        // The caller may have been cancelled.
        let _ = self.reply.send(result);
    }
}

struct Pending {
    payload_type: Text,
    body: Bytes,
    waiters: Vec<Waiter>,
    retry: bool,
    /// `None` while an attempt is in flight.
    send_at: Option<Duration>,
    retry_delay: Duration,
    /// Whether an earlier attempt may have reached a handler. A later refusal then proves nothing.
    may_have_run: bool,
    last_error: Option<CallError>,
}

pub(crate) struct PendingCalls {
    calls: HashMap<Uuid, Pending>,
    /// The latest calls that timed out or were cancelled while the server may have had them queued. A refusal names
    /// only the ID, so a new call with that ID cannot tell whether it is its own.
    abandoned: LinkedHashSet<Uuid>,
    limit: usize,
}

impl PendingCalls {
    pub(crate) fn new(limit: usize) -> Self {
        Self { calls: HashMap::new(), abandoned: LinkedHashSet::new(), limit }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// Tracks a call; returns its request if that must be sent now.
    pub(crate) fn start(&mut self, call: Call, body: Bytes, waiter: Waiter, connected: bool) -> Option<&Bytes> {
        let (full, may_have_run) = (self.calls.len() >= self.limit, self.abandoned.contains(&call.id));
        match self.calls.entry(call.id) {
            Entry::Occupied(known) => known.into_mut().join(&call, waiter),
            Entry::Vacant(_) if full => {
                let outcome = if may_have_run { Outcome::Indeterminate } else { Outcome::Refused };
                let message = format!("{} requests are already in flight", self.limit);
                waiter.finish(Err(CallError::new(call.id, outcome, TOO_MANY_PENDING, message)));
            }
            Entry::Vacant(new) => {
                let pending = new.insert(Pending {
                    payload_type: call.payload_type,
                    body,
                    waiters: vec![waiter],
                    retry: call.retry,
                    send_at: (!connected).then_some(Duration::ZERO),
                    retry_delay: MIN_RETRY_DELAY,
                    may_have_run,
                    last_error: None,
                });
                return connected.then_some(&pending.body);
            }
        }
        None
    }

    /// Completes a call or schedules its retry. Unknown IDs are redeliveries and are dropped.
    pub(crate) fn on_response(&mut self, id: Uuid, result: CallResult, now: Duration) {
        let Entry::Occupied(mut entry) = self.calls.entry(id) else { return };
        match result {
            Err(error) if entry.get().should_retry(error.outcome) => entry.get_mut().schedule_retry(error, now),
            result => entry.remove().finish(&result),
        }
    }

    pub(crate) fn on_disconnect(&mut self) {
        for pending in self.calls.values_mut() {
            pending.may_have_run |= pending.send_at.replace(Duration::ZERO).is_none();
        }
    }

    pub(crate) fn send_due(&mut self, now: Duration, mut send: impl FnMut(&Bytes)) {
        for pending in self.calls.values_mut() {
            if pending.send_at.take_if(|at| *at <= now).is_some() {
                send(&pending.body);
            }
        }
    }

    /// Fails calls that are past their deadline and forgets cancelled ones.
    pub(crate) fn expire(&mut self, now: Duration) {
        let is_over = |waiter: &mut Waiter| waiter.deadline <= now || waiter.reply.is_closed();
        let mut by_type = HashMap::<Text, usize>::new();
        self.calls.retain(|&id, pending| {
            while let Some(index) = pending.waiters.iter_mut().position(is_over) {
                if !pending.waiters[index].reply.is_closed() {
                    *by_type.entry(pending.payload_type.clone()).or_default() += 1;
                }
                let error = pending.unanswered(id, REQUEST_TIMEOUT, "request expired");
                pending.waiters.swap_remove(index).finish(Err(error));
            }
            if pending.waiters.is_empty() && pending.is_uncertain() {
                self.abandoned.insert(id);
            }
            !pending.waiters.is_empty()
        });
        while self.abandoned.len() > MAX_ABANDONED_CALLS {
            self.abandoned.pop_front();
        }
        if let count @ 1.. = by_type.values().sum::<usize>() {
            tracing::warn!(event = %"bundle_correlation_expired", count, pending = self.calls.len(), byType = ?by_type);
        }
    }

    pub(crate) fn fail_all(&mut self) {
        for (id, pending) in self.calls.drain() {
            let error = pending.unanswered(id, ILLEGAL_STATE, "client closed");
            pending.finish(&Err(error));
        }
    }
}

impl Pending {
    fn join(&mut self, call: &Call, waiter: Waiter) {
        if call.payload_type != self.payload_type {
            return waiter.refuse(call.id, ILLEGAL_STATE, format!("the ID is in use for {}", self.payload_type));
        }
        self.retry |= call.retry;
        self.waiters.push(waiter);
    }

    fn should_retry(&self, outcome: Outcome) -> bool {
        match outcome {
            // After a server restart, the handler may reconnect later than the caller.
            Outcome::Refused | Outcome::NoHandler => self.retry || self.may_have_run,
            Outcome::Indeterminate => self.retry,
            Outcome::Failed => false,
        }
    }

    fn schedule_retry(&mut self, error: CallError, now: Duration) {
        self.may_have_run |= error.outcome == Outcome::Indeterminate;
        self.last_error = Some(error);
        self.send_at = Some(now + self.retry_delay);
        self.retry_delay = MAX_RETRY_DELAY.min(2 * self.retry_delay);
    }

    /// Returns whether any attempt has reached a handler or still may.
    fn is_uncertain(&self) -> bool {
        self.may_have_run || self.send_at.is_none()
    }

    fn unanswered(&self, id: Uuid, class: &str, reason: &str) -> CallError {
        let mut message = format!("{}: {reason}", self.payload_type);
        if self.is_uncertain() {
            message.extend(self.last_error.iter().map(|error| format!("; last error: {}", error.failure)));
            return CallError::new(id, Outcome::Indeterminate, class, message);
        }
        let unsent = || CallError::new(id, Outcome::Refused, SEND_FAILED, message + " while disconnected");
        self.last_error.clone().unwrap_or_else(unsent)
    }

    fn finish(self, result: &CallResult) {
        self.waiters.into_iter().for_each(|waiter| waiter.finish(result.clone()));
    }
}
