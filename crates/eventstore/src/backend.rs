//! The types exchanged between the store and its backends.

use std::rc::Rc;

use bytes::Bytes;

use crate::locks::Guard;
use crate::{Command, Commit, History};

/// A fetch stops after the event that brings it to this size.
pub(crate) const MAX_FETCH_BYTES: usize = 16 << 20;

/// The result of looking up a command.
pub(crate) enum Loaded {
    /// The request id has stored an event.
    Completed { command_name: String, response: Bytes },
    /// The part of the aggregate's history after the version that the caller knows.
    History(History),
}

/// A commit on its way to storage.
pub(crate) struct Append {
    pub(crate) command: Rc<Command>,
    pub(crate) expected_version: i64,
    pub(crate) commit: Commit,
    /// Travels with the append so that the locks outlive a caller that stops waiting.
    pub(crate) _guards: Vec<Guard>,
}
