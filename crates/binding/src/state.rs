//! What each store records about the binding, and the pure rules that compare the two.

use plerion_metadata::Stat;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{Error, Mismatch};

/// Covers the revisions used since the last recorded one: up to 256 ZooKeeper elections of 2^32 revisions each.
const REBASE_MARGIN: u64 = 1 << 40;

/// The ledger store's side.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub(crate) cluster: String,
    pub(crate) generation: u64,
    /// The metadata revision, including the base, that issued this generation.
    pub(crate) revision: u64,
}

/// The metadata store's side.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct State {
    /// `embedded` or `bookkeeper`.
    pub(crate) ledger_store: String,
    pub(crate) issued: u64,
    pub(crate) confirmed: u64,
    /// Added to the metadata store's revisions.
    pub(crate) revision_base: u64,
    /// A revision that the store had reached before this record's last write.
    pub(crate) last_revision: u64,
    /// The revision that created this record, once known.
    pub(crate) created_revision: Option<u64>,
}

impl State {
    /// Compares this state with the kind and the stamp of a ledger store.
    pub(crate) fn check(&self, kind: &str, stamp: Option<&Stamp>) -> Result<(), Mismatch> {
        match stamp {
            _ if self.confirmed > 0 && self.ledger_store != kind => Err(Mismatch::Kind(self.ledger_store.clone())),
            None if self.confirmed > 0 => Err(Mismatch::LedgersMissing),
            Some(stamp) if stamp.generation < self.confirmed => Err(Mismatch::LedgersOlder),
            Some(&Stamp { generation, revision, .. }) if generation > self.issued => {
                Err(Mismatch::MetadataOlder { generation, revision })
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the record, found with `stat`, was written under another sequence of revisions.
    pub(crate) fn was_copied(&self, stat: Stat) -> bool {
        self.created_revision.is_some_and(|created| created != stat.created) || stat.modified <= self.last_revision
    }

    /// Raises the base above every revision used so far, and above `revision`.
    pub(crate) fn raise_base(&mut self, revision: u64) {
        let reached = self.revision_base.saturating_add(self.last_revision).max(revision);
        self.revision_base = reached.saturating_add(REBASE_MARGIN);
    }

    /// Remembers the record's own revisions, by which a copy is recognized.
    pub(crate) fn observe(&mut self, stat: Stat) {
        (self.created_revision, self.last_revision) = (Some(stat.created), stat.modified);
    }
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("strings and integers always serialize")
}

pub(crate) fn decode<T: DeserializeOwned>(place: impl ToString, bytes: &[u8]) -> Result<T, Error> {
    serde_json::from_slice(bytes).map_err(|cause| Error::Corrupt { place: place.to_string(), cause })
}
