//! Ledgers that nobody names: a crash came between making one and writing the row that was to name it.
//!
//! Only rows name ledgers; what a state log holds never does. A ledger is named, if ever, by the owner who made it, under the epoch
//! it was made with. So one that has no name, and whose epoch is no owner's any more, will have none. But an owner may be gone for
//! everybody else and still run: it was stopped, or cut off, and goes on where it was. Therefore such a ledger is looked at three
//! times: then it is suspected, then fenced, and only then deleted. Whoever names it after all cannot store anything in it, and
//! finds that out as every owner does who has a successor.
//!
//! Every record below the two roots of [`Rows`] counts, whichever component wrote it. A component therefore protects its ledgers
//! by keeping its records there. It need not register or even run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::TryStreamExt;
use plerion_ledger::{Epoch, LedgerId, LedgerStore};
use plerion_metadata::MetadataStore;

use crate::Error;
use crate::row::{BundleRow, State, Stored, TopicRow};

/// How many rows are read at a time.
const PAGE: usize = 256;

/// What has no name, as far as it was looked for.
#[derive(Clone, Debug, Default)]
pub struct Orphans {
    suspected: BTreeMap<LedgerId, Suspect>,
    /// Those of others who share the store: they are not asked about again.
    foreign: BTreeSet<LedgerId>,
}

#[derive(Clone, Copy, Debug)]
struct Suspect {
    epoch: Epoch,
    is_fenced: bool,
}

/// Where rows are that name ledgers.
#[derive(Clone, Copy)]
pub struct Rows<'a> {
    /// The store.
    pub metadata: &'a dyn MetadataStore,
    /// What the rows of topics are below.
    pub topics: &'a str,
    /// What the rows of bundles are below.
    pub bundles: &'a str,
}

impl Orphans {
    /// Looks once more, and gives the ledgers that were deleted. `living` are the epochs under which owners may make ledgers. The
    /// time between two looks is what an owner has that was stopped or cut off, to find out about its successor. `pause` is awaited
    /// after each page of rows.
    ///
    /// Beside metadata without any row nothing is deleted: they are not those of these ledgers.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if a row cannot be understood, which may name any of them: nothing is deleted then. What the
    /// stores say.
    pub async fn look(
        &mut self,
        store: &dyn LedgerStore,
        rows: Rows<'_>,
        living: &BTreeSet<Epoch>,
        pause: impl AsyncFn(),
    ) -> Result<Vec<LedgerId>, Error> {
        self.collect(store, rows, living, pause, |_| true).await
    }

    /// Like [`look`](Self::look), but fences and deletes only the suspects for which `is_due` returns true.
    ///
    /// # Errors
    /// As for [`look`](Self::look).
    pub async fn collect(
        &mut self,
        store: &dyn LedgerStore,
        rows: Rows<'_>,
        living: &BTreeSet<Epoch>,
        pause: impl AsyncFn(),
        is_due: impl Fn(LedgerId) -> bool,
    ) -> Result<Vec<LedgerId>, Error> {
        // Before the rows are read: what is made meanwhile is not looked at.
        let mut unnamed: BTreeSet<LedgerId> = store.list().await?.into_iter().collect();
        self.foreign.retain(|ledger| unnamed.remove(ledger));
        if !rows.strike_out(&mut unnamed, &pause).await? {
            self.suspected.clear();
            return Ok(Vec::new());
        }
        // An owner that began just after `living` was gathered is missing from that scan, but not from the next.
        self.suspected.retain(|ledger, suspect| unnamed.remove(ledger) && !living.contains(&suspect.epoch));
        let owners: BTreeMap<_, _> = store.owners(unnamed.iter().copied().collect()).await?.into_iter().collect();
        self.foreign.extend(unnamed.iter().filter(|ledger| !owners.contains_key(ledger)));

        let mut deleted = Vec::new();
        for (ledger, suspect) in std::mem::take(&mut self.suspected) {
            if !is_due(ledger) {
                self.suspected.insert(ledger, suspect);
                continue;
            }
            if suspect.is_fenced {
                store.delete(ledger).await?;
                deleted.push(ledger);
                continue;
            }
            // Under its own epoch, by which it is known as nobody's.
            match store.recover(ledger, suspect.epoch).await {
                Ok(_) => drop(self.suspected.insert(ledger, Suspect { is_fenced: true, ..suspect })),
                // Somebody has taken it over, or deleted it.
                Err(plerion_ledger::Error::Fenced { .. } | plerion_ledger::Error::NoLedger(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let orphaned = owners.into_iter().filter(|(_, epoch)| !living.contains(epoch));
        self.suspected.extend(orphaned.map(|(ledger, epoch)| (ledger, Suspect { epoch, is_fenced: false })));
        Ok(deleted)
    }

    /// Returns the ledgers that were unreferenced in the latest scan and still exist.
    pub fn suspects(&self) -> impl Iterator<Item = LedgerId> {
        self.suspected.keys().copied()
    }

    /// Whether there is nothing to look at again.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.suspected.is_empty()
    }
}

/// The ledgers that one record references.
struct References {
    owner: Epoch,
    /// Ledgers that hold data and must exist.
    required: Vec<LedgerId>,
    /// Ledgers that are being deleted, or are reserved for a move.
    transient: Vec<LedgerId>,
}

impl From<BundleRow> for References {
    fn from(row: BundleRow) -> Self {
        Self { owner: row.owner, required: row.ledgers, transient: row.doomed.into_iter().chain(row.next).collect() }
    }
}

impl From<TopicRow> for References {
    fn from(row: TopicRow) -> Self {
        let mut required: Vec<_> = row.ledgers.iter().map(|ledger| ledger.id).collect();
        required.extend(row.compacted.map(|compacted| compacted.ledger));
        if let State::Ledger(id) = row.checkpoint.state {
            required.push(id);
        }
        Self { owner: row.owner, required, transient: row.doomed.into_iter().chain(row.next).collect() }
    }
}

impl Rows<'_> {
    /// Returns the ledgers that must exist according to the records, and the highest epoch of any record's owner. Corrupt
    /// records are skipped, so the result is no basis for deleting anything.
    ///
    /// # Errors
    /// [`Error::Metadata`] when the store fails.
    pub async fn required_ledgers(&self) -> Result<(BTreeSet<LedgerId>, Epoch), Error> {
        let (mut ledgers, mut newest) = (BTreeSet::new(), Epoch(0));
        let visit = |record: Result<References, Error>| {
            if let Ok(References { owner, required, .. }) = record {
                ledgers.extend(required);
                newest = newest.max(owner);
            }
            Ok(())
        };
        self.visit_all(&async || {}, visit).await?;
        Ok((ledgers, newest))
    }

    /// Removes every referenced ledger from `ledgers`, and returns whether there is any record.
    async fn strike_out(&self, ledgers: &mut BTreeSet<LedgerId>, pause: &impl AsyncFn()) -> Result<bool, Error> {
        let mut has_records = false;
        let visit = |record: Result<References, Error>| {
            let References { required, transient, .. } = record?;
            for ledger in required.iter().chain(&transient) {
                ledgers.remove(ledger);
            }
            has_records = true;
            Ok(())
        };
        self.visit_all(pause, visit).await?;
        Ok(has_records)
    }

    async fn visit_all(
        &self,
        pause: &impl AsyncFn(),
        mut visit: impl FnMut(Result<References, Error>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.visit_below::<BundleRow>(self.bundles, pause, &mut visit).await?;
        self.visit_below::<TopicRow>(self.topics, pause, &mut visit).await
    }

    async fn visit_below<T: Stored + Into<References>>(
        &self,
        root: &str,
        pause: &impl AsyncFn(),
        mut visit: impl FnMut(Result<References, Error>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut pages = self.metadata.scan_pages(root, PAGE);
        while let Some(page) = pages.try_next().await? {
            // Empty records are only the parents of others.
            for (path, record) in page.into_iter().filter(|(_, record)| !record.value.is_empty()) {
                let corrupt =
                    |why| Error::Corrupt { path: Arc::from(path), why: Arc::from(format!("the record: {why}")) };
                visit(T::decode(record.value).map(Into::into).map_err(corrupt))?;
            }
            pause().await;
        }
        Ok(())
    }
}
