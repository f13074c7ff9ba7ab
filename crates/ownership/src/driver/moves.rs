//! The moves from this broker, and their cancellation.

use std::time::Duration;

use plerion_placement::{BrokerId, BundleName};
use tokio::sync::oneshot;

use super::handle::{Command, Handle, HandleError};
use crate::action::Step;

/// A unit on its way from this broker to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The unit.
    pub unit: BundleName,
    /// Where to.
    pub to: BrokerId,
    /// What is being done.
    pub step: Step,
    /// For how long.
    pub lasts: Duration,
}

/// Why a move goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CancelError {
    /// There is none.
    #[error("the bundle is not being moved from this broker")]
    NotMoving,
    /// Its records are being written: it ends in moments.
    #[error("too late to cancel the move")]
    TooLate,
}

impl Handle {
    /// The moves from this broker.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn moves(&self) -> Result<Vec<Move>, HandleError> {
        let (answer, told) = oneshot::channel();
        self.send(Command::Moves(answer))?;
        told.await.map_err(|_| HandleError::Stopped)
    }

    /// Ends the move of a unit from this broker, which serves it on.
    ///
    /// # Errors
    /// [`HandleError::Cancel`] when there is no such move, or it cannot be ended any more.
    pub async fn cancel(&self, unit: &BundleName) -> Result<(), HandleError> {
        let (answer, told) = oneshot::channel();
        self.send(Command::Cancel(unit.clone(), answer))?;
        Ok(told.await.map_err(|_| HandleError::Stopped)??)
    }
}
