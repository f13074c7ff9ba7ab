//! What compaction left of a topic's first part: copies of some of its entries, in a ledger of their own.
//!
//! The copies come first, in the order of the originals. The entries after them say where the originals were.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use plerion_ledger::{Epoch, LedgerId};
use plerion_subscription::Position;
use roaring::RoaringTreemap;

use crate::codec::{Malformed, Put, Take};
use crate::topic_state::read_ledger;
use crate::{Context, Error};

/// The ledger of what compaction left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactedInfo {
    /// The ledger.
    pub ledger: LedgerId,
    /// How many entries were left.
    pub entries: u64,
    /// The sum of their lengths, in bytes.
    pub bytes: u64,
    /// The last entry that compaction looked at: what is after it is as it was published.
    pub horizon: Position,
}

/// What compaction left, with the places it is read at.
#[derive(Debug)]
pub(crate) struct Compacted {
    pub(crate) info: CompactedInfo,
    pub(crate) places: Places,
}

impl Compacted {
    pub(crate) async fn load(
        context: &Context,
        path: &Arc<str>,
        info: CompactedInfo,
        owner: Epoch,
    ) -> Result<Self, Error> {
        let bytes = read_ledger(context, info.ledger, info.entries, owner).await?;
        Self::decode(path, info, bytes)
    }

    /// Decodes the index of the ledger that `info` describes.
    pub(crate) fn decode(path: &Arc<str>, info: CompactedInfo, bytes: Bytes) -> Result<Self, Error> {
        let corrupt =
            |why| Error::Corrupt { path: Arc::clone(path), why: Arc::from(format!("compaction index: {why}")) };
        let places = Places::decode(bytes).map_err(corrupt)?;
        if places.len() != info.entries {
            return Err(corrupt("entry count does not match the metadata"));
        }
        Ok(Self { info, places })
    }
}

/// Places of entries, ascending, each of which can be found by its rank and the other way round.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Places(Vec<Run>);

/// The places in one ledger.
#[derive(Clone, Debug, PartialEq)]
struct Run {
    ledger: i64,
    /// How many places are in the ledgers before this one.
    before: u64,
    entries: RoaringTreemap,
}

impl Places {
    /// Adds a place after all others.
    pub(crate) fn push(&mut self, position: Position) {
        let before = self.len();
        if self.0.last().is_none_or(|run| run.ledger != position.ledger) {
            self.0.push(Run { ledger: position.ledger, before, entries: RoaringTreemap::new() });
        }
        if let Some(run) = self.0.last_mut() {
            run.entries.insert(position.entry.cast_unsigned());
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.0.last().map_or(0, |run| run.before + run.entries.len())
    }

    /// How many places are not after `position`.
    pub(crate) fn rank(&self, position: Position) -> u64 {
        let up_to = self.0.partition_point(|run| run.ledger <= position.ledger);
        let Some(run) = up_to.checked_sub(1).map(|at| &self.0[at]) else { return 0 };
        let here = match u64::try_from(position.entry) {
            _ if run.ledger < position.ledger => run.entries.len(),
            Ok(entry) => run.entries.rank(entry),
            Err(_) => 0,
        };
        run.before + here
    }

    /// The place that `rank` others are before.
    pub(crate) fn at(&self, rank: u64) -> Option<Position> {
        let up_to = self.0.partition_point(|run| run.before <= rank);
        let run = &self.0[up_to.checked_sub(1)?];
        Some(Position::new(run.ledger, run.entries.select(rank - run.before)?.cast_signed()))
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_varint(self.0.len() as u64);
        for run in &self.0 {
            out.put_i64_le(run.ledger);
            out.put_varint(run.entries.serialized_size() as u64);
            // Growing buffers take whatever is written.
            let _ = run.entries.serialize_into((&mut out).writer());
        }
        out.freeze()
    }

    fn decode(bytes: Bytes) -> Result<Self, Malformed> {
        let mut take = Take::new(bytes);
        let runs: Vec<(i64, Bytes)> = take.list(|take| Ok((take.i64()?, take.block()?)))?;
        let mut places = Self::default();
        for (ledger, entries) in runs {
            let before = places.len();
            let entries = RoaringTreemap::deserialize_from(&*entries).map_err(|_| "malformed entry bitmap")?;
            if places.0.last().is_some_and(|run| run.ledger >= ledger) {
                return Err("ledgers are out of order");
            }
            places.0.push(Run { ledger, before, entries });
        }
        Ok(places)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_found_by_rank_and_back() {
        let all = [(3, 0), (3, 7), (3, 1 << 40), (9, 2), (12, 0)].map(|(ledger, entry)| Position::new(ledger, entry));
        let mut places = Places::default();
        all.iter().for_each(|place| places.push(*place));
        let places = Places::decode(places.encode()).unwrap();
        assert_eq!(places.len(), 5);
        for (rank, place) in (0..).zip(all) {
            assert_eq!(places.at(rank), Some(place));
            assert_eq!(places.rank(place), rank + 1);
            assert_eq!(places.rank(place.before()), rank);
        }
        assert_eq!(places.at(5), None);
        assert_eq!((places.rank(Position::EARLIEST), places.rank(Position::LATEST)), (0, 5));
        assert_eq!(places.rank(Position::new(10, 5)), 4);
        assert_eq!(Places::default().at(0), None);
    }

    #[test]
    fn damaged_places_are_refused() {
        let mut places = Places::default();
        places.push(Position::new(1, 1));
        let bytes = places.encode();
        for end in 0..bytes.len() {
            assert!(Places::decode(bytes.slice(..end)).is_err(), "{end}");
        }
    }
}
