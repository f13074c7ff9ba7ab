//! The types exchanged between the store and its backends.

use std::rc::Rc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::locks::Guard;
use crate::{Command, Commit, History};

/// A fetch stops after the event that brings it to this size.
pub(crate) const MAX_FETCH_BYTES: usize = 16 << 20;
/// A longer history would not fit in the bus message that carries it to its handler.
pub(crate) const MAX_HISTORY_BYTES: usize = 256 << 20;

/// The result of looking up a command.
#[derive(Serialize, Deserialize)]
pub(crate) enum Loaded {
    /// The request id has a stored response.
    Completed { command_name: String, response: Bytes },
    /// The part of the aggregate's history after the version that the caller knows.
    History(History),
}

/// The result of a command, as it is stored.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Decision {
    Commit(Commit),
    /// A response without an event.
    Reject(Bytes),
}

impl Decision {
    pub(crate) fn commit(&self) -> Option<&Commit> {
        match self {
            Self::Commit(commit) => Some(commit),
            Self::Reject(_) => None,
        }
    }

    pub(crate) fn response(&self) -> &Bytes {
        let (Self::Commit(Commit { response, .. }) | Self::Reject(response)) = self;
        response
    }
}

/// A decision on its way to storage.
pub(crate) struct Append {
    pub(crate) command: Rc<Command>,
    pub(crate) expected_version: i64,
    pub(crate) decision: Decision,
    /// Travels with the append so that the locks outlive a caller that stops waiting.
    pub(crate) guards: Vec<Guard>,
}
