//! Ends the claims that have lost their connection, their deadline or their log.

use foldhash::HashSet;
use plerion_evento_wire::Failure;
use uuid::Uuid;

use super::Claims;
use super::claim::{Claim, Stage};
use crate::failure;
use crate::message::{Delivery, Millis, Reply, SessionId, stamp_at};
use crate::partition::record::{Kind, Record};
use crate::partition::{Effects, Notice};

impl Claims {
    /// Ends the claims whose destination is `session`. Those that it originated stay open.
    pub(crate) fn session_lost(
        &mut self,
        session: SessionId,
        unsent: &HashSet<Uuid>,
        now: Millis,
        effects: &mut Effects,
    ) {
        for mut claim in self.extract(|claim| claim.is_dispatched_to(session)) {
            if unsent.contains(&claim.request.id) {
                // The router finds the session gone and proposes an alternative.
                claim.dispatch(effects);
                self.open.insert(claim.request.id, claim.into());
            } else {
                let failure = failure::peer_disconnected(claim.destination.instance.as_deref().unwrap_or_default());
                self.abandon(claim, failure, now, effects);
            }
        }
    }

    /// Ends the claims whose deadlines have passed.
    pub(crate) fn expire(&mut self, now: Millis, effects: &mut Effects) {
        if now < self.next_deadline {
            return;
        }
        let expired = self.extract(|claim| claim.request.deadline <= now);
        if !expired.is_empty() {
            effects.notices.push(Notice::ClaimsExpired { count: expired.len(), remaining: self.open.len() });
        }
        for mut claim in expired {
            // A timeout is no reason to send the request again, even to the same process.
            claim.forget_process();
            let failure = failure::expired(claim.request.issued_at, claim.request.deadline, now);
            self.interrupt(claim, failure, now, effects);
        }
        self.next_deadline = self.open.values().map(|claim| claim.request.deadline).min().unwrap_or(Millis::MAX);
    }

    /// Ends every claim that has no response yet, because the server is stopping.
    pub(crate) fn cancel(&mut self, now: Millis, effects: &mut Effects) {
        for claim in self.extract(|claim| matches!(claim.stage, Stage::Claiming | Stage::Dispatched)) {
            self.interrupt(claim, failure::shutting_down(), now, effects);
        }
    }

    /// Refuses durable requests until the log makes progress again. Responses keep waiting for it.
    pub(crate) fn log_failed(&mut self, _now: Millis, effects: &mut Effects) {
        self.log_available = false;
        for claim in self.extract(|claim| matches!(claim.stage, Stage::Claiming | Stage::Releasing(_))) {
            self.withdraw(claim, failure::storage_unavailable(), effects);
        }
    }

    fn interrupt(&mut self, mut claim: Claim, failure: Failure, now: Millis, effects: &mut Effects) {
        match claim.stage {
            Stage::Claiming | Stage::Releasing(_) => self.withdraw(claim, failure::as_refused(failure), effects),
            Stage::Dispatched => self.abandon(claim, failure, now, effects),
            // The response must not be revealed yet. It follows as a late one when the log has caught up.
            Stage::Storing | Stage::Recording(_) => {
                let id = claim.request.id;
                let reply = Reply::Failure(failure::encode(id, failure::as_indeterminate(failure), now));
                claim.respond(&Delivery { id, reply, order: stamp_at(now) }, effects);
                effects.notices.push(Notice::Indeterminate);
                claim.request.deadline = Millis::MAX;
                self.open.insert(id, claim.into());
            }
        }
    }

    /// Ends a claim that was handed over as indeterminate. It does not wait for the log: replaying the claim alone
    /// leads to the same outcome.
    pub(super) fn abandon(&mut self, mut claim: Claim, failure: Failure, now: Millis, effects: &mut Effects) {
        let is_pinned = claim.is_pinned();
        // Keeping the first outcome keeps its TTL, which must not outlast the handler's own cache.
        if let Some(previous) = claim.previous.take_if(|_| is_pinned) {
            return self.complete(&mut claim, *previous, effects);
        }
        let id = claim.request.id;
        let outcome = claim.outcome(Reply::Failure(failure::encode(id, failure::as_indeterminate(failure), now)), now);
        if claim.request.durable {
            self.journal.append(Record::outcome(id, &outcome), effects);
        }
        self.complete(&mut claim, outcome, effects);
    }

    /// Ends a claim that was not handed over.
    pub(super) fn withdraw(&mut self, mut claim: Claim, failure: Failure, effects: &mut Effects) {
        if claim.needs_claim_record() {
            let record = match &claim.previous {
                Some(previous) => Record::outcome(claim.request.id, previous),
                None => Record::new(Kind::Release, claim.request.id),
            };
            self.journal.append(record, effects);
        }
        match claim.previous.take() {
            Some(previous) => self.complete(&mut claim, *previous, effects),
            None => claim.refuse(failure, effects),
        }
    }

    /// Removes the matching claims and returns them in a deterministic order, oldest first.
    pub(super) fn extract(&mut self, condition: impl Fn(&Claim) -> bool) -> Vec<Claim> {
        let mut claims: Vec<_> = self.open.extract_if(|_, claim| condition(claim)).map(|(_, claim)| *claim).collect();
        claims.sort_by_cached_key(|claim| (claim.request.issued_at, claim.request.id));
        claims
    }
}
