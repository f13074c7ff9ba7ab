//! A topic as compaction left it: a few entries in place of the first part, and the rest as it is.

use std::rc::Rc;

use plerion_ledger::ReadError;
use plerion_subscription::{Layout, Position};

use super::spans::Spans;
use super::{Inner, LogEntry, ManagedLog};
use crate::compacted::Compacted;
use crate::{CompactedInfo, ReadFailure};

/// Selects where a handle reads the compacted ledger instead of the original entries.
#[derive(Clone, Copy, Default)]
pub(super) enum Scope {
    /// Nowhere.
    #[default]
    Original,
    /// Up to the compaction horizon.
    Compacted,
    /// Only where the original entries have been trimmed.
    Retained,
}

/// The first part of a topic, as far as a handle reads it from the compacted ledger.
pub(super) struct Prefix {
    pub(super) index: Rc<Compacted>,
    /// The last position that is not read from the original ledgers.
    pub(super) end: Position,
}

impl Prefix {
    /// Counts its entries up to and including `position`.
    pub(super) fn rank(&self, position: Position) -> u64 {
        self.index.places.rank(position.min(self.end))
    }

    /// Returns the position of the entry that `rank` others precede.
    pub(super) fn at(&self, rank: u64) -> Option<Position> {
        self.index.places.at(rank).filter(|at| *at <= self.end)
    }
}

impl ManagedLog {
    /// Has this handle read what compaction left in place of the first part, or everything. Without a compaction there is no
    /// difference, and with the first one it follows.
    pub fn read_compacted(&self, compacted: bool) {
        self.scope.set(if compacted { Scope::Compacted } else { Scope::Original });
    }

    /// Makes this handle read every stored message: the original entries, preceded by those that exist only in the
    /// compacted ledger.
    pub fn read_retained(&self) {
        self.scope.set(Scope::Retained);
    }

    /// What the last compaction left.
    pub fn compacted(&self) -> Option<CompactedInfo> {
        self.inner.row.get().compacted
    }

    /// What this handle reads in place of the first part.
    pub(super) fn prefix(&self) -> Option<Prefix> {
        let limit = match self.scope.get() {
            Scope::Original => return None,
            Scope::Compacted => Position::LATEST,
            Scope::Retained => self.inner.row.get().trimmed?,
        };
        self.inner.index().map(|index| Prefix { end: index.info.horizon.min(limit), index })
    }

    /// Returns the prefix if a read from `from` begins in it.
    pub(super) fn prefix_at(&self, from: Position) -> Option<Prefix> {
        self.prefix().filter(|prefix| from <= prefix.end)
    }

    /// Estimates the bytes after `position` that this handle reads and that exist only in the compacted ledger.
    pub(super) fn compacted_bytes_after(&self, position: Position) -> u64 {
        let Some((prefix, trimmed)) = self.prefix().zip(self.inner.row.get().trimmed) else { return 0 };
        let (info, entries) = (prefix.index.info, prefix.rank(trimmed).saturating_sub(prefix.rank(position)));
        let bytes = u128::from(info.bytes) * u128::from(entries) / u128::from(info.entries.max(1));
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }

    /// Asks for the places of the entries that this handle reads.
    fn layout<T>(&self, ask: impl FnOnce(&dyn Layout) -> T) -> T {
        let rest = &*self.inner.spans.borrow();
        match self.prefix() {
            Some(prefix) => ask(&View { prefix, rest }),
            None => ask(rest),
        }
    }
}

impl Layout for ManagedLog {
    fn first(&self) -> Position {
        self.layout(|layout| layout.first())
    }

    fn last(&self) -> Position {
        self.inner.last()
    }

    fn ceiling(&self, from: Position) -> Option<Position> {
        self.layout(|layout| layout.ceiling(from))
    }

    fn floor(&self, up_to: Position) -> Option<Position> {
        self.layout(|layout| layout.floor(up_to))
    }

    fn count(&self, from: Position, up_to: Position) -> u64 {
        self.layout(|layout| layout.count(from, up_to))
    }

    fn contains(&self, position: Position) -> bool {
        self.layout(|layout| layout.contains(position))
    }
}

/// What compaction left, and everything after that.
struct View<'a> {
    prefix: Prefix,
    rest: &'a Spans,
}

impl View<'_> {
    /// Where the rest begins.
    fn after(&self) -> Position {
        self.prefix.end.after()
    }
}

impl Layout for View<'_> {
    fn first(&self) -> Position {
        self.ceiling(Position::EARLIEST).unwrap_or_else(|| self.last().after())
    }

    fn last(&self) -> Position {
        self.rest.last()
    }

    fn ceiling(&self, from: Position) -> Option<Position> {
        let places = &self.prefix;
        places.at(places.rank(from.before())).or_else(|| self.rest.ceiling(from.max(self.after())))
    }

    fn floor(&self, up_to: Position) -> Option<Position> {
        let places = &self.prefix;
        let rest = self.rest.floor(up_to).filter(|at| *at >= self.after());
        rest.or_else(|| places.at(places.rank(up_to).checked_sub(1)?))
    }

    fn count(&self, from: Position, up_to: Position) -> u64 {
        let places = &self.prefix;
        let left = places.rank(up_to).saturating_sub(places.rank(from.before()));
        left + self.rest.count(from.max(self.after()), up_to)
    }
}

impl Inner {
    /// Reads the entries of `prefix` from `from` to `to`; none if it has none there.
    pub(super) async fn read_prefix(
        &self,
        prefix: &Prefix,
        from: Position,
        to: Position,
        max_entries: usize,
        max_bytes: usize,
    ) -> Result<Vec<LogEntry>, ReadFailure> {
        let first = prefix.rank(from.before());
        let end = prefix.rank(to).min(first.saturating_add(max_entries as u64));
        let Some(last) = end.checked_sub(1).filter(|last| *last >= first) else { return Ok(Vec::new()) };
        let entries = self.context.read_intact(prefix.index.info.ledger, first, last, max_bytes).await;
        let entries = entries.map_err(|cause| {
            let next = if let ReadError::NoLedger(_) = cause { None } else { prefix.at(first + 1) };
            let resume = next.unwrap_or_else(|| prefix.end.after());
            ReadFailure { position: prefix.at(first).unwrap_or(from), resume, cause }
        })?;
        let placed =
            |entry: plerion_ledger::Entry| Some(LogEntry { position: prefix.at(entry.id)?, bytes: entry.bytes });
        Ok(entries.into_iter().filter_map(placed).collect())
    }
}
