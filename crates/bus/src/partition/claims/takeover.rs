//! Open claims in a cluster, where they outlive their partition's owner and its links.

use foldhash::HashSet;
use uuid::Uuid;

use super::Claims;
use super::claim::{Claim, Stage};
use crate::codec::wire_struct;
use crate::failure;
use crate::message::{Caller, Destination, Incarnation, Millis, Request, SessionId, Stamp};
use crate::partition::outcomes::Outcome;
use crate::partition::{Effects, Recovery, Sequence};

/// A dispatched claim on its way to the partition's next owner.
#[derive(Debug)]
pub(in crate::partition) struct MovedClaim {
    request: Request,
    destination: Destination,
    logged_after: Sequence,
    previous: Option<Box<Outcome>>,
    earlier_callers: Vec<Caller>,
    is_recovered: bool,
}

wire_struct!(MovedClaim { request, destination, logged_after, previous, earlier_callers, is_recovered });

impl Claims {
    /// Keeps the replayed claims open whose handlers may still respond. They are never dispatched again.
    pub(crate) fn inherit(&mut self, recovery: &mut Recovery, now: Millis) {
        for (id, outcome) in recovery.take_running() {
            let mut claim = Claim::reopen(id, outcome, 0);
            (claim.request.deadline, claim.request.issued_at) = (claim.request.issued_at, now);
            (claim.previous, claim.is_recovered) = (None, true);
            self.insert_dispatched(claim);
        }
    }

    pub(in crate::partition) fn export(&self) -> impl Iterator<Item = Box<MovedClaim>> {
        self.open.values().map(|claim| {
            Box::new(MovedClaim {
                request: claim.request.clone(),
                destination: claim.destination.clone(),
                logged_after: claim.logged_after,
                previous: claim.previous.clone(),
                earlier_callers: claim.earlier_callers.clone(),
                is_recovered: claim.is_recovered,
            })
        })
    }

    pub(in crate::partition) fn import(&mut self, moved: MovedClaim) {
        let MovedClaim { request, destination, logged_after, previous, earlier_callers, is_recovered } = moved;
        let mut claim = Claim::new(request, destination, None, logged_after);
        (claim.previous, claim.earlier_callers, claim.is_recovered) = (previous, earlier_callers, is_recovered);
        self.insert_dispatched(claim);
    }

    fn insert_dispatched(&mut self, mut claim: Box<Claim>) {
        claim.stage = Stage::Dispatched;
        self.next_deadline = self.next_deadline.min(claim.request.deadline);
        self.open.insert(claim.request.id, claim);
    }

    /// Repeats the dispatches that a broker has not received. It must have reported every result that it holds.
    pub(crate) fn reconcile(
        &mut self,
        broker: Incarnation,
        running: &HashSet<(SessionId, Uuid)>,
        now: Millis,
        effects: &mut Effects,
    ) {
        let is_running = |claim: &Claim| running.contains(&(claim.destination.session, claim.request.id));
        for mut claim in self.extract(|claim| claim.is_dispatched_via(broker) && !is_running(claim)) {
            if claim.is_recovered {
                self.abandon(claim, failure::server_restarted(), now, effects);
            } else {
                claim.dispatch(effects);
                self.open.insert(claim.request.id, claim.into());
            }
        }
    }

    /// Ends the claims that were dispatched to an unreachable broker.
    pub(crate) fn broker_lost(&mut self, broker: Incarnation, now: Millis, effects: &mut Effects) {
        for mut claim in self.extract(|claim| claim.is_dispatched_via(broker)) {
            if claim.destination.interception.is_some() {
                claim.forget_process();
            }
            let instance = claim.destination.instance.as_deref();
            let failure = instance.map_or_else(failure::server_restarted, failure::peer_disconnected);
            self.abandon(claim, failure, now, effects);
        }
    }

    /// Returns the oldest large response that has no record yet.
    pub(crate) fn oldest_storing(&self) -> Option<Stamp> {
        self.open.values().filter(|claim| matches!(claim.stage, Stage::Storing)).filter_map(|claim| claim.order).min()
    }

    /// Returns whether nothing is waiting for the log.
    pub(crate) fn is_settled(&self) -> bool {
        self.journal.is_flushed() && self.oldest_storing().is_none()
    }
}
