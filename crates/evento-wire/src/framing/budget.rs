//! The memory budget for incomplete messages.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use super::FrameError;

/// Bounds the bytes of incomplete messages across all decoders that hold a clone.
///
/// Only received bytes count, so declaring a large frame costs other connections nothing. Single-frame messages of up
/// to 64 KiB are exempt, so that an exhausted budget does not stop heartbeats and ordinary requests.
#[derive(Debug, Clone)]
pub struct Budget {
    limit: usize,
    used: Arc<AtomicUsize>,
}

impl Budget {
    /// Creates a budget of `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self { limit, used: Arc::default() }
    }

    /// Creates a budget that is never exhausted.
    pub fn unlimited() -> Self {
        Self::new(usize::MAX)
    }

    /// Returns the bytes currently reserved.
    pub fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    pub(super) fn reservation(&self) -> Reservation {
        Reservation { budget: self.clone(), bytes: 0 }
    }
}

/// A share of a budget, released on drop.
#[derive(Debug)]
pub(super) struct Reservation {
    budget: Budget,
    bytes: usize,
}

impl Reservation {
    pub(super) fn grow(&mut self, bytes: usize) -> Result<(), FrameError> {
        let Budget { limit, used } = &self.budget;
        self.bytes += bytes;
        if used.fetch_add(bytes, Relaxed) + bytes > *limit {
            return Err(FrameError::BudgetExhausted { limit: *limit });
        }
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.used.fetch_sub(self.bytes, Relaxed);
    }
}
