//! The partitions' logs: replay, group commit, trimming, and reopening after a failure.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{OptionFuture, join_all};
use plerion_managed_log::records::{Appended, Position, RecordLog, Storage};
use plerion_managed_log::{Context, Error};
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use uuid::Uuid;

use super::shared::{LogHandle, Shared};
use crate::partition::{Batch, Claims, CorruptEntry, LogTask, PARTITIONS, Recovery, Sequence, bundle_name};

const MIN_RETRY_DELAY: Duration = Duration::from_millis(50);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
enum RecoveryError {
    #[error(transparent)]
    Log(#[from] Error),
    #[error("corrupt entry at {0}: {1}")]
    Corrupt(Position, CorruptEntry),
}

/// Replays every log into the engine and starts the writers. Does not return while any log is unreadable: serving
/// without it could run a request twice.
pub(super) async fn open(shared: &Rc<Shared>, storage: Storage) {
    let context = storage.context();
    let recoveries = join_all((0..PARTITIONS).map(|partition| {
        let writer = LogWriter {
            shared: Rc::clone(shared),
            storage: storage.clone(),
            context: context.clone(),
            partition,
            ledger_starts: VecDeque::new(),
            in_flight: VecDeque::new(),
            retry_delay: MIN_RETRY_DELAY,
        };
        Box::pin(writer.start())
    }));
    let recoveries = recoveries.await;
    shared.update(|engine| engine.restore(recoveries));
}

pub(super) async fn close(shared: &Shared) {
    let handles = shared.logs.take().into_iter().flatten();
    for result in join_all(handles.map(|handle| Box::pin(async move { handle.log.close().await }))).await {
        if let Err(error) = result {
            log_event!(warn, "partition_close_failed", %error);
        }
    }
}

struct LogWriter {
    shared: Rc<Shared>,
    storage: Storage,
    context: Context,
    partition: usize,
    /// The first batch of each ledger: its last record and its position.
    ledger_starts: VecDeque<(Sequence, Position)>,
    in_flight: VecDeque<(Batch, Appended)>,
    retry_delay: Duration,
}

impl LogWriter {
    async fn start(mut self) -> Recovery {
        let (log, recovery) = loop {
            match self.recover().await {
                Ok(recovered) => break recovered,
                Err(error) => self.back_off("partition_recovery_failed", &error).await,
            }
        };
        let (tasks, inbox) = mpsc::unbounded_channel();
        self.shared.logs.borrow_mut()[self.partition] = Some(LogHandle { log: log.clone(), tasks });
        spawn_local(self.run(log, inbox));
        recovery
    }

    async fn open(&self) -> Result<RecordLog, Error> {
        Box::pin(RecordLog::open(&self.context, &bundle_name(self.partition), self.storage.epoch)).await
    }

    async fn recover(&mut self) -> Result<(RecordLog, Recovery), RecoveryError> {
        let log = self.open().await?;
        let replayed = self.replay(&log).await;
        if replayed.is_err() {
            let _ = log.close().await;
        }
        Ok((log, replayed?))
    }

    async fn replay(&mut self, log: &RecordLog) -> Result<Recovery, RecoveryError> {
        let mut recovery = Recovery::new(&self.shared.config.retention, self.shared.now());
        let mut entries = log.replay(Position::EARLIEST);
        self.ledger_starts.clear();
        while let Some((position, entry)) = entries.next().await? {
            let last = recovery.replay(&entry).map_err(|error| RecoveryError::Corrupt(position, error))?;
            self.note_position(last, position);
        }
        Ok(recovery)
    }

    async fn run(mut self, mut log: RecordLog, mut inbox: mpsc::UnboundedReceiver<LogTask>) {
        while let Err(error) = self.write(&log, &mut inbox).await {
            let Some(reopened) = self.reopen(log, error).await else { return };
            log = reopened;
            // Some of these may have been stored after all, which replay tolerates.
            for (batch, appended) in &mut self.in_flight {
                *appended = log.append(batch.bytes.clone());
            }
        }
    }

    /// Writes until the log fails or the server closes it.
    async fn write(&mut self, log: &RecordLog, inbox: &mut mpsc::UnboundedReceiver<LogTask>) -> Result<(), Error> {
        loop {
            tokio::select! {
                biased;
                task = inbox.recv() => match task {
                    Some(LogTask::Flush) => self.flush(log),
                    Some(LogTask::Store { id, body }) => self.store(log.clone(), id, body),
                    Some(LogTask::Trim(sequence)) => self.trim(log.clone(), sequence),
                    None => return Ok(()),
                },
                Some(position) = OptionFuture::from(self.in_flight.front_mut().map(|(_, appended)| appended)) => {
                    self.confirm(position?);
                }
            }
        }
    }

    fn flush(&mut self, log: &RecordLog) {
        let batch = self.shared.update(|engine| engine.claims(self.partition, |claims, _, _| claims.take_batch()));
        if let Some(batch) = batch {
            let appended = log.append(batch.bytes.clone());
            self.in_flight.push_back((batch, appended));
        }
    }

    fn confirm(&mut self, position: Position) {
        let Some((Batch { last, .. }, _)) = self.in_flight.pop_front() else { return };
        self.retry_delay = MIN_RETRY_DELAY;
        self.note_position(last, position);
        self.shared
            .update(|engine| engine.claims(self.partition, |claims, now, effects| claims.flushed(last, now, effects)));
    }

    fn store(&self, log: RecordLog, id: Uuid, body: Bytes) {
        let (shared, partition) = (Rc::clone(&self.shared), self.partition);
        spawn_local(async move {
            let blob = log.write_blob(body).await;
            let blob =
                blob.inspect_err(|error| log_event!(error, "response_store_failed", correlationId = %id, %error));
            let location = blob.ok().map(|blob| blob.encode());
            shared.update(|engine| {
                engine.claims(partition, |claims, now, effects| claims.stored(id, location, now, effects))
            });
        });
    }

    fn note_position(&mut self, last: Sequence, position: Position) {
        if self.ledger_starts.back().is_none_or(|(_, start)| start.ledger != position.ledger) {
            self.ledger_starts.push_back((last, position));
        }
    }

    fn trim(&mut self, log: RecordLog, keep_from: Sequence) {
        let Some(index) = self.ledger_starts.iter().rposition(|(last, _)| *last <= keep_from) else { return };
        let (_, position) = self.ledger_starts[index];
        self.ledger_starts.drain(..index);
        spawn_local(async move {
            if let Err(error) = log.trim(position).await {
                log_event!(warn, "bus_maintenance_failed", %error);
            }
        });
    }

    /// Returns `None` if another server has taken the partition over or this one has stopped.
    async fn reopen(&mut self, failed: RecordLog, mut error: Error) -> Option<RecordLog> {
        self.back_off("partition_log_failed", &error).await;
        let _ = failed.close().await;
        while !error.is_fenced() {
            match self.open().await {
                Ok(log) => {
                    self.shared.logs.borrow_mut()[self.partition].as_mut()?.log = log.clone();
                    return Some(log);
                }
                Err(next) => error = next,
            }
            self.back_off("partition_log_failed", &error).await;
        }
        None
    }

    async fn back_off(&mut self, event: &str, error: &dyn std::error::Error) {
        log_event!(error, event, partition = bundle_name(self.partition), %error);
        self.shared.update(|engine| engine.claims(self.partition, Claims::log_failed));
        tokio::time::sleep(self.retry_delay).await;
        self.retry_delay = MAX_RETRY_DELAY.min(2 * self.retry_delay);
    }
}
