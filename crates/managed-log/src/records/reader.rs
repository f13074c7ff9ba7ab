//! Sequential and positioned reads of a record log.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use super::header::{Header, Kind};
use super::{Position, corrupt};
use crate::{Error, LogEntry, ManagedLog, ReadStatus};

const READ_AHEAD_ENTRIES: usize = 1024;
const READ_AHEAD_BYTES: usize = 1 << 20;

/// An iterator over the durable records of a log.
pub struct Replay {
    log: ManagedLog,
    kind: Kind,
    read_ahead: usize,
    /// The position after the buffered entries.
    next: Position,
    buffered: VecDeque<LogEntry>,
    /// The start and the parts so far of a value that spans entries.
    partial: Option<(Position, BytesMut)>,
}

impl Replay {
    pub(super) fn new(log: &ManagedLog, from: Position) -> Self {
        Self {
            log: log.clone(),
            kind: Kind::Record,
            read_ahead: READ_AHEAD_ENTRIES,
            next: from,
            buffered: VecDeque::new(),
            partial: None,
        }
    }

    /// Returns the next record and its position, or `None` at the end of the log.
    ///
    /// The bytes may share a much larger read buffer: copy what is kept for long.
    ///
    /// # Errors
    /// [`Error::Corrupt`] or the ledger store's error. An unreadable record is never skipped.
    pub async fn next(&mut self) -> Result<Option<(Position, Bytes)>, Error> {
        loop {
            if self.buffered.is_empty() {
                self.refill().await?;
            }
            let Some(entry) = self.buffered.front() else { return Ok(None) };
            let position = entry.position;
            let Some(header) = entry.bytes.first().copied().and_then(Header::decode) else {
                return Err(corrupt(&self.log, format!("entry {position} has an unknown header")));
            };
            let part = entry.bytes.slice(1..);
            self.buffered.pop_front();
            if let Some(value) = self.assemble(position, header, part) {
                return Ok(Some(value));
            }
        }
    }

    /// Adds a part, and returns the value that it completes. A value without its last part was cut short by a crash and
    /// never confirmed; one without its first part starts before the range being read. Both are dropped.
    fn assemble(&mut self, position: Position, header: Header, part: Bytes) -> Option<(Position, Bytes)> {
        let partial = self.partial.take();
        if header.kind != self.kind {
            return None;
        }
        if header.is_first && header.is_last {
            return Some((position, part));
        }
        let (start, mut value) = if header.is_first { (position, BytesMut::new()) } else { partial? };
        value.extend_from_slice(&part);
        if header.is_last {
            return Some((start, value.freeze()));
        }
        self.partial = Some((start, value));
        None
    }

    async fn refill(&mut self) -> Result<(), Error> {
        let mut entries = Vec::new();
        let status = self.log.read_cached(self.next, Position::LATEST, self.read_ahead, READ_AHEAD_BYTES, &mut entries);
        if entries.is_empty() && status != ReadStatus::Complete {
            let reading = self.log.read(self.next, Position::LATEST, self.read_ahead, READ_AHEAD_BYTES).await;
            entries = reading.map_err(|failure| failure.cause)?.entries;
        }
        self.next = entries.last().map_or(self.next, |entry| entry.position.after());
        self.buffered = entries.into();
        Ok(())
    }
}

/// Reads the value that starts exactly at `position`.
pub(super) async fn read_at(log: &ManagedLog, kind: Kind, position: Position) -> Result<Bytes, Error> {
    let mut reader = Replay { kind, read_ahead: 1, ..Replay::new(log, position) };
    match reader.next().await? {
        Some((start, value)) if start == position => Ok(value),
        _ => Err(corrupt(log, format!("no {kind:?} starts at {position}"))),
    }
}
