//! Putting copies of a few entries in place of a topic's first part.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytes::Bytes;
use plerion_ledger::{AppendError, AppendSink, Body, LedgerWriter};
use plerion_metadata::Durability;
use plerion_subscription::Position;
use tokio::sync::Notify;
use tokio::task::spawn_local;

use super::end::to_the_end;
use super::{Inner, ManagedLog};
use crate::compacted::{Compacted, CompactedInfo, Places};
use crate::{Error, topic_state};

/// How many bytes of copies may be on their way to the disk.
const UNDER_WAY: usize = 4 << 20;

/// A compaction that is being written: nobody reads of it until it is [finished](Self::finish). Only one of a log may be at a
/// time.
pub struct Compaction {
    log: Rc<Inner>,
    writer: Box<dyn LedgerWriter>,
    progress: Rc<Progress>,
    places: Places,
    bytes: u64,
    /// Bytes written since everything was durable.
    under_way: usize,
}

impl ManagedLog {
    /// Begins to write down what is to be left of the topic so far.
    ///
    /// # Errors
    /// What the ledger store says.
    pub async fn begin_compaction(&self) -> Result<Compaction, Error> {
        let log = Rc::clone(&self.inner);
        log.check()?;
        let progress = Rc::new(Progress::default());
        let sink = Rc::clone(&progress) as Rc<dyn AppendSink>;
        let writer = log.context.store.create(log.state_log().owner(), log.new_ledger(false), sink).await?;
        Ok(Compaction { log, writer, progress, places: Places::default(), bytes: 0, under_way: 0 })
    }
}

impl ManagedLog {
    /// Returns whether the index of the compacted ledger is in memory, if there is such a ledger. A log must not be
    /// served without it: it would read as if its compacted part were empty.
    pub(crate) fn has_index(&self) -> bool {
        self.compacted().is_none() || self.inner.index().is_some()
    }

    /// Encodes the index of the compacted ledger for a standby.
    pub(crate) fn encode_index(&self) -> Option<Bytes> {
        Some(self.inner.index()?.places.encode())
    }

    /// Gives a standby the index that its record references: the one that the owner `sent`, or else the stored one,
    /// which is loaded in the background.
    pub(crate) fn follow_compaction(&self, sent: Option<Bytes>) -> Result<(), Error> {
        let Some(info) = self.compacted().filter(|_| !self.has_index()) else { return Ok(()) };
        let inner = Rc::clone(&self.inner);
        if let Some(sent) = sent {
            inner.adopt_index(Compacted::decode(&inner.path, info, sent)?);
            return Ok(());
        }
        spawn_local(async move {
            match Compacted::load(&inner.context, &inner.path, info, inner.state_log().owner()).await {
                Ok(index) => inner.adopt_index(index),
                Err(error) => {
                    tracing::warn!(log = %inner.path, %error, "failed to preload the compacted ledger");
                }
            }
        });
        Ok(())
    }
}

impl Inner {
    /// Returns the index of the compacted ledger that the record references.
    pub(super) fn index(&self) -> Option<Rc<Compacted>> {
        let info = self.row.get().compacted?;
        self.indexes.borrow().iter().find(|index| index.info == info).cloned()
    }

    fn adopt_index(&self, index: Compacted) {
        self.indexes.borrow_mut().push(Rc::new(index));
        self.drop_stale_indexes();
    }

    /// Must not be called while a write of the record has an unknown outcome.
    fn drop_stale_indexes(&self) {
        self.indexes.replace(self.index().into_iter().collect());
    }
}

impl Compaction {
    /// Leaves `entry` at `position`, which is after those left before. Waits while much is on its way to the disk.
    ///
    /// # Errors
    /// What the ledger store says.
    pub async fn leave(&mut self, position: Position, entry: &[u8]) -> Result<(), Error> {
        let at = self.writer.append(Body::from(entry))?;
        self.places.push(position);
        self.bytes += entry.len() as u64;
        self.under_way += entry.len();
        if self.under_way >= UNDER_WAY {
            self.progress.reached(at).await?;
            self.under_way = 0;
        }
        Ok(())
    }

    /// Puts it in place of everything up to `horizon`, durably. Goes on if the caller goes away.
    ///
    /// # Errors
    /// What the stores say; the topic is as it was then.
    pub async fn finish(self, horizon: Position) -> Result<(), Error> {
        to_the_end(async move {
            let Self { log, mut writer, places, bytes, .. } = self;
            let info = CompactedInfo { ledger: writer.ledger(), entries: places.len(), bytes, horizon };
            let written = async {
                for chunk in places.encode().chunks(topic_state::CHUNK_BYTES) {
                    writer.append(Body::from(chunk))?;
                }
                writer.close().await?;
                // Whoever closes the log has the turn: its next owner must not find the row changed.
                let _turn = log.turn.lock().await;
                log.check()?;
                let replace = |row: &mut crate::row::TopicRow| {
                    // Earlier writes are resolved by now. This one may take effect even if it reports an error.
                    log.drop_stale_indexes();
                    log.indexes.borrow_mut().push(Rc::new(Compacted { info, places }));
                    row.doomed.extend(row.compacted.replace(info).map(|before| before.ledger));
                };
                log.row.update(Durability::Synced, replace).await
            };
            let written = written.await;
            log.context.keep_if_written(info.ledger, &written).await;
            log.written(written)?;
            log.drop_stale_indexes();
            log.row.delete_doomed(&*log.context.store).await;
            Ok(())
        })
        .await
    }

    /// Gives up.
    pub async fn abandon(self) {
        let ledger = self.writer.ledger();
        drop(self.writer);
        if let Err(error) = self.log.context.store.delete(ledger).await {
            tracing::warn!(%ledger, %error, "failed to delete an unreferenced ledger; leaving it orphaned");
        }
    }
}

/// How far the copies are durable.
#[derive(Default)]
struct Progress {
    durable: Cell<Option<u64>>,
    failure: RefCell<Option<AppendError>>,
    changed: Notify,
}

impl Progress {
    /// Resolves when everything up to `entry` is durable.
    async fn reached(&self, entry: u64) -> Result<(), Error> {
        loop {
            if let Some(error) = self.failure.borrow().clone() {
                return Err(error.into());
            }
            if self.durable.get() >= Some(entry) {
                return Ok(());
            }
            self.changed.notified().await;
        }
    }
}

impl AppendSink for Progress {
    fn advanced(&self, last: u64) {
        self.durable.set(Some(last));
        self.changed.notify_one();
    }

    fn failed(&self, error: AppendError) {
        self.failure.replace(Some(error));
        self.changed.notify_one();
    }
}
