//! Numbers of new ledgers.
//!
//! A number is what the store appends to a sequential row. When those no longer fit 31 bits, rows below a counter of
//! their high half go on.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use plerion_ledger::LedgerId;
use plerion_metadata::{self as metadata, Expect, PutOptions};

use super::{Directory, DirectoryError, ledger_of, path};

const LARGEST_SHORT: u64 = 0x7fff_fffe;
const LARGEST_HIGH: u64 = 0x7fff_ffff;

impl Directory {
    /// A number that no other ledger has or will have.
    pub(super) async fn next_id(&self) -> Result<LedgerId, DirectoryError> {
        let long = self.at("idgen-long");
        let is_short = self.has_short_ids.load(Ordering::Relaxed)
            || !self.store.exists(&long).await? && self.store.children_page(&long, None, 1).await?.is_empty();
        self.has_short_ids.store(is_short, Ordering::Relaxed);
        if is_short {
            if let Some(id) = self.number(&self.at("idgen/ID-")).await?.filter(|id| *id <= LARGEST_SHORT) {
                return Ok(LedgerId(id));
            }
            self.has_short_ids.store(false, Ordering::Relaxed);
            self.put_if_absent(&long).await?;
        }
        loop {
            let high = match self.high_half(&long).await? {
                Some(high) => high,
                None => {
                    self.put_if_absent(&high_path(&long, 1)).await?;
                    continue;
                }
            };
            let low = self.number(&format!("{}/ID-", high_path(&long, high))).await?;
            if let Some(low) = low.filter(|low| *low <= LARGEST_SHORT) {
                return Ok(LedgerId(high << 32 | low));
            }
            if high >= LARGEST_HIGH {
                return Err(DirectoryError::Exhausted);
            }
            self.put_if_absent(&high_path(&long, high + 1)).await?;
        }
    }

    /// Makes new ledger IDs greater than all existing ones, and returns whether that took a repair.
    ///
    /// The ID counter is a node's version, which a key-by-key copy of the tree resets. The repair opens the next range of
    /// 64-bit IDs, as every BookKeeper client does when a range is exhausted.
    ///
    /// # Errors
    /// [`DirectoryError`] when the metadata store fails.
    pub async fn repair_id_counter(&self) -> Result<bool, DirectoryError> {
        let Some(newest) = self.newest_ledger().await? else { return Ok(false) };
        if self.next_id().await? > newest {
            return Ok(false);
        }
        let long = self.at("idgen-long");
        self.put_if_absent(&long).await?;
        self.put_if_absent(&high_path(&long, (newest.0 >> 32) + 1)).await?;
        self.has_short_ids.store(false, Ordering::Relaxed);
        Ok(true)
    }

    async fn newest_ledger(&self) -> Result<Option<LedgerId>, DirectoryError> {
        let mut pending = self.store.children(&self.root).await?;
        pending.retain(|name| path::is_top_level(name));
        // Three-digit levels hold the 64-bit IDs.
        pending.sort_by_key(String::len);
        while let Some(level) = pending.pop() {
            if let Some(ledger) = ledger_of(&level) {
                return Ok(Some(ledger));
            }
            let children = self.store.children(&self.at(&level)).await?;
            pending.extend(children.into_iter().map(|name| format!("{level}/{name}")));
        }
        Ok(None)
    }

    async fn high_half(&self, long: &str) -> Result<Option<u64>, DirectoryError> {
        let names = self.store.children(long).await?;
        Ok(names.iter().filter_map(|name| name.strip_prefix("HOB-")?.parse().ok()).max())
    }

    /// The next number of sequential rows made from `prefix`; `None` if their counter is exhausted.
    async fn number(&self, prefix: &str) -> Result<Option<u64>, DirectoryError> {
        let drawn = loop {
            match self.store.draw(prefix).await {
                Ok(drawn) => break drawn,
                // Whatever number that was stays unused.
                Err(metadata::Error::UnknownOutcome { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        };
        let number = drawn.strip_prefix(prefix).unwrap_or_default();
        if number.starts_with('-') {
            return Ok(None);
        }
        number.parse().map(Some).map_err(|_| DirectoryError::Sequence(drawn.clone()))
    }

    async fn put_if_absent(&self, path: &str) -> Result<(), DirectoryError> {
        match self.store.put(path, Bytes::new(), Expect::Absent, PutOptions::PERSISTENT).await {
            Ok(_) | Err(metadata::Error::AlreadyExists { .. } | metadata::Error::UnknownOutcome { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

fn high_path(long: &str, high: u64) -> String {
    format!("{long}/HOB-{high:010}")
}
