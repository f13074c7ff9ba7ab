//! Splitting a bundle: its topics stay open and go on in the state logs of its children, on the same shard.

use futures::future::try_join_all;
use tokio::sync::OwnedMutexGuard;
use tokio::task::spawn_local;

use crate::state_log::OpenLog;
use crate::{Error, ManagedLog, StateLog};

/// The logs of a bundle on their way to its children.
///
/// Topics are published to and read meanwhile. What is recorded of cursors becomes durable only with the decision: by
/// [`commit`](Self::commit) once it is written down that the children are there, or [`abort`](Self::abort). A crash before it
/// is written finds everything in the log of the parent, one after it in those of the children.
pub struct Split {
    parent: StateLog,
    children: Vec<StateLog>,
    logs: Vec<ManagedLog>,
    /// Keeps what the parent's ledgers have of its topics until it is written down that they are the children's.
    turn: OwnedMutexGuard<()>,
}

impl Split {
    /// Takes every log to the child whose number `child` gives for the path of its row. Resolves when the children have, durably,
    /// all that the parent has.
    ///
    /// # Errors
    /// What the stores say, or [`Error::NoLog`] if there is no such child. Everything is as before then.
    pub async fn begin(
        parent: &StateLog,
        children: Vec<StateLog>,
        child: impl Fn(&str) -> usize,
    ) -> Result<Self, Error> {
        let turn = parent.settle_closed().await?;
        parent.shut();
        let mut split = Self { parent: parent.clone(), children, logs: Vec::new(), turn };
        let outcome = match split.take_all(child) {
            Ok(()) => try_join_all(split.children.iter().map(StateLog::hold)).await,
            Err(error) => Err(error),
        };
        match outcome {
            Ok(_) => Ok(split),
            Err(error) => {
                split.abort();
                Err(error)
            }
        }
    }

    fn take_all(&mut self, child: impl Fn(&str) -> usize) -> Result<(), Error> {
        for OpenLog { path, log, .. } in self.parent.logs() {
            // One that has failed is opened anew, in its child.
            if log.failure().is_some() {
                continue;
            }
            let to = self.children.get(child(&path)).ok_or(Error::NoLog { path })?;
            log.rejoin(to)?;
            self.logs.push(log);
        }
        Ok(())
    }

    /// The children are the owners: whoever waits for something to be durable is told. The log of the parent ends.
    pub fn commit(self) {
        self.children.iter().for_each(StateLog::resume);
        let Self { parent, turn, .. } = self;
        drop(turn);
        spawn_local(async move {
            if let Err(error) = parent.close().await {
                tracing::warn!(%error, "failed to close the state log of a split bundle");
            }
        });
    }

    /// The parent stays the owner: its topics come back to it.
    pub fn abort(self) {
        for log in &self.logs {
            if let Err(error) = log.rejoin(&self.parent) {
                tracing::warn!(log = %log.path(), %error, "failed to return topic to its bundle after an aborted split");
            }
        }
        self.parent.resume();
        self.children.iter().for_each(StateLog::resume);
        for child in self.children {
            spawn_local(async move { _ = child.close().await });
        }
    }
}
