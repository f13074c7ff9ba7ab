//! Which messages are the last of their keys.

use std::borrow::Cow;
use std::hash::{BuildHasher, RandomState};

use bytes::{Bytes, BytesMut};
use plerion_subscription::Position;
use plerion_wire::{MessageMetadata, Payload, batch, payload};
use rustc_hash::{FxHashMap, FxHashSet};

use super::Resolver;
use crate::unpack::{pack, unpack};

/// Knows the last message of each key, of those it was [shown](Self::see).
///
/// A key takes about 60 bytes, however long it is.
pub(super) struct Latest {
    /// Keys are known by two hashes of 64 bits, which nobody can foresee.
    hashers: [RandomState; 2],
    last: FxHashMap<(u64, u64), Place>,
    /// Chunked messages of which the last chunk was not seen.
    incomplete: FxHashSet<u64>,
    keeps_keyless: bool,
    standing: Option<Standing>,
    /// A batch that would grow beyond this size by being rewritten is kept whole.
    max_entry_bytes: usize,
    /// Keys with a superseded value in such a batch. Their later messages stay, or a deleted key would come back.
    pinned: FxHashSet<(u64, u64)>,
}

/// The values of the last messages, where not every message takes the place of the one before.
struct Standing {
    resolver: Resolver,
    values: FxHashMap<(u64, u64), Vec<u8>>,
}

/// Where a message is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// At this index of the entry's batch; 0 if it is no batch.
    At(Position, usize),
    /// In chunks.
    Chunked(u64),
}

/// What compaction sees of an entry.
#[allow(clippy::large_enum_variant, reason = "there is one at a time, and only while it is looked at")]
enum Content<'a> {
    /// No message.
    Marker,
    /// Messages that nobody can look into: they are encrypted, or not understood.
    Sealed,
    /// One message.
    Message { metadata: MessageMetadata<'a>, body: &'a [u8] },
    /// A part of a message.
    Chunk { key: Option<&'a [u8]>, uuid: &'a [u8], is_last: bool },
    /// A batch, unpacked.
    Batch { metadata: &'a [u8], body: Cow<'a, [u8]> },
}

impl Latest {
    /// Knows nothing yet. Whether messages without a key are to stay is up to `keeps_keyless`, and whether one of a key takes the
    /// place of the one before, to `resolver`; without it each does.
    pub(super) fn new(keeps_keyless: bool, resolver: Option<Resolver>) -> Self {
        Self {
            hashers: [RandomState::new(), RandomState::new()],
            last: FxHashMap::default(),
            incomplete: FxHashSet::default(),
            max_entry_bytes: usize::MAX,
            pinned: FxHashSet::default(),
            keeps_keyless,
            standing: resolver.map(|resolver| Standing { resolver, values: FxHashMap::default() }),
        }
    }

    /// Limits the size to which a rewritten batch may grow.
    pub(super) fn with_max_entry_bytes(self, max_entry_bytes: usize) -> Self {
        Self { max_entry_bytes, ..self }
    }

    /// Takes note of the entry at `at`, which is after all that were noted before.
    pub(super) fn see(&mut self, at: Position, entry: &[u8]) {
        match content(entry) {
            Content::Marker | Content::Sealed => {}
            Content::Message { metadata, body } => {
                let value = || unpack(&metadata, body).unwrap_or_default();
                self.note(metadata.partition_key, Place::At(at, 0), deletes(&metadata, body), value);
            }
            Content::Chunk { key, uuid, is_last } => {
                let message = self.hashers[0].hash_one(uuid);
                if is_last {
                    self.incomplete.remove(&message);
                    self.note(key, Place::Chunked(message), false, Cow::default);
                } else {
                    self.incomplete.insert(message);
                }
            }
            Content::Batch { body, .. } => {
                for (index, message) in batch::messages(&body).flatten().enumerate() {
                    let value = || Cow::Borrowed(message.payload);
                    self.note(message.partition_key, Place::At(at, index), is_deletion(&message), value);
                }
            }
        }
    }

    /// What is to be left of the entry at `at`; nothing for none. Entries must be visited in order.
    pub(super) fn left(&mut self, at: Position, entry: &Bytes) -> Option<Bytes> {
        let whole = |stays: bool| stays.then(|| entry.clone());
        match content(entry) {
            Content::Marker => None,
            Content::Sealed => whole(true),
            Content::Message { metadata, .. } => whole(self.stays(metadata.partition_key, Place::At(at, 0))),
            Content::Chunk { key, uuid, .. } => {
                let message = self.hashers[0].hash_one(uuid);
                // The rest may be still to come.
                whole(self.incomplete.contains(&message) || self.stays(key, Place::Chunked(message)))
            }
            Content::Batch { metadata, body } => {
                let messages: Vec<_> = batch::messages(&body).flatten().collect();
                let stays = |index: usize| self.stays(messages[index].partition_key, Place::At(at, index));
                let staying: Vec<bool> = (0..messages.len()).map(stays).collect();
                if staying.iter().all(|stays| *stays) || !staying.contains(&true) {
                    return whole(staying.contains(&true));
                }
                let limit = self.max_entry_bytes.max(entry.len());
                let rewritten = rewrite(entry, metadata, &messages, &staying).filter(|left| left.len() <= limit);
                if rewritten.is_none() {
                    for key in messages.iter().filter_map(|message| message.partition_key) {
                        self.pinned.insert(self.hash(key));
                    }
                }
                rewritten.or_else(|| whole(true))
            }
        }
    }

    fn hash(&self, key: &[u8]) -> (u64, u64) {
        (self.hashers[0].hash_one(key), self.hashers[1].hash_one(key))
    }

    fn note<'a>(&mut self, key: Option<&[u8]>, place: Place, is_deletion: bool, value: impl FnOnce() -> Cow<'a, [u8]>) {
        let Some(key) = key.map(|key| self.hash(key)) else { return };
        if self.standing.as_mut().is_some_and(|standing| !standing.take(key, (!is_deletion).then(value))) {
            return;
        }
        if is_deletion {
            self.last.remove(&key);
        } else {
            self.last.insert(key, place);
        }
    }

    fn stays(&self, key: Option<&[u8]>, place: Place) -> bool {
        match key.map(|key| self.hash(key)) {
            Some(key) => self.last.get(&key) == Some(&place) || self.pinned.contains(&key),
            None => self.keeps_keyless,
        }
    }
}

impl Standing {
    /// Whether a message with this value stands, which it does from now on; `None` deletes the key.
    fn take(&mut self, key: (u64, u64), value: Option<Cow<'_, [u8]>>) -> bool {
        let before = self.values.get(&key).map(Vec::as_slice);
        let stands = (self.resolver.0)(before, value.as_deref());
        match value.filter(|_| stands) {
            Some(value) => _ = self.values.insert(key, value.into_owned()),
            None if stands => _ = self.values.remove(&key),
            None => {}
        }
        stands
    }
}

/// Rewrites a batch with only the `staying` messages, compressed with the batch's own codec.
fn rewrite(entry: &[u8], metadata: &[u8], messages: &[batch::SingleMessage<'_>], staying: &[bool]) -> Option<Bytes> {
    let mut body = BytesMut::new();
    for (message, stays) in messages.iter().zip(staying) {
        if *stays {
            message.put(&mut body);
        } else {
            batch::put_compacted_out(&mut body);
        }
    }
    let packed = pack(MessageMetadata::peek(metadata).ok()?.compression()?, &body)?;
    let mut rewritten = BytesMut::from(&entry[..payload::broker_entry_len(entry)]);
    payload::put_repacked(metadata, &packed, u32::try_from(body.len()).ok()?, &mut rewritten);
    Some(rewritten.freeze())
}

/// Whether a message on its own deletes its key.
fn deletes(metadata: &MessageMetadata<'_>, body: &[u8]) -> bool {
    // Not every client says how long a body is that it did not compress.
    let is_empty = if metadata.compression == 0 { body.is_empty() } else { metadata.uncompressed_size == 0 };
    metadata.null_value || is_empty && !metadata.encrypted
}

fn is_deletion(message: &batch::SingleMessage<'_>) -> bool {
    message.null_value || message.payload.is_empty()
}

fn content(entry: &[u8]) -> Content<'_> {
    let Ok(payload) = Payload::parse(entry) else { return Content::Sealed };
    let Ok(metadata) = MessageMetadata::peek(payload.metadata) else { return Content::Sealed };
    if metadata.marker_type.is_some() {
        return Content::Marker;
    }
    let key = metadata.partition_key;
    if let (Some(uuid), Some(chunk), Some(count @ 2..)) =
        (metadata.uuid, metadata.chunk_id, metadata.num_chunks_from_msg)
    {
        return Content::Chunk { key, uuid, is_last: chunk + 1 == count };
    }
    if !metadata.is_batch() {
        return Content::Message { metadata, body: payload.body };
    }
    match unpack(&metadata, payload.body) {
        Some(body) if !metadata.encrypted && batch::messages(&body).all(|message| message.is_ok()) => {
            Content::Batch { metadata: payload.metadata, body }
        }
        _ => Content::Sealed,
    }
}

#[cfg(test)]
mod tests;
