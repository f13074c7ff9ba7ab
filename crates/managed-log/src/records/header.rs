//! The first byte of each entry of a record log.

const FIRST: u8 = 0x80;
const LAST: u8 = 0x40;

/// The kind of value that an entry is part of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Record = 1,
    Checkpoint = 2,
    BlobChunk = 3,
}

/// The parts of one value are consecutive entries, from one marked first to one marked last.
#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    pub(super) kind: Kind,
    pub(super) is_first: bool,
    pub(super) is_last: bool,
}

impl Header {
    pub(super) fn encode(self) -> u8 {
        self.kind as u8 | if self.is_first { FIRST } else { 0 } | if self.is_last { LAST } else { 0 }
    }

    pub(super) fn decode(byte: u8) -> Option<Self> {
        let kinds = [Kind::Record, Kind::Checkpoint, Kind::BlobChunk];
        let kind = kinds.into_iter().find(|kind| *kind as u8 == byte & !(FIRST | LAST))?;
        Some(Self { kind, is_first: byte & FIRST != 0, is_last: byte & LAST != 0 })
    }
}
