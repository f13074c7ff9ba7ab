//! What the broker notes of each entry, if it is to: when it came, and the number of its last message.

use bytes::BytesMut;
use plerion_config::EntryNote;
use plerion_ledger::{Body, Verified};
use plerion_managed_log::{AppendRefused, ManagedLog};
use plerion_subscription::{Layout, Position};
use plerion_wire::Payload;
use plerion_wire::payload::{self, CHECKSUM_PART};
use plerion_wire::proto::BrokerEntryMetadata;

use crate::{Error, Topic};

/// The property of a topic that says how many messages it has had, for when there is no entry left to say so.
const COUNT: &str = "brokerEntryCount";

/// The most a broker adds to a message, in bytes.
pub(crate) const MOST_BYTES: usize = 64;

/// What is noted of an entry, if anything is.
pub(crate) fn read(entry: &[u8]) -> Option<BrokerEntryMetadata> {
    match payload::broker_entry_len(entry) {
        0 => None,
        _ => Payload::parse(entry).ok()?.decode_broker_entry().ok()?,
    }
}

impl Topic {
    fn notes(&self, note: EntryNote) -> bool {
        self.context.settings.borrow().topics.entry_notes.as_ref().is_some_and(|notes| notes.contains(&note))
    }

    /// Appends an entry of so many messages, with what is to be noted of it. To be called once the topic has
    /// [counted](Self::count_messages).
    pub(crate) fn append(&self, log: &ManagedLog, payload: &Payload<'_>, messages: u32) -> Result<(), AppendRefused> {
        let bytes = payload.without_broker_entry();
        let verified = |skip| payload.checksum.map(|crc32c| Verified { skip, crc32c });
        if self.context.settings.borrow().topics.entry_notes.is_none() {
            return log.append(Body { bytes, verified: verified(CHECKSUM_PART as u8) });
        }
        let count = self.messages.get().unwrap_or(0) + u64::from(messages);
        let note = BrokerEntryMetadata {
            broker_timestamp: self.notes(EntryNote::Time).then(|| self.context.clock.wall_ms()),
            index: self.notes(EntryNote::Index).then(|| count - 1),
        };
        let mut entry = BytesMut::with_capacity(bytes.len() + MOST_BYTES);
        payload::put_broker_entry(&note, &mut entry);
        if let Some(checksum) = payload.missing_checksum() {
            // It could not be added on delivery, behind the note.
            entry.extend_from_slice(&checksum);
        }
        // A note takes 28 bytes at most.
        let verified = verified((entry.len() + CHECKSUM_PART) as u8);
        entry.extend_from_slice(bytes);
        log.append(Body { bytes: &entry, verified })?;
        self.messages.set(Some(count));
        Ok(())
    }

    /// Finds out how many messages the topic has had, if they are numbered.
    ///
    /// # Errors
    /// What reading the log says.
    pub(crate) async fn count_messages(&self) -> Result<(), Error> {
        let Some(log) = self.log.as_ref().filter(|_| self.messages.get().is_none() && self.notes(EntryNote::Index))
        else {
            return Ok(());
        };
        let mut count = log.properties().get(COUNT).and_then(|count| count.parse().ok()).unwrap_or(0);
        let mut last = self.last_position();
        while let Some(at) = last {
            match log.read(at, at, 1, usize::MAX).await {
                Ok(reading) if !reading.entries.is_empty() => {
                    let index = read(&reading.entries[0].bytes).and_then(|note| note.index);
                    count = count.max(index.map_or(0, |index| index + 1));
                    break;
                }
                Err(failure) => return Err(failure.into()),
                // The log has skipped it as lost, and its number with it.
                Ok(_) => last = log.previous_position(at),
            }
        }
        // Somebody else may have found out meanwhile, and published.
        self.messages.set(self.messages.get().or(Some(count)));
        Ok(())
    }

    /// Writes down how many messages there were before the last entry is deleted. Gives that entry: later ones must stay;
    /// `None` if it makes no difference.
    ///
    /// # Errors
    /// What the stores say.
    pub(crate) async fn save_count(&self) -> Result<Option<Position>, Error> {
        let Some(log) = self.log.as_ref().filter(|_| self.notes(EntryNote::Index)) else { return Ok(None) };
        self.count_messages().await?;
        let (last, count) = (log.last(), self.messages.get().unwrap_or(0));
        let mut properties = log.properties();
        if count > 0 && properties.insert(COUNT.to_owned(), count.to_string()) != Some(count.to_string()) {
            log.set_properties(properties).await?;
        }
        Ok(Some(last))
    }
}
