//! Where a topic ends, as its consumers ask.

use plerion_subscription::{Layout, Position};
use plerion_wire::{MessageMetadata, Payload, batch};

use super::Subscription;
use crate::{Error, unpack};

/// The answer to a client that asks where the topic ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastMessage {
    /// The last message's entry; (−1, −1) if there is none.
    pub position: Position,
    /// Its index in the entry's batch; −1 if the entry is no batch.
    pub batch_index: i32,
    /// How many messages the batch has; 0 if the entry is no batch.
    pub batch_size: i32,
    /// Up to where the subscription has acknowledged everything.
    pub mark_delete: Position,
}

impl Subscription {
    /// The last message of the topic, and how far this subscription is.
    ///
    /// # Errors
    /// What reading the entry says.
    pub async fn last_message(&self) -> Result<LastMessage, Error> {
        let last = self.log.floor(self.log.last());
        let none = LastMessage {
            position: Position::EARLIEST,
            batch_index: -1,
            batch_size: 0,
            mark_delete: self.mark_delete(),
        };
        let Some(position) = last else { return Ok(none) };
        let reading = self.log.read(position, position, 1, usize::MAX).await?;
        let entry = reading.entries.first().and_then(|entry| Payload::parse(&entry.bytes).ok());
        let metadata = entry.and_then(|entry| MessageMetadata::peek(entry.metadata).ok());
        let Some((entry, metadata)) = entry.zip(metadata) else { return Ok(LastMessage { position, ..none }) };
        let size = metadata.num_messages_in_batch.unwrap_or(0);
        // Who waits for a message that compaction took out of the batch would wait for ever.
        let is_compacted = self.log.compacted().is_some_and(|compacted| position <= compacted.horizon);
        let left = if is_compacted { last_left(&metadata, entry.body) } else { None };
        Ok(LastMessage { position, batch_index: left.unwrap_or(size - 1), batch_size: size, ..none })
    }
}

/// The index of the last message that compaction left in a batch.
fn last_left(metadata: &MessageMetadata<'_>, body: &[u8]) -> Option<i32> {
    if !metadata.is_batch() || metadata.encrypted {
        return None;
    }
    let body = unpack(metadata, body)?;
    let messages = batch::messages(&body).flatten();
    let left = messages.enumerate().filter(|(_, message)| !message.compacted_out).last();
    left.and_then(|(index, _)| i32::try_from(index).ok())
}
