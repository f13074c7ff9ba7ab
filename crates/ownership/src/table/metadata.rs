//! The table on a metadata store: a row for each unit, at the path Pulsar uses.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use plerion_metadata::{
    Error, Expect, NotificationKind, PutOptions, Record, SharedMetadataStore, delete_settled, put_settled,
};
use plerion_placement::BundleName;
use plerion_placement::service_unit::{ServiceUnitRecord, Storage};

use super::{Change, Put, TableError, TableStore, check_step, codec};
use crate::row::{Row, epoch_at};

pub(super) const ROOT: &str = "/service_unit_state";
const PAGE: usize = 1_000;
/// How many rows are read at once because they changed. When a broker dies, all that it served change together, and a read waits
/// for the writes that this broker has sent before it.
const READ_AT_ONCE: usize = 1_024;
/// The field of a record that was copied from another table: the epoch it has there, and keeps until the next one is written.
const EPOCH: &str = "epoch";

/// The table below `/service_unit_state`. An outcome the store leaves unknown is read back before it is reported.
#[derive(Clone)]
pub struct MetadataTable {
    store: SharedMetadataStore,
}

impl MetadataTable {
    /// The table in `store`.
    #[must_use]
    pub fn new(store: SharedMetadataStore) -> Self {
        Self { store }
    }

    async fn read(&self, unit: &BundleName) -> Result<Option<Row>, TableError> {
        let path = path_of(unit)?;
        match self.store.get(&path).await {
            Ok(record) => record.map(|record| row(unit, &record)).transpose(),
            Err(error) => Err(failed(unit, &error)),
        }
    }

    async fn load_all(&self) -> Result<Vec<(BundleName, Row)>, TableError> {
        let mut rows = Vec::new();
        let mut after: Option<String> = None;
        loop {
            let page = self.store.scan(ROOT, after.as_deref(), PAGE).await;
            let page = page.map_err(|error| TableError::Unavailable(error.to_string()))?;
            let read = page.len();
            for (path, record) in &page {
                let Some(unit) = unit_of(path) else { continue };
                match row(&unit, record) {
                    Ok(row) => rows.push((unit, row)),
                    Err(error) => tracing::error!(%unit, %error, "failed to parse ownership record; skipping it"),
                }
            }
            if read < PAGE {
                return Ok(rows);
            }
            after = page.into_iter().next_back().map(|(path, _)| path);
        }
    }

    async fn write(
        &self,
        unit: &BundleName,
        expected: Option<&Row>,
        record: Option<&ServiceUnitRecord>,
    ) -> Result<Put, TableError> {
        let path = path_of(unit)?;
        check_step(unit, expected, record)?;
        let expect = expected.map_or(Expect::Absent, |row| Expect::Version(row.token));
        let Some(record) = record else { return self.remove(unit, &path, expect).await };
        let extra = expected.map(|row| row.extra.clone()).unwrap_or_default();
        let bytes = codec::encode(record, &extra)
            .map_err(|error| TableError::Malformed { unit: unit.clone(), why: error.to_string() })?;
        match put_settled(&*self.store, &path, Bytes::from(bytes), expect, PutOptions::LEAF).await {
            Ok(written) => Ok(Put::Accepted(Row {
                record: record.clone(),
                revision: epoch_at(written.stat.modified),
                token: written.stat.version,
                extra,
            })),
            Err(error) if error.is_conflict() => Ok(Put::Lost(self.read(unit).await?)),
            Err(error) => Err(failed(unit, &error)),
        }
    }

    async fn remove(&self, unit: &BundleName, path: &str, expect: Expect) -> Result<Put, TableError> {
        if expect == Expect::Absent {
            return Ok(Put::Lost(self.read(unit).await?));
        }
        match delete_settled(&*self.store, path, expect).await {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(Put::Lost(None)),
            Err(error) if error.is_conflict() => Ok(Put::Lost(self.read(unit).await?)),
            Err(error) => Err(failed(unit, &error)),
        }
    }

    /// Makes the row of `unit` a copy of one of another table, whatever it was.
    ///
    /// # Errors
    /// [`TableError`]; the row may be written nevertheless.
    pub async fn copy(&self, unit: &BundleName, row: Option<&Row>) -> Result<(), TableError> {
        let path = path_of(unit)?;
        let Some(row) = row else {
            return match delete_settled(&*self.store, &path, Expect::Any).await {
                Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(failed(unit, &error)),
            };
        };
        let mut extra = row.extra.clone();
        extra.insert(EPOCH.to_owned(), row.revision.into());
        let bytes = codec::encode(&row.record, &extra)
            .map_err(|error| TableError::Malformed { unit: unit.clone(), why: error.to_string() })?;
        let written = self.store.put(&path, Bytes::from(bytes), Expect::Any, PutOptions::PERSISTENT).await;
        written.map(drop).map_err(|error| failed(unit, &error))
    }

    /// What a notification means, once its row is read. `None` where nothing of the table changed.
    async fn change(&self, path: &str, kind: NotificationKind, revision: u64) -> Option<Change> {
        if kind == NotificationKind::Invalidated {
            return Some(Change::All(until_answered(|| self.load_all().boxed()).await));
        }
        let unit = unit_of(path)?;
        if kind == NotificationKind::ChildrenChanged {
            return None;
        }
        let row = until_answered(|| {
            let unit = unit.clone();
            async move {
                match self.read(&unit).await {
                    Err(error @ TableError::Malformed { .. }) => {
                        tracing::error!(%error, "failed to parse ownership record; treating it as absent");
                        Ok(None)
                    }
                    outcome => outcome,
                }
            }
            .boxed()
        })
        .await;
        let revision = epoch_at(revision);
        let revision = row.as_ref().map_or(revision, |row| row.revision.max(revision));
        Some(Change::Unit { unit, row, revision })
    }
}

/// Repeats a read until the store answers: a watch must not lose what it was told of.
async fn until_answered<'a, T>(read: impl Fn() -> BoxFuture<'a, Result<T, TableError>>) -> T {
    let mut delay = std::time::Duration::from_millis(10);
    loop {
        match read().await {
            Ok(value) => return value,
            Err(error) => tracing::warn!(%error, "reloading the service unit table"),
        }
        tokio::time::sleep(delay).await;
        delay = (delay * 2).min(std::time::Duration::from_secs(1));
    }
}

impl TableStore for MetadataTable {
    fn storage(&self) -> Storage {
        Storage::MetadataStore
    }

    fn load(&self, _partition: u32) -> BoxFuture<'_, Result<Vec<(BundleName, Row)>, TableError>> {
        self.load_all().boxed()
    }

    fn get<'a>(&'a self, unit: &'a BundleName) -> BoxFuture<'a, Result<Option<Row>, TableError>> {
        self.read(unit).boxed()
    }

    fn put<'a>(
        &'a self,
        unit: &'a BundleName,
        expected: Option<&'a Row>,
        record: Option<&'a ServiceUnitRecord>,
    ) -> BoxFuture<'a, Result<Put, TableError>> {
        self.write(unit, expected, record).boxed()
    }

    fn watch(&self, _partition: u32) -> BoxFuture<'_, Result<BoxStream<'static, Change>, TableError>> {
        async move {
            let watch = self.store.watch(ROOT).await;
            let watch = watch.map_err(|error| TableError::Unavailable(error.to_string()))?;
            let table = Arc::new(self.clone());
            let changes = watch.map(move |event| {
                let table = Arc::clone(&table);
                async move { table.change(&event.path, event.kind, event.revision).await }
            });
            Ok(changes.buffered(READ_AT_ONCE).filter_map(std::future::ready).boxed())
        }
        .boxed()
    }
}

fn row(unit: &BundleName, stored: &Record) -> Result<Row, TableError> {
    let (record, mut extra) = codec::decode(&stored.value)
        .map_err(|error| TableError::Malformed { unit: unit.clone(), why: error.to_string() })?;
    let copied = extra.shift_remove(EPOCH).and_then(|epoch| epoch.as_u64());
    let revision = copied.unwrap_or_else(|| epoch_at(stored.stat.modified));
    Ok(Row { record, revision, token: stored.stat.version, extra })
}

fn failed(unit: &BundleName, error: &Error) -> TableError {
    match error {
        Error::UnknownOutcome { .. } => TableError::Unknown { unit: unit.clone() },
        error => TableError::Unavailable(error.to_string()),
    }
}

pub(super) fn path_of(unit: &BundleName) -> Result<String, TableError> {
    let path = format!("{ROOT}/{unit}");
    let is_name =
        unit.matches('/').count() == 2 && unit.range().is_ok() && plerion_metadata::path::validate(&path).is_ok();
    if is_name { Ok(path) } else { Err(TableError::Name { unit: unit.clone() }) }
}

/// The unit whose row is at `path`, if it is the path of one.
fn unit_of(path: &str) -> Option<BundleName> {
    let unit = BundleName::from(path.strip_prefix(ROOT)?.strip_prefix('/')?);
    path_of(&unit).is_ok().then_some(unit)
}
