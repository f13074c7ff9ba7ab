//! The exactly-once state machine, keyed by correlation ID.
//!
//! ```text
//! request ─► Claiming ─► Dispatched ─► (Storing) ─► Recording ─► response
//!               ▲          │   └─ connection or deadline lost ─► indeterminate ─ late response ─► Recording
//!               └ not sent ┴─► Releasing ─► refused
//! ```

use std::collections::VecDeque;

use bytes::Bytes;
use foldhash::HashMap;
use plerion_evento_wire::Failure;
use uuid::Uuid;

use self::claim::{Claim, Stage, deliver, refuse, release_permit};
use super::journal::Journal;
use super::outcomes::{Outcome, Outcomes};
use super::record::{Kind, Record};
use super::{Effects, LARGE_RESPONSE_BYTES, LogTask, Notice, Sequence, share};
use crate::config::Retention;
use crate::failure;
use crate::message::{
    Destination, Envelope, Incarnation, Late, Millis, Name, Reply, Request, Route, Semantics, SessionId, Source, Stamp,
    ToClaims, ToRouter,
};

mod claim;
mod durability;
mod loss;
mod takeover;

pub(super) use takeover::MovedClaim;

/// Bounds the local runs that a node can start by repeating its response to an intercepted request.
const MAX_LATE_RESPONSES: u8 = 4;

/// A response that has not been matched to a claim yet.
struct Response {
    id: Uuid,
    from: Source,
    body: Bytes,
    order: Option<Stamp>,
}

pub(crate) struct Claims {
    /// An ID is never both here and in `outcomes`.
    open: HashMap<Uuid, Box<Claim>>,
    max_open: usize,
    /// No open claim expires before this time.
    next_deadline: Millis,
    pub(super) outcomes: Outcomes,
    pub(crate) journal: Journal,
    /// The claims that wait for records, in log order.
    waiting: VecDeque<(Sequence, Uuid)>,
    log_available: bool,
}

impl Claims {
    pub(super) fn new(partition: usize, retention: &Retention) -> Self {
        Self {
            open: HashMap::default(),
            max_open: share(retention.max_open_claims),
            next_deadline: Millis::MAX,
            outcomes: Outcomes::new(retention),
            journal: Journal::new(partition),
            waiting: VecDeque::new(),
            log_available: true,
        }
    }

    pub(crate) fn handle(&mut self, id: Uuid, message: ToClaims, now: Millis, effects: &mut Effects) {
        match message {
            ToClaims::Request(request, route) => self.request(request, route, now, effects),
            ToClaims::Response { from, body, order } => self.response(Response { id, from, body, order }, now, effects),
            ToClaims::NotSent { session, alternative } => self.not_sent(id, session, alternative, now, effects),
            ToClaims::Indeterminate { session, failure } => {
                if let Some(mut claim) = self.take_if(id, |claim| claim.is_dispatched_to(session)) {
                    if *failure != failure::peer_disconnected(claim.destination.instance.as_deref().unwrap_or_default())
                    {
                        claim.forget_process();
                    }
                    self.abandon(*claim, *failure, now, effects);
                }
            }
            ToClaims::Delivered(instance) => self.delivered(id, &instance, now, effects),
        }
    }

    pub(crate) fn open(&self) -> impl ExactSizeIterator<Item = (&Request, &Destination)> {
        self.open.values().map(|claim| (&claim.request, &claim.destination))
    }

    pub(crate) fn retained(&self) -> usize {
        self.outcomes.len()
    }

    fn request(&mut self, mut request: Request, route: Route, now: Millis, effects: &mut Effects) {
        let id = request.id;
        if let Some(claim) = self.open.get_mut(&id) {
            if claim.request.payload_type != request.payload_type {
                return refuse(request, failure::id_reused(&claim.request.payload_type), effects);
            }
            claim.join(request.caller.clone());
            // A claim that is only waiting for the log has no deadline of its own, but this caller has.
            if claim.request.deadline == Millis::MAX {
                (claim.request.issued_at, claim.request.deadline) = (request.issued_at, request.deadline);
                self.next_deadline = self.next_deadline.min(request.deadline);
            }
            release_permit(&mut request, effects);
            effects.notices.push(Notice::Joined { id, payload_type: request.payload_type });
        } else if let Some(outcome) = self.outcomes.take(id, now) {
            self.retry(request, route, outcome, now, effects);
        } else {
            match self.check_admissible(&request, now).and(route) {
                Ok(destination) => self.start(Claim::new(request, destination, None, self.journal.durable()), effects),
                Err(failure) => refuse(request, *failure, effects),
            }
        }
    }

    fn check_admissible(&self, request: &Request, now: Millis) -> Result<(), Box<Failure>> {
        let failure = if now >= request.deadline {
            failure::expired_unsent(request.issued_at, request.deadline, now)
        } else if self.open.len() >= self.max_open {
            failure::overloaded()
        } else if request.durable && !self.log_available {
            failure::storage_unavailable()
        } else {
            return Ok(());
        };
        Err(failure.into())
    }

    fn retry(&mut self, mut request: Request, route: Route, outcome: Outcome, now: Millis, effects: &mut Effects) {
        let id = request.id;
        // The type has become a query since, but the earlier attempt may have had an effect.
        if request.semantics == Semantics::Query && !outcome.is_query {
            (request.semantics, request.durable) = (Semantics::AtMostOnce, outcome.logged_after.is_some());
        }
        if outcome.payload_type != request.payload_type {
            refuse(request, failure::id_reused(&outcome.payload_type), effects);
        } else if let Some(destination) = self.second_attempt(&request, route, &outcome, now) {
            return self.start(Claim::new(request, destination, Some(outcome), self.journal.durable()), effects);
        } else {
            release_permit(&mut request, effects);
            deliver(request.caller.instance, outcome.delivery(id), effects);
            effects.notices.push(Notice::Replayed { id, payload_type: request.payload_type });
        }
        self.retain(id, outcome, effects);
    }

    /// Returns where a request that already has an outcome may be sent again.
    fn second_attempt(&self, request: &Request, route: Route, outcome: &Outcome, now: Millis) -> Option<Destination> {
        if outcome.reply.is_final() || request.permit.is_none() || self.check_admissible(request, now).is_err() {
            None
        } else if request.semantics == Semantics::AtMostOnce {
            outcome.destination.boot.is_some().then(|| outcome.destination.clone())
        } else {
            route.ok()
        }
    }

    fn start(&mut self, mut claim: Box<Claim>, effects: &mut Effects) {
        self.next_deadline = self.next_deadline.min(claim.request.deadline);
        effects.notices.push(Notice::Claimed(claim.request.id));
        if claim.needs_claim_record() {
            let record = Record::claim(&claim.request, &claim.destination);
            self.await_record(claim, Stage::Claiming, record, effects);
        } else if claim.request.durable && claim.destination.session.broker() != Incarnation::SINGLE {
            // A successor that has fenced this owner may have recorded the response, and let the process forget it.
            self.await_record(claim, Stage::Claiming, Record::new(Kind::Barrier, Uuid::nil()), effects);
        } else {
            claim.dispatch(effects);
            self.open.insert(claim.request.id, claim);
        }
    }

    fn not_sent(&mut self, id: Uuid, session: SessionId, alternative: Route, now: Millis, effects: &mut Effects) {
        let Some(mut claim) = self.take_if(id, |claim| claim.is_dispatched_to(session)) else { return };
        match self.check_admissible(&claim.request, now).and(alternative) {
            _ if claim.is_recovered => self.abandon(*claim, failure::server_restarted(), now, effects),
            Ok(destination) if !claim.may_go_to(&destination) => {
                self.withdraw(*claim, failure::server_restarted(), effects)
            }
            Ok(destination) => {
                claim.destination = destination;
                self.start(claim, effects);
            }
            Err(failure) if claim.previous.is_none() && claim.needs_claim_record() && self.log_available => {
                self.await_record(claim, Stage::Releasing(failure), Record::new(Kind::Release, id), effects);
            }
            Err(failure) => self.withdraw(*claim, *failure, effects),
        }
    }

    fn response(&mut self, response: Response, now: Millis, effects: &mut Effects) {
        let (id, from) = (response.id, &response.from);
        let is_expected = |claim: &Claim| claim.awaits_response() && claim.destination.is(from);
        let Some(mut claim) = self.take_if(id, is_expected).or_else(|| self.reopen(id, from, now, effects)) else {
            return self.unexpected_response(response, now, effects);
        };
        let Response { body, order, .. } = response;
        (claim.request.body, claim.order, claim.awaiting) = (Bytes::new(), order, None);
        if claim.request.durable && body.len() > LARGE_RESPONSE_BYTES {
            claim.stage = Stage::Storing;
            self.open.insert(id, claim);
            self.journal.schedule(LogTask::Store { id, body }, effects);
        } else {
            self.record(claim, Reply::Response(body), now, effects);
        }
    }

    /// Passes a node's response to the local handler that intercepted its request, or drops it.
    fn unexpected_response(&mut self, response: Response, now: Millis, effects: &mut Effects) {
        let Response { id, from, body, order } = response;
        let mut outcome = self.outcomes.take(id, now);
        let unanswered = match (self.open.get_mut(&id), &mut outcome) {
            (Some(claim), _) if claim.awaits_response() => {
                Some((claim.request.payload_type.clone(), &mut claim.destination))
            }
            (_, Some(outcome)) if !outcome.reply.is_final() => {
                Some((outcome.payload_type.clone(), &mut outcome.destination))
            }
            _ => None,
        };
        if let Some((payload_type, destination)) = unanswered
            && matches!(&from, Source::Node(instance) if destination.instance.as_ref() == Some(instance))
            && let Some(interception) = &mut destination.interception
            && interception.late_responses < MAX_LATE_RESPONSES
        {
            interception.late_responses += 1;
            let late =
                Late { id, payload_type, run: destination.session, order, memo: interception.memo.clone(), body };
            effects.messages.push_back(Envelope::Router(ToRouter::Late(late)));
            destination.boot = None;
            self.open.get_mut(&id).into_iter().for_each(|claim| claim.forget_process());
        } else {
            effects.notices.push(Notice::OrphanResponse(id));
        }
        outcome.into_iter().for_each(|outcome| self.retain(id, outcome, effects));
    }

    /// Reopens an indeterminate request for a late response of its destination.
    fn reopen(&mut self, id: Uuid, from: &Source, now: Millis, effects: &mut Effects) -> Option<Box<Claim>> {
        let outcome = self.outcomes.take(id, now)?;
        if outcome.reply.is_final() || !outcome.destination.is(from) {
            self.retain(id, outcome, effects);
            return None;
        }
        effects.notices.push(Notice::LateResponse);
        Some(Claim::reopen(id, outcome, self.journal.durable()))
    }

    fn record(&mut self, mut claim: Box<Claim>, reply: Reply, now: Millis, effects: &mut Effects) {
        if claim.destination.interception.take().is_some() {
            // The response is the local handler's, and no other is expected.
            claim.destination.instance = None;
        }
        let outcome = claim.outcome(reply, now);
        if claim.request.durable {
            let record = Record::outcome(claim.request.id, &outcome);
            self.await_record(claim, Stage::Recording(outcome), record, effects);
        } else {
            self.complete(&mut claim, outcome, effects);
        }
    }

    fn complete(&mut self, claim: &mut Claim, outcome: Outcome, effects: &mut Effects) {
        let (id, is_final) = (claim.request.id, outcome.reply.is_final());
        let relayed = outcome.destination.instance.is_some();
        effects.notices.push(if is_final { Notice::Recorded { id, relayed } } else { Notice::Indeterminate });
        claim.respond(&outcome.delivery(id), effects);
        match claim.request.semantics {
            Semantics::Uncached => {}
            Semantics::Query if !is_final || outcome.reply.size() > LARGE_RESPONSE_BYTES => {}
            _ => self.retain(id, outcome, effects),
        }
    }

    fn delivered(&mut self, id: Uuid, instance: &Name, now: Millis, effects: &mut Effects) {
        effects.notices.extend(cfg!(debug_assertions).then_some(Notice::Confirmed(id)));
        let Some(mut outcome) = self.outcomes.take(id, now) else { return };
        let was_owed = outcome.reply.is_final() && outcome.owed_to.take_if(|caller| caller == instance).is_some();
        if was_owed && outcome.logged_after.is_some() {
            self.journal.append(Record::new(Kind::Delivered, id), effects);
        }
        self.retain(id, outcome, effects);
    }

    fn retain(&mut self, id: Uuid, outcome: Outcome, effects: &mut Effects) {
        let evicted = self.outcomes.insert(id, outcome);
        if evicted > 0 {
            effects.notices.push(Notice::OutcomesEvicted(evicted));
        }
    }

    fn take_if(&mut self, id: Uuid, condition: impl FnOnce(&Claim) -> bool) -> Option<Box<Claim>> {
        condition(self.open.get(&id)?).then(|| self.open.remove(&id))?
    }
}
