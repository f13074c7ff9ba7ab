//! What a topic that nobody has open could give back, by its row alone.

use std::time::Duration;

use bytes::Bytes;
use plerion_subscription::{Cursor, Position};

use crate::codec::Malformed;
use crate::retention::removable;
use crate::row::{State, Stored, TopicRow};
use crate::topic_state::TopicState;
use crate::{Error, LedgerInfo, Retention};

/// The ledgers of a topic that is not open, and how far its cursors have got.
#[derive(Clone, Debug)]
pub struct Unattended {
    ledgers: Vec<LedgerInfo>,
    /// A crash left ledgers open: only opening the topic tells how long they are.
    left_open: bool,
    cursors: Cursors,
    /// How far compaction has got: what is after that is kept for it.
    horizon: Option<Position>,
}

#[derive(Clone, Copy, Debug)]
enum Cursors {
    None,
    /// The mark-delete position of the slowest.
    Slowest(Position),
    /// They are not in the row.
    Elsewhere,
}

impl Unattended {
    /// Reads the row of a topic, which is at `path`.
    ///
    /// # Errors
    /// [`Error::Corrupt`].
    pub fn read(path: &str, row: Bytes) -> Result<Self, Error> {
        Self::decode(row)
            .map_err(|why| Error::Corrupt { path: path.into(), why: format!("metadata record: {why}").into() })
    }

    fn decode(row: Bytes) -> Result<Self, Malformed> {
        let row = TopicRow::decode(row)?;
        let left_open = row.open_ledgers().next().is_some() || row.next.is_some();
        let cursors = match row.checkpoint.state {
            State::Ledger(_) => Cursors::Elsewhere,
            State::Inline(state) => {
                let mut slowest = None;
                for cursor in TopicState::decode(state)?.cursors.into_values() {
                    let at = Cursor::restore(&cursor.snapshot).map_err(|_| "corrupt cursor")?.mark_delete();
                    slowest = Some(slowest.map_or(at, |slowest: Position| slowest.min(at)));
                }
                slowest.map_or(Cursors::None, Cursors::Slowest)
            }
        };
        let horizon = row.compacted.map(|compacted| compacted.horizon);
        Ok(Self { ledgers: row.ledgers, left_open, cursors, horizon })
    }

    /// Whether it keeps nothing.
    pub fn is_empty(&self) -> bool {
        self.ledgers.is_empty()
    }

    /// Returns whether the last checkpoint has cursors, or may have.
    pub fn has_cursors(&self) -> bool {
        !matches!(self.cursors, Cursors::None)
    }

    /// Returns whether the topic has been compacted.
    pub fn is_compacted(&self) -> bool {
        self.horizon.is_some()
    }

    /// Whether a crash, or an owner that has not closed it, left a ledger open.
    pub fn is_left_open(&self) -> bool {
        self.left_open
    }

    /// Whether opening it would free space, or make messages older than `ttl` count as consumed. What is in a ledger counts
    /// as old once all of it is.
    pub fn is_due(&self, ttl: Option<Duration>, retention: Retention, now_ms: u64) -> bool {
        if self.left_open {
            return true;
        }
        let expired = |ledger: &LedgerInfo| {
            let age = now_ms.saturating_sub(ledger.sealed_ms.unwrap_or(now_ms));
            ttl.is_some_and(|ttl| !ttl.is_zero() && u128::from(age) > ttl.as_millis())
        };
        let total = self.ledgers.iter().map(|ledger| ledger.bytes).sum();
        let frees = |slowest: Option<Position>| {
            let slowest = slowest.into_iter().chain(self.horizon).min();
            removable(&self.ledgers, slowest, retention, total, now_ms) > 0
        };
        match self.cursors {
            Cursors::None => frees(None),
            Cursors::Slowest(at) => {
                frees(Some(at)) || self.ledgers.iter().any(|ledger| ledger.last() > at && expired(ledger))
            }
            Cursors::Elsewhere => self.ledgers.iter().any(expired),
        }
    }
}

#[cfg(test)]
mod tests;
