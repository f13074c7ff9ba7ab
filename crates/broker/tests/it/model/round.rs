//! Synchronization of the operations of a round with its disruption.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use tokio::sync::Barrier;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Brokers keep a client's place for 3 s after a move. On a machine that stalls for longer, clients may notice.
const GRACE_PERIOD: Duration = Duration::from_secs(3);

/// When the operations of a round act.
#[derive(Clone, Copy, Debug)]
pub(super) enum Timing {
    /// Each at a random moment within this time from the start of the disruption.
    Within(Duration),
    /// When it has finished, but on their old connections: their commands cross the broker's notification.
    Late,
}

pub(super) struct Round {
    pub(super) timing: Timing,
    start: Barrier,
    started_at: Cell<Option<Instant>>,
    finished: CancellationToken,
    deviations: RefCell<Vec<String>>,
}

impl Round {
    pub(super) fn new(actors: usize, timing: Timing) -> Self {
        Self {
            timing,
            start: Barrier::new(actors + 1),
            started_at: Cell::default(),
            finished: CancellationToken::new(),
            deviations: RefCell::default(),
        }
    }

    /// Runs the disruption once every operation is prepared, and returns how long it took.
    pub(super) async fn disrupt(&self, disruption: impl Future<Output = ()>) -> Duration {
        self.start.wait().await;
        let started = Instant::now();
        self.started_at.set(Some(started));
        disruption.await;
        self.finished.cancel();
        started.elapsed()
    }

    /// Waits until the disruption has run for `offset`, or has finished.
    pub(super) async fn reach(&self, offset: Duration) {
        self.start.wait().await;
        let _ = tokio::time::timeout(offset, self.finished.cancelled()).await;
    }

    /// Records something that a client would not have seen without the disruption.
    pub(super) fn deviate(&self, what: String) {
        tracing::info!("{what}");
        if self.started_at.get().is_some() {
            self.deviations.borrow_mut().push(what);
        }
    }

    /// Whether no reservation that the disruption created can have expired yet.
    pub(super) fn is_within_grace(&self) -> bool {
        self.started_at.get().is_some_and(|started| started.elapsed() < GRACE_PERIOD)
    }

    pub(super) fn into_deviations(self) -> Vec<String> {
        self.deviations.into_inner()
    }
}
