//! The log of one partition.

use std::collections::VecDeque;

use bytes::Bytes;
use uuid::Uuid;

use crate::partition::{Batch, Recovery, Sequence};

#[derive(Default)]
pub(super) struct Disk {
    pub(super) synced: Vec<Batch>,
    pub(super) unsynced: VecDeque<Batch>,
    pub(super) unwritten_blobs: VecDeque<(Uuid, Bytes)>,
}

impl Disk {
    /// Syncs the next batch and returns its last record.
    pub(super) fn sync(&mut self) -> Option<Sequence> {
        self.synced.push(self.unsynced.pop_front()?);
        self.synced.last().map(|batch| batch.last)
    }

    /// Stores up to `count` batches without acknowledging them, as a failed sync or a crash may.
    pub(super) fn keep_unacknowledged(&mut self, count: usize) {
        let kept = self.unsynced.iter().take(count);
        self.synced.extend(kept.map(|batch| Batch { last: Sequence::MAX, bytes: batch.bytes.clone() }));
    }

    pub(super) fn trim(&mut self, keep_from: Sequence) {
        let first_needed = self.synced.iter().rposition(|batch| batch.last <= keep_from);
        self.synced.drain(..first_needed.unwrap_or(0));
    }

    pub(super) fn recover(&mut self, mut recovery: Recovery) -> Recovery {
        self.unsynced.clear();
        self.unwritten_blobs.clear();
        for batch in &mut self.synced {
            batch.last = recovery.replay(&batch.bytes).unwrap();
        }
        recovery
    }
}
