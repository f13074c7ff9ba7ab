//! Moving the table from one store to the other while all brokers go on.
//!
//! In between the records are in both, and the metadata store decides. What one broker writes there itself and another one
//! through the leader is compared with the same row, so that a unit never has two owners, or none. Records keep their epochs.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt;
use plerion_placement::BundleName;
use plerion_placement::service_unit::{Storage, accept};

use super::records::Message;
use super::request::Stored;
use super::sequencer::{Journal, Sequencer};
use crate::row::{Epoch, Row};
use crate::table::home::Home;
use crate::table::{Change, TableError, TableStore};

/// How many rows are written to the metadata store side by side.
const AT_ONCE: usize = 100;

impl<J: Journal> Sequencer<J> {
    /// Has the table in both stores, from either of them.
    ///
    /// # Errors
    /// [`TableError`]; the table is where it was then.
    pub async fn share(&self) -> Result<(), TableError> {
        let _alone = self.access.write().await;
        self.read_topic().await?;
        match self.home.get() {
            Home::Both => return Ok(()),
            Home::MetadataStore => self.copy_to_topic().await?,
            Home::SystemTopic => self.copy_to_store().await?,
        }
        self.settle_in(Home::Both).await
    }

    /// Has the table on the topic alone, where it is in both stores. No broker may use the metadata store any more, which `is_free`
    /// tells, before and after.
    ///
    /// # Errors
    /// [`TableError`]; the table is where it was then.
    pub async fn leave_store(&self, is_free: impl AsyncFn() -> bool) -> Result<(), TableError> {
        let _alone = self.access.write().await;
        if self.home.get() != Home::Both || !is_free().await {
            return Ok(());
        }
        self.read_topic().await?;
        self.copy_to_topic().await?;
        self.settle_in(Home::SystemTopic).await?;
        // Whoever came meanwhile has read that it may.
        if !is_free().await {
            self.settle_in(Home::Both).await?;
        }
        Ok(())
    }

    /// Has the table in the metadata store alone, where it is in both. No broker may ask the leader any more.
    ///
    /// # Errors
    /// [`TableError`]; the table is where it was then.
    pub async fn leave_topic(&self) -> Result<(), TableError> {
        let _alone = self.access.write().await;
        if self.home.get() == Home::Both { self.settle_in(Home::MetadataStore).await } else { Ok(()) }
    }

    async fn settle_in(&self, home: Home) -> Result<(), TableError> {
        self.begin_numbers(&mut *self.seat.lock().await, home).await?;
        self.home.set(home);
        tracing::info!(?home, "the service unit table");
        Ok(())
    }

    /// Brings what is written in the metadata store to the topic, for as long as the table is in both.
    ///
    /// # Errors
    /// [`TableError`], after which it has to be called again.
    pub async fn follow_store(&self) -> Result<(), TableError> {
        let mut changes = self.metadata.watch(0).await?;
        {
            let _alone = self.access.write().await;
            self.read_topic().await?;
            if self.home.get() == Home::Both {
                self.copy_to_topic().await?;
            }
        }
        while let Some(change) = changes.next().await {
            let _access = self.access.read().await;
            if self.home.get() != Home::Both {
                return Ok(());
            }
            match change {
                Change::All(_) => return Err(TableError::Unavailable("changes may have been missed".into())),
                Change::Unit { unit, row, revision } => self.reflect(&unit, row.as_ref(), revision).await?,
            }
        }
        Err(TableError::Unavailable("the metadata store is closed".into()))
    }

    /// Makes the topic say what the metadata store says. To be called by whoever has the access alone.
    async fn copy_to_topic(&self) -> Result<(), TableError> {
        // Deletions come after every record the topic has, and before those that are made once the store has been read.
        self.begin_numbers(&mut *self.seat.lock().await, self.home.get()).await?;
        let deleted = self.number().await?;
        let rows: BTreeMap<BundleName, Row> = self.metadata.load(0).await?.into_iter().collect();
        let gone: Vec<BundleName> = {
            let known = self.known.borrow();
            known.records.iter().map(|(unit, _)| unit).filter(|unit| !rows.contains_key(*unit)).cloned().collect()
        };
        let gone = gone.iter().map(|unit| (unit, None, deleted));
        let rows = rows.iter().map(|(unit, row)| (unit, Some(row), row.revision));
        let copying = futures::stream::iter(gone.chain(rows))
            .map(|(unit, row, revision)| self.reflect(unit, row, revision))
            .buffer_unordered(AT_ONCE);
        copying.collect::<Vec<_>>().await.into_iter().collect()
    }

    /// Makes the topic say of a unit what the metadata store says, as of `revision`.
    async fn reflect(&self, unit: &BundleName, row: Option<&Row>, revision: Epoch) -> Result<(), TableError> {
        let turn = self.turn(unit);
        let _turn = turn.lock().await;
        let before = self.known.borrow().records.get(unit).cloned();
        let is_news = match (&before, row) {
            (Some(before), Some(row)) => before.revision < row.revision,
            (Some(before), None) => before.revision < revision,
            (None, row) => row.is_some(),
        };
        if !is_news {
            return Ok(());
        }
        let message = |row: Option<&Row>| {
            let stored = row.and_then(Stored::of);
            let number = stored.as_ref().map_or(revision, |stored| stored.number);
            Message { unit: unit.clone(), number, value: stored.map(|stored| stored.value) }
        };
        let record = |row: Option<&Row>| row.map(|row| row.record.clone());
        let (before, after) = (record(before.as_ref()), record(row));
        // The versions of a row that was deleted and made again begin anew.
        if !accept(before.as_ref(), after.as_ref(), Storage::SystemTopic) {
            self.append(&message(None), false).await?;
        }
        self.append(&message(row), true).await.map(drop)
    }

    /// Makes the metadata store say what the topic says. To be called by whoever has the access alone.
    async fn copy_to_store(&self) -> Result<(), TableError> {
        let rows: Vec<(BundleName, Row)> =
            self.known.borrow().records.iter().map(|(unit, row)| (unit.clone(), row.clone())).collect();
        let there: BTreeSet<&BundleName> = rows.iter().map(|(unit, _)| unit).collect();
        let before = self.metadata.load(0).await?;
        let gone = before.iter().map(|(unit, _)| (unit, None)).filter(|(unit, _)| !there.contains(unit));
        let copying = futures::stream::iter(gone.chain(rows.iter().map(|(unit, row)| (unit, Some(row)))))
            .map(|(unit, row)| self.metadata.copy(unit, row))
            .buffer_unordered(AT_ONCE);
        copying.collect::<Vec<_>>().await.into_iter().collect()
    }
}
