//! What goes from a source to a standby, and back.

use std::sync::Arc;

use bytes::Bytes;
use plerion_ledger::LedgerId;
use prost::Message;

use crate::Error;
use crate::log::LogEnd;

/// Readers refuse what has a greater version. Fields can be added without one.
pub(super) const VERSION: u32 = 1;

/// What has changed; at first everything.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Update {
    #[prost(uint32, tag = "1")]
    pub(super) version: u32,
    /// The number of the last change of the state log.
    #[prost(uint64, tag = "2")]
    pub(super) sequence: u64,
    /// The row of the bundle, if it was written.
    #[prost(message, optional, tag = "3")]
    pub(super) bundle: Option<Row>,
    /// Changes of cursors and deduplication, as the state log has them.
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) frame: Bytes,
    #[prost(message, repeated, tag = "5")]
    pub(super) topics: Vec<Topic>,
    /// The paths of topics that are not open any more.
    #[prost(string, repeated, tag = "6")]
    pub(super) closed: Vec<String>,
}

/// A row and how often it was written.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Row {
    #[prost(string, tag = "1")]
    pub(super) path: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) value: Bytes,
    #[prost(uint64, tag = "3")]
    pub(super) version: u64,
}

/// A topic that is new, or whose row was written.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Topic {
    #[prost(message, required, tag = "1")]
    pub(super) row: Row,
    /// Of a new one: its state, which contains every change up to the update's number.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(super) state: Option<Bytes>,
    /// The number of its last change.
    #[prost(uint64, tag = "3")]
    pub(super) changed: u64,
    /// How its new ledgers are replicated, if it has a way of its own.
    #[prost(message, optional, tag = "4")]
    pub(super) copies: Option<Copies>,
    /// How [`Ends`] calls it.
    #[prost(uint64, tag = "5")]
    pub(super) number: u64,
    /// The index of its compacted ledger, if that has changed and fits into the update.
    #[prost(bytes = "bytes", optional, tag = "6")]
    pub(super) index: Option<Bytes>,
}

/// See [`plerion_ledger::Copies`].
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Copies {
    #[prost(uint32, tag = "1")]
    pub(super) ensemble: u32,
    #[prost(uint32, tag = "2")]
    pub(super) write: u32,
    #[prost(uint32, tag = "3")]
    pub(super) ack: u32,
}

impl From<plerion_ledger::Copies> for Copies {
    fn from(copies: plerion_ledger::Copies) -> Self {
        Self { ensemble: copies.ensemble.into(), write: copies.write.into(), ack: copies.ack.into() }
    }
}

impl Copies {
    /// `None` if these are no numbers of hosts.
    pub(super) fn read(self) -> Option<plerion_ledger::Copies> {
        let Self { ensemble, write, ack } = self;
        Some(plerion_ledger::Copies {
            ensemble: ensemble.try_into().ok()?,
            write: write.try_into().ok()?,
            ack: ack.try_into().ok()?,
        })
    }
}

/// The ledgers that a standby has made.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Next {
    #[prost(uint32, tag = "1")]
    pub(super) version: u32,
    /// That of the state log.
    #[prost(uint64, optional, tag = "2")]
    pub(super) state: Option<u64>,
    #[prost(message, repeated, tag = "3")]
    pub(super) topics: Vec<Ledger>,
}

/// A ledger, and how much is in it.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Ledger {
    /// The path of the topic's row.
    #[prost(string, tag = "1")]
    pub(super) path: String,
    #[prost(uint64, optional, tag = "2")]
    pub(super) id: Option<u64>,
    #[prost(uint64, tag = "3")]
    pub(super) entries: u64,
}

/// Where everything ends. Tag 4 means something else to some brokers.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Seal {
    #[prost(uint32, tag = "1")]
    pub(super) version: u32,
    #[prost(uint64, tag = "2")]
    pub(super) sequence: u64,
    /// Those of the state log.
    #[prost(message, repeated, tag = "3")]
    pub(super) ledgers: Vec<Ledger>,
    /// Topics that are not open and have changes in the state log alone.
    #[prost(string, repeated, tag = "5")]
    pub(super) pending: Vec<String>,
    /// Where the topics end that go on. All others are to be opened anew.
    #[prost(message, required, tag = "6")]
    pub(super) ends: Ends,
}

/// The open ledger of each topic, one column for each fact: clients wait while this is written and read.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Ends {
    /// The numbers of the topics.
    #[prost(uint64, repeated, tag = "1")]
    pub(super) topics: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    pub(super) ledgers: Vec<u64>,
    #[prost(uint64, repeated, tag = "3")]
    pub(super) entries: Vec<u64>,
    #[prost(uint64, repeated, tag = "4")]
    pub(super) bytes: Vec<u64>,
    /// The numbers of topics without an open ledger.
    #[prost(uint64, repeated, tag = "5")]
    pub(super) idle: Vec<u64>,
}

impl Ends {
    pub(super) fn push(&mut self, topic: u64, end: Option<LogEnd>) {
        let Some(end) = end else { return self.idle.push(topic) };
        self.topics.push(topic);
        self.ledgers.push(end.ledger.0);
        self.entries.push(end.entries);
        self.bytes.push(end.bytes);
    }

    /// The numbers of the topics, with the open ledger of each.
    pub(super) fn into_each(self) -> impl Iterator<Item = (u64, Option<LogEnd>)> {
        let ends = self.ledgers.into_iter().zip(self.entries).zip(self.bytes);
        let ends = ends.map(|((ledger, entries), bytes)| Some(LogEnd { ledger: LedgerId(ledger), entries, bytes }));
        self.topics.into_iter().zip(ends).chain(self.idle.into_iter().map(|topic| (topic, None)))
    }
}

/// Reads a message whose version `version` tells.
pub(super) fn read<M: Message + Default>(bytes: Bytes, version: impl FnOnce(&M) -> u32) -> Result<M, Error> {
    let message = M::decode(bytes).map_err(|error| Error::Malformed(Arc::from(error.to_string())))?;
    match version(&message) {
        1..=VERSION => Ok(message),
        later => Err(Error::Malformed(Arc::from(format!("unsupported version {later}; the latest is {VERSION}")))),
    }
}
