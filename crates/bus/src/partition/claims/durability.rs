//! Advances claims as the log makes progress, and keeps the log short.

use bytes::Bytes;
use uuid::Uuid;

use super::Claims;
use super::claim::{Claim, Stage};
use crate::failure;
use crate::message::{Envelope, Millis, Reply, ToMailbox};
use crate::partition::record::Record;
use crate::partition::{Batch, Effects, Recovery, Sequence};

/// An entry is written again once it lies this many times the cache's capacity behind the end of the log. Otherwise a
/// single absent caller would retain minutes of traffic for the next start to replay.
const REWRITE_LAG: Sequence = 16;

impl Claims {
    /// Adopts the replayed state. Returns the deliveries of unconfirmed responses, each with its time of completion.
    pub(crate) fn restore(&mut self, recovery: Recovery, now: Millis) -> Vec<(Millis, Envelope)> {
        let (outcomes, replayed) = recovery.finish();
        (self.outcomes, self.log_available) = (outcomes, true);
        self.journal.resume_after(replayed);
        let mut undelivered = Vec::new();
        self.outcomes.sweep(now, |id, outcome| {
            if let Some(caller) = outcome.owed_to.clone().filter(|_| outcome.reply.is_final()) {
                let delivery = ToMailbox::Deliver(outcome.delivery(id));
                undelivered.push((outcome.completed_at, Envelope::Mailbox(caller, delivery)));
            }
        });
        undelivered
    }

    /// Returns the records appended since the last call.
    pub(crate) fn take_batch(&mut self) -> Option<Batch> {
        self.journal.take_batch()
    }

    /// Returns whether no claim is open and the log has caught up or failed.
    pub(crate) fn is_idle(&self) -> bool {
        self.open.is_empty() && (self.journal.is_flushed() || !self.log_available)
    }

    pub(crate) fn is_log_available(&self) -> bool {
        self.log_available
    }

    pub(super) fn await_record(&mut self, mut claim: Box<Claim>, stage: Stage, record: Record, effects: &mut Effects) {
        let sequence = self.journal.append(record, effects);
        (claim.stage, claim.awaiting) = (stage, Some(sequence));
        self.waiting.push_back((sequence, claim.request.id));
        self.open.insert(claim.request.id, claim);
    }

    /// Continues the claims that were waiting for the records up to `durable`.
    pub(crate) fn flushed(&mut self, durable: Sequence, now: Millis, effects: &mut Effects) {
        self.log_available = true;
        self.journal.advance(durable, effects);
        while let Some((sequence, id)) = self.waiting.pop_front_if(|(sequence, _)| *sequence <= durable) {
            let Some(mut claim) = self.take_if(id, |claim| claim.awaiting == Some(sequence)) else { continue };
            match std::mem::replace(&mut claim.stage, Stage::Claiming) {
                Stage::Recording(outcome) => self.complete(&mut claim, outcome, effects),
                Stage::Releasing(failure) => claim.refuse(*failure, effects),
                _ if now >= claim.request.deadline => {
                    let failure = failure::expired_unsent(claim.request.issued_at, claim.request.deadline, now);
                    self.withdraw(*claim, failure, effects);
                }
                _ => {
                    claim.dispatch(effects);
                    self.open.insert(id, claim);
                }
            }
        }
    }

    /// Records a large response that has been written to `location`, or gives it up if writing failed.
    pub(crate) fn stored(&mut self, id: Uuid, location: Option<Bytes>, now: Millis, effects: &mut Effects) {
        let Some(mut claim) = self.take_if(id, |claim| matches!(claim.stage, Stage::Storing)) else { return };
        match location {
            Some(location) => self.record(claim, Reply::Stored(location), now, effects),
            None => {
                // The handler considers this response delivered and may forget it, so it is not asked again.
                (claim.destination.boot, claim.previous) = (None, None);
                self.abandon(*claim, failure::storage_unavailable(), now, effects);
            }
        }
    }

    /// Drops expired outcomes, rewrites lagging entries and trims the log.
    pub(crate) fn compact(&mut self, now: Millis, effects: &mut Effects) {
        let end = self.journal.durable();
        let horizon = end.saturating_sub(REWRITE_LAG.saturating_mul(self.outcomes.capacity() as Sequence));
        let mut keep_from = end;
        self.outcomes.sweep(now, |id, outcome| {
            let Some(logged_after) = outcome.logged_after else { return };
            if logged_after < horizon && !matches!(outcome.reply, Reply::Stored(_)) {
                outcome.logged_after = Some(end);
                self.journal.rewrite(Record::outcome(id, outcome), effects);
            } else {
                keep_from = keep_from.min(logged_after);
            }
        });
        for claim in self.open.values_mut() {
            let is_first_attempt = matches!(claim.stage, Stage::Dispatched) && claim.previous.is_none();
            if claim.logged_after < horizon && is_first_attempt {
                claim.logged_after = end;
                if claim.needs_claim_record() {
                    self.journal.rewrite(Record::claim(&claim.request, &claim.destination), effects);
                }
            }
            keep_from = keep_from.min(claim.logged_after);
        }
        self.journal.trim(keep_from, effects);
    }
}
