//! An open claim: a request between its admission and its outcome. It is also the forwarding table's entry.

use bytes::Bytes;
use plerion_evento_wire::Failure;
use uuid::Uuid;

use crate::message::{
    Caller, Delivery, Destination, Dispatch, Envelope, Incarnation, Millis, Name, Refusal, Reply, Request, Semantics,
    SessionId, Stamp, ToMailbox, ToRouter,
};
use crate::partition::outcomes::Outcome;
use crate::partition::{Effects, Notice, Sequence};

/// How many instances besides the newest caller are sent the outcome. Any others get it when they retry.
const MAX_EARLIER_CALLERS: usize = 8;

pub(super) enum Stage {
    /// Waiting for the claim to become durable.
    Claiming,
    /// Possibly handed over.
    Dispatched,
    /// Waiting for a large response to be written.
    Storing,
    /// Waiting for the outcome to become durable.
    Recording(Outcome),
    /// Never handed over; waiting for that fact to become durable.
    Releasing(Box<Failure>),
}

pub(super) struct Claim {
    pub(super) request: Request,
    pub(super) destination: Destination,
    pub(super) stage: Stage,
    /// The record that the stage waits for, if any.
    pub(super) awaiting: Option<Sequence>,
    /// The record from which the log must be kept.
    pub(super) logged_after: Sequence,
    /// The indeterminate outcome of an earlier attempt, which stands if this one is not handed over.
    pub(super) previous: Option<Box<Outcome>>,
    pub(super) earlier_callers: Vec<Caller>,
    /// When the handler's broker received the response, in a cluster.
    pub(super) order: Option<Stamp>,
    /// Whether it was read from the log of a failed owner.
    pub(super) is_recovered: bool,
}

impl Claim {
    pub(super) fn new(
        request: Request,
        destination: Destination,
        previous: Option<Outcome>,
        log_end: Sequence,
    ) -> Box<Self> {
        Box::new(Self {
            request,
            destination,
            stage: Stage::Claiming,
            awaiting: None,
            logged_after: previous.as_ref().and_then(|outcome| outcome.logged_after).unwrap_or(log_end),
            previous: previous.map(Box::new),
            earlier_callers: Vec::new(),
            order: None,
            is_recovered: false,
        })
    }

    /// Reopens an indeterminate outcome in order to record a late response.
    pub(super) fn reopen(id: Uuid, outcome: Outcome, log_end: Sequence) -> Box<Self> {
        let request = Request {
            id,
            caller: Caller { instance: outcome.owed_to.clone().unwrap_or_default(), session: SessionId::default() },
            payload_type: outcome.payload_type.clone(),
            body: Bytes::new(),
            issued_at: outcome.completed_at,
            deadline: Millis::MAX,
            semantics: Semantics::AtMostOnce,
            durable: outcome.logged_after.is_some(),
            permit: None,
        };
        Self::new(request, outcome.destination.clone(), Some(outcome), log_end)
    }

    /// Makes the sender of a duplicate the newest caller.
    pub(super) fn join(&mut self, caller: Caller) {
        let earlier = std::mem::replace(&mut self.request.caller, caller);
        let newest = &self.request.caller.instance;
        self.earlier_callers.retain(|caller| caller.instance != *newest);
        if earlier.instance != *newest && self.earlier_callers.len() < MAX_EARLIER_CALLERS {
            self.earlier_callers.push(earlier);
        }
    }

    /// Returns whether the request may go only to the process that an earlier attempt went to.
    pub(super) fn is_pinned(&self) -> bool {
        self.previous.is_some() && self.request.semantics == Semantics::AtMostOnce
    }

    /// Rules out another attempt, because the process may have responded and then forgotten the request.
    pub(super) fn forget_process(&mut self) {
        self.destination.boot = None;
        self.previous.iter_mut().for_each(|previous| previous.destination.boot = None);
    }

    /// A pinned request may be answered as a result of its earlier attempt.
    pub(super) fn awaits_response(&self) -> bool {
        matches!(self.stage, Stage::Dispatched) || (matches!(self.stage, Stage::Claiming) && self.is_pinned())
    }

    pub(super) fn may_go_to(&self, other: &Destination) -> bool {
        let Destination { instance, boot, .. } = &self.destination;
        !self.is_pinned() || (boot.is_some() && (instance, boot) == (&other.instance, &other.boot))
    }

    pub(super) fn needs_claim_record(&self) -> bool {
        self.request.durable && !self.is_pinned()
    }

    pub(super) fn is_dispatched_to(&self, session: SessionId) -> bool {
        matches!(self.stage, Stage::Dispatched) && self.destination.session == session
    }

    pub(super) fn is_dispatched_via(&self, broker: Incarnation) -> bool {
        matches!(self.stage, Stage::Dispatched) && self.destination.session.broker() == broker
    }

    pub(super) fn dispatch(&mut self, effects: &mut Effects) {
        self.stage = Stage::Dispatched;
        let dispatch = Dispatch {
            request: self.request.clone(),
            destination: self.destination.clone(),
            pinned: self.is_pinned(),
            is_retry: self.previous.is_some(),
        };
        effects.messages.push_back(Envelope::Router(ToRouter::Dispatch(dispatch)));
    }

    pub(super) fn outcome(&self, reply: Reply, now: Millis) -> Outcome {
        Outcome {
            payload_type: self.request.payload_type.clone(),
            reply,
            destination: self.destination.clone(),
            completed_at: now,
            order: self.order,
            owed_to: Some(self.request.caller.instance.clone()),
            logged_after: self.request.durable.then_some(self.logged_after),
            is_query: self.request.semantics == Semantics::Query,
        }
    }

    /// Sends a reply to every caller and returns the permit.
    pub(super) fn respond(&mut self, delivery: &Delivery, effects: &mut Effects) {
        for caller in self.earlier_callers.iter().chain([&self.request.caller]) {
            deliver(caller.instance.clone(), delivery.clone(), effects);
        }
        release_permit(&mut self.request, effects);
    }

    /// Refuses the request to every caller and returns the permit.
    pub(super) fn refuse(self, failure: Failure, effects: &mut Effects) {
        for caller in self.earlier_callers {
            refuse(Request { caller, permit: None, ..self.request.clone() }, failure.clone(), effects);
        }
        refuse(self.request, failure, effects);
    }
}

pub(super) fn deliver(instance: Name, delivery: Delivery, effects: &mut Effects) {
    effects.messages.push_back(Envelope::Mailbox(instance, ToMailbox::Deliver(delivery)));
}

pub(super) fn release_permit(request: &mut Request, effects: &mut Effects) {
    effects.messages.extend(request.permit.take().map(|permit| Envelope::Router(ToRouter::Release(permit))));
}

/// Refuses a request on its own connection. A refusal bypasses the mailbox: redelivered after a reconnect, it could be
/// taken for the outcome of a retry that did run.
pub(super) fn refuse(mut request: Request, failure: Failure, effects: &mut Effects) {
    let refusal = Refusal { session: request.caller.session, id: request.id, failure, durable: request.durable };
    effects.messages.push_back(Envelope::Router(ToRouter::Refuse(refusal)));
    effects.notices.push(Notice::Refused);
    release_permit(&mut request, effects);
}
