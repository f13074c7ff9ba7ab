//! Large payloads, written in chunks so that they do not delay the records appended meanwhile.

use std::rc::Rc;

use bytes::{Buf, Bytes, BytesMut};

use super::header::Kind;
use super::writer::MAX_PART_BYTES;
use super::{Position, RecordLog, corrupt, reader};
use crate::Error;
use crate::codec::{self, Put, Take};

const VERSION: u8 = 1;
/// The chunk size while records are being appended too. A flush takes time in proportion to its size, so this halves
/// both their latency and the blob's throughput.
const SHORT_CHUNK_BYTES: usize = 64 << 10;
/// How many chunks stay short after a record. The next record may be several flushes away, or in another log on the
/// same disk.
const SHORT_CHUNKS_AFTER_RECORD: usize = 64;

/// The location of a large payload. Replay skips blobs: store [`Blob::encode`] in a record to find one again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blob {
    len: usize,
    chunks: Vec<Position>,
}

impl Blob {
    /// Returns the payload's size in bytes.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether the payload is empty.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the number of chunks.
    pub fn chunks(&self) -> usize {
        self.chunks.len()
    }

    /// Returns the position from which the log must be kept for the blob to stay readable.
    pub fn start(&self) -> Option<Position> {
        self.chunks.first().copied()
    }

    /// Serializes the location.
    pub fn encode(&self) -> Bytes {
        codec::seal(VERSION, |out| {
            out.put_varint(self.len as u64);
            out.put_varint(self.chunks.len() as u64);
            self.chunks.iter().for_each(|chunk| out.put_position(*chunk));
        })
    }

    /// Parses the output of [`encode`](Self::encode); returns `None` for anything else.
    pub fn decode(bytes: Bytes) -> Option<Self> {
        let mut input = codec::open(VERSION, bytes).ok()?;
        let len = usize::try_from(input.int().ok()?).ok()?;
        let chunks: Vec<_> = input.list(Take::position).ok()?;
        (len.div_ceil(MAX_PART_BYTES) <= chunks.len()).then_some(Self { len, chunks })
    }
}

impl RecordLog {
    /// Writes a payload durably. Records appended meanwhile overtake it.
    ///
    /// # Errors
    /// The error that ended the log.
    pub async fn write_blob(&self, mut payload: impl Buf) -> Result<Blob, Error> {
        let trim_guard = Rc::new(self.writer.oldest_unconfirmed());
        self.blobs_in_flight.borrow_mut().retain(|guard| guard.strong_count() > 0);
        self.blobs_in_flight.borrow_mut().push(Rc::downgrade(&trim_guard));

        let mut blob = Blob { len: payload.remaining(), chunks: Vec::new() };
        let mut short_until = 0;
        // One chunk at a time: other records share a flush with it and wait for it to be written.
        while payload.has_remaining() {
            let size = if blob.chunks() < short_until { SHORT_CHUNK_BYTES } else { MAX_PART_BYTES };
            let (chunk, records) = (payload.copy_to_bytes(payload.remaining().min(size)), self.writer.records());
            blob.chunks.push(self.writer.enqueue(Kind::BlobChunk, chunk).await?);
            if self.writer.records() != records {
                short_until = blob.chunks() + SHORT_CHUNKS_AFTER_RECORD;
            }
        }
        Ok(blob)
    }

    /// Reads one chunk of a blob.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if the chunk does not exist or was trimmed, or the ledger store's error.
    pub async fn read_chunk(&self, blob: &Blob, index: usize) -> Result<Bytes, Error> {
        let position =
            blob.chunks.get(index).ok_or_else(|| corrupt(&self.log, format!("blob has no chunk {index}")))?;
        reader::read_at(&self.log, Kind::BlobChunk, *position).await
    }

    /// Reads a whole blob.
    ///
    /// # Errors
    /// As [`read_chunk`](Self::read_chunk).
    pub async fn read_blob(&self, blob: &Blob) -> Result<Bytes, Error> {
        let mut payload = BytesMut::with_capacity(blob.len);
        for index in 0..blob.chunks() {
            payload.extend_from_slice(&self.read_chunk(blob, index).await?);
            // Cached chunks are ready at once, and copying them all would stall the thread's other tasks.
            tokio::task::yield_now().await;
        }
        Ok(payload.freeze())
    }
}
