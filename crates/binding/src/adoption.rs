//! Checks stores that have no stamp yet, because they are new or predate binding, by their contents.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use futures::TryStreamExt;
use plerion_bookkeeper::directory::Directory;
use plerion_bookkeeper::store::CLUSTER_KEY;
use plerion_ledger::embedded::OpenError;
use plerion_ledger::{Epoch, LedgerId, disk, inspect};
use plerion_managed_log::Rows;
use plerion_metadata::MetadataStore;
use plerion_ownership::row::epoch_at;
use plerion_resources::{BUNDLES_ROOT, LOGS_ROOT};

use crate::{Error, Ledgers, Mismatch, root};

const PAGE_SIZE: usize = 256;

/// What the topic and bundle records say about the ledger store.
pub(crate) struct Inventory {
    required: BTreeSet<LedgerId>,
    /// The revision behind the highest epoch in any record.
    pub(crate) owner_revision: u64,
}

impl Inventory {
    pub(crate) async fn read(metadata: &dyn MetadataStore) -> Result<Self, Error> {
        let (required, owner) = Rows { metadata, topics: LOGS_ROOT, bundles: BUNDLES_ROOT }.required_ledgers().await?;
        Ok(Self { required, owner_revision: revision_of(owner) })
    }

    /// Checks that `ledgers` is the store that the records refer to. Single missing ledgers are damage to their topics,
    /// and do not stop the broker.
    pub(crate) async fn check(
        &self,
        metadata: &dyn MetadataStore,
        ledgers: &Ledgers,
        cluster: Option<&str>,
    ) -> Result<(), Error> {
        match ledgers {
            Ledgers::Embedded(directory) => self.check_embedded(metadata, directory).await,
            Ledgers::BookKeeper { tree, root } => {
                self.check_bookies(&Directory::new(tree.clone(), root), cluster).await
            }
        }
    }

    async fn check_bookies(&self, directory: &Directory, cluster: Option<&str>) -> Result<(), Error> {
        for &ledger in self.required.iter().rev() {
            let found = directory.get(ledger).await?;
            let owner = found.as_ref().and_then(|found| found.metadata.custom(CLUSTER_KEY));
            if owner.zip(cluster).is_some_and(|(owner, cluster)| owner == cluster) {
                return Ok(());
            }
        }
        self.check_nothing_is_required()
    }

    async fn check_embedded(&self, metadata: &dyn MetadataStore, directory: &Path) -> Result<(), Error> {
        let (present, ceiling) = match list(directory) {
            Err(OpenError::Io(error)) if error.kind() == io::ErrorKind::NotFound => {
                return self.check_nothing_is_required();
            }
            listed => listed?,
        };
        let Some(revision) = present.iter().map(|ledger| revision_of(ledger.epoch)).max() else {
            return self.check_nothing_is_required();
        };
        if !root::was_used(metadata).await? {
            return Err(Mismatch::MetadataMissing.into());
        }
        if self.required.last().is_some_and(|newest| *newest >= ceiling) {
            return Err(Mismatch::LedgersOlder.into());
        }
        if revision > self.owner_revision && revision > latest_revision(metadata).await? {
            return Err(Mismatch::MetadataOlder { generation: 0, revision }.into());
        }
        if present.iter().any(|ledger| self.required.contains(&ledger.id)) {
            Ok(())
        } else {
            self.check_nothing_is_required()
        }
    }

    fn check_nothing_is_required(&self) -> Result<(), Error> {
        if self.required.is_empty() { Ok(()) } else { Err(Mismatch::LedgersMissing.into()) }
    }
}

/// Returns the ledgers of an embedded store and the upper bound of its IDs.
fn list(directory: &Path) -> Result<(Vec<inspect::Ledger>, LedgerId), OpenError> {
    let disk = disk::Directory::existing(directory)?;
    // Listing creates a lock file, which must not land in an empty mount point.
    std::fs::metadata(directory.join("FORMAT"))?;
    Ok((inspect::ls(&disk)?, inspect::id_ceiling(&disk)?))
}

async fn latest_revision(metadata: &dyn MetadataStore) -> Result<u64, Error> {
    let (mut pages, mut latest) = (metadata.scan_pages("/", PAGE_SIZE), 0);
    while let Some(page) = pages.try_next().await? {
        latest = page.iter().map(|(_, record)| record.stat.modified).fold(latest, u64::max);
    }
    Ok(latest)
}

fn revision_of(epoch: Epoch) -> u64 {
    epoch.0 / epoch_at(1)
}
