//! Checkpoints of a record log: a snapshot in the log itself, and its position in the log's metadata.

use bytes::Bytes;

use super::header::Kind;
use super::{Position, RecordLog, Replay, corrupt, reader};
use crate::{Error, Properties};

const CHECKPOINT_PROPERTY: &str = "checkpoint";

impl RecordLog {
    /// Stores a snapshot that covers every record appended before this call, and resolves to its position. Appends
    /// continue meanwhile. Take one checkpoint at a time, and [`trim`](Self::trim) afterwards to free space.
    ///
    /// # Errors
    /// A store's error. Recovery then starts from this checkpoint or from the previous one.
    pub fn checkpoint(&self, snapshot: Bytes) -> impl Future<Output = Result<Position, Error>> + use<> {
        let (appended, log) = (self.writer.enqueue(Kind::Checkpoint, snapshot), self.log.clone());
        async move {
            let position = appended.await?;
            let value = format!("{}:{}", position.ledger, position.entry);
            log.set_properties(Properties::from([(CHECKPOINT_PROPERTY.to_owned(), value)])).await?;
            Ok(position)
        }
    }

    /// Returns the last checkpoint's snapshot, if there is one, and the records that it does not cover.
    ///
    /// # Errors
    /// [`Error::Corrupt`] or the ledger store's error.
    pub async fn recover(&self) -> Result<(Option<Bytes>, Replay), Error> {
        let Some(position) = self.checkpoint_position()? else { return Ok((None, self.replay(Position::EARLIEST))) };
        let snapshot = reader::read_at(&self.log, Kind::Checkpoint, position).await?;
        Ok((Some(snapshot), self.replay(position.after())))
    }

    pub(super) fn checkpoint_position(&self) -> Result<Option<Position>, Error> {
        let Some(value) = self.log.properties().remove(CHECKPOINT_PROPERTY) else { return Ok(None) };
        let position = value
            .split_once(':')
            .and_then(|(ledger, entry)| Some(Position::new(ledger.parse().ok()?, entry.parse().ok()?)));
        position.map(Some).ok_or_else(|| corrupt(&self.log, format!("invalid checkpoint position {value:?}")))
    }
}
