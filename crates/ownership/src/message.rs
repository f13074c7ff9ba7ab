//! What brokers tell each other about a bundle. The link that carries it is authenticated and ordered: a lost message is a
//! lost link.

use std::time::Duration;

use bytes::Bytes;
use plerion_placement::BrokerId;
use serde::{Deserialize, Serialize};

use crate::row::Epoch;

/// One attempt of a source to move a bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MoveId {
    /// The source's epoch.
    pub epoch: Epoch,
    /// Counts the source's attempts under this epoch.
    pub attempt: u64,
}

/// A message about one bundle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Asks the owner to move the bundle.
    Move {
        /// Version of the record the asker saw.
        version: i64,
        /// Where to.
        to: BrokerId,
        /// Time the whole move may take.
        within: Duration,
    },
    /// Answers [`Message::Move`], at once or when the move has come to its end.
    MoveEnded {
        /// Version of the record asked about.
        version: i64,
        /// Why the bundle is still where it was; `None` if it moved.
        failure: Option<MoveFailure>,
    },
    /// The state of the bundle, for a destination to build a passive copy of.
    Snapshot {
        /// The move.
        id: MoveId,
        /// The host's own.
        state: Bytes,
    },
    /// A change after the snapshot.
    Delta {
        /// The move.
        id: MoveId,
        /// 1 for the first, then without a gap.
        number: u64,
        /// The host's own.
        change: Bytes,
    },
    /// The destination's copy contains every change up to `number`.
    Applied {
        /// The move.
        id: MoveId,
        /// The last change in the copy.
        number: u64,
        /// The ledgers made for the time after the move, told once, when the copy of the snapshot is complete.
        next: Option<Bytes>,
    },
    /// The source's last word: it has no token any more.
    Final {
        /// The move.
        id: MoveId,
        /// The last change.
        number: u64,
        /// Where the source's ledgers end.
        seal: Bytes,
        /// Revision of the record that names the destination.
        epoch: Epoch,
    },
    /// The destination serves.
    Done {
        /// The move.
        id: MoveId,
    },
    /// The move is over without success. Only before the records are written.
    Abort {
        /// The move.
        id: MoveId,
        /// Why.
        failure: MoveFailure,
    },
    /// Asks the leader to write an `Owned` record over one in flight.
    Override {
        /// Version of the record in flight.
        version: i64,
        /// Who should become the owner.
        prefer: BrokerId,
        /// Nothing is to be done while this broker lives, since it will finish the step.
        unless_alive: Option<BrokerId>,
    },
    /// Asks the owner to give the bundle up, for nobody in particular.
    Unload {
        /// Version of the record the asker saw.
        version: i64,
    },
    /// Asks the leader to choose a broker for a bundle that nobody owns.
    Place,
    /// Tells the leader that a broker, which the unit's record names, refuses connections.
    Refused {
        /// The broker.
        broker: BrokerId,
    },
}

/// Why a bundle did not move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum MoveFailure {
    /// The broker asked does not own the bundle, or not at this version.
    #[error("the bundle's ownership record has changed")]
    NotOwner,
    /// A move, an unload or a split of the bundle is under way.
    #[error("another operation on the bundle is in progress")]
    Busy,
    /// The destination is not registered, not ready, or drains.
    #[error("the destination takes no bundles")]
    Destination,
    /// The link between source and destination broke.
    #[error("the link to the destination was lost")]
    Link,
    /// The time is over.
    #[error("the move timed out")]
    Deadline,
    /// The host of one side could not do its part.
    #[error("the move failed on one of the brokers")]
    Host,
    /// Another record was written first.
    #[error("a conflicting ownership record was written first")]
    Lost,
    /// Somebody asked for its end.
    #[error("the move was cancelled")]
    Cancelled,
}
