//! The gate that orders operations against the cut of a move.
//!
//! An operation runs entirely before the cut, so that the next owner inherits its effect, or not at all on this broker.

use tokio::sync::watch;

use crate::{Bundle, Error, Topic};

/// Holds a step of a move back until it is dropped. An admitted operation must not wait to be admitted again.
pub struct Permit {
    _held: watch::Receiver<()>,
}

/// Counts operations in flight.
#[derive(Default)]
pub(crate) struct InFlight(watch::Sender<()>);

impl InFlight {
    pub(crate) fn begin(&self) -> Permit {
        Permit { _held: self.0.subscribe() }
    }

    pub(crate) fn is_busy(&self) -> bool {
        !self.0.is_closed()
    }

    pub(crate) async fn drained(&self) {
        self.0.closed().await;
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    #[default]
    Serving,
    /// Operations wait for the outcome of the move.
    Paused,
    Moved,
}

#[derive(Default)]
pub(crate) struct Gate {
    phase: watch::Sender<Phase>,
    pub(crate) operations: InFlight,
}

impl Gate {
    pub(crate) fn set(&self, phase: Phase) {
        self.phase.send_replace(phase);
    }

    pub(crate) fn has_moved(&self) -> bool {
        *self.phase.borrow() == Phase::Moved
    }

    /// Holds new operations back, and waits until those in flight have finished or the move has ended.
    pub(crate) async fn pause(&self) {
        self.set(Phase::Paused);
        tokio::select! {
            () = self.operations.drained() => {}
            () = self.decided() => {}
        }
    }

    async fn decided(&self) {
        // The sender is `self`, so the channel cannot close.
        let _ = self.phase.subscribe().wait_for(|phase| *phase != Phase::Paused).await;
    }
}

impl Bundle {
    /// Admits an operation on `topic`, waiting while a move is being decided.
    ///
    /// # Errors
    /// [`Error::Moved`] if the bundle has left this broker.
    pub async fn admit(&self, topic: &str) -> Result<Permit, Error> {
        self.gate.decided().await;
        if self.gate.has_moved() {
            return Err(Error::Moved { topic: topic.to_owned(), to: None });
        }
        Ok(self.gate.operations.begin())
    }
}

impl Topic {
    pub(crate) fn has_moved(&self) -> bool {
        self.bundle().is_some_and(|bundle| bundle.gate.has_moved())
    }

    /// Admits an operation, as [`Bundle::admit`] does.
    ///
    /// # Errors
    /// [`Error::Moved`] if the topic has left this broker.
    pub async fn admit(&self) -> Result<Permit, Error> {
        match self.bundle() {
            Some(bundle) => bundle.admit(self.name().as_str()).await,
            None => Ok(InFlight::default().begin()),
        }
    }
}
