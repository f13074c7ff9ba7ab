//! The outbound queue of a connection.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use uuid::Uuid;

use super::{CHUNK, CHUNK_HEADER_BYTES, FULL, FULL_HEADER_BYTES, Limits, MAX_FRAME_BYTES, PREFIX_BYTES};
use crate::Message;

/// Up to this size, copying a body is cheaper than another slice in a vectored write.
const MAX_COPY_BYTES: usize = 4 << 10;
/// A longer run of small frames starts a new buffer, so that a backlog is not copied as it grows.
const MAX_TAIL_BYTES: usize = 60 << 10;

/// Frames messages and queues them until they are consumed through [`Buf`].
///
/// Small messages are coalesced into one buffer; large ones are referenced, not copied.
#[derive(Debug)]
pub struct Encoder {
    max_frame: usize,
    /// Non-empty segments that precede `tail`.
    segments: VecDeque<Bytes>,
    tail: BytesMut,
    queued: u64,
    written: u64,
}

/// Frames one message body with the default frame size.
pub fn frame(body: &Bytes) -> Bytes {
    let mut encoder = Encoder::new(Limits::default().max_frame);
    encoder.push(body);
    encoder.copy_to_bytes(encoder.remaining())
}

impl Encoder {
    /// Creates an empty queue. `max_frame` is clamped to what the format allows, 23 bytes to 2 GiB.
    pub fn new(max_frame: usize) -> Self {
        let max_frame = max_frame.clamp(CHUNK_HEADER_BYTES + 1, MAX_FRAME_BYTES);
        Self { max_frame, segments: VecDeque::new(), tail: BytesMut::new(), queued: 0, written: 0 }
    }

    /// Queues an encoded message, in chunks if it does not fit in one frame.
    pub fn push(&mut self, body: &Bytes) {
        if body.len() <= self.max_frame - FULL_HEADER_BYTES {
            return self.push_frame(&[FULL], body);
        }
        self.push_chunk(Uuid::new_v4(), body, true);
    }

    /// Queues a non-empty part of a message that is not in memory as a whole. `last` ends the message.
    pub fn push_chunk(&mut self, stream: Uuid, part: &Bytes, last: bool) {
        let mut header = [CHUNK; CHUNK_HEADER_BYTES - PREFIX_BYTES];
        header[1..17].copy_from_slice(stream.as_bytes());
        let mut rest = part.clone();
        while !rest.is_empty() {
            let data = rest.split_to(rest.len().min(self.max_frame - CHUNK_HEADER_BYTES));
            header[17] = u8::from(last && rest.is_empty());
            self.push_frame(&header, &data);
        }
    }

    /// Encodes and queues a message.
    pub fn push_message(&mut self, message: &Message) {
        self.push(&message.encode());
    }

    /// Returns the stream offset at which the next message will start.
    pub fn queued_total(&self) -> u64 {
        self.queued
    }

    /// Returns the stream offset up to which bytes have been consumed.
    pub fn written_total(&self) -> u64 {
        self.written
    }

    /// Makes room for about `bytes` of messages, so that the buffer is not copied as it grows.
    pub fn reserve(&mut self, bytes: usize) {
        let bytes = bytes.min(MAX_TAIL_BYTES);
        // The extra part is for the frame headers.
        self.tail.reserve(bytes + bytes / 16);
    }

    /// Releases the buffers if nothing is queued.
    pub fn shrink(&mut self) {
        if !self.has_remaining() {
            self.segments = VecDeque::new();
            self.tail = BytesMut::new();
        }
    }

    fn push_frame(&mut self, header: &[u8], data: &Bytes) {
        if self.tail.len() > MAX_TAIL_BYTES {
            self.seal_tail();
        }
        let length = header.len() + data.len();
        self.queued += (PREFIX_BYTES + length) as u64;
        self.tail.put_u32(length as u32);
        self.tail.extend_from_slice(header);
        if data.len() <= MAX_COPY_BYTES {
            self.tail.extend_from_slice(data);
        } else {
            self.seal_tail();
            self.segments.push_back(data.clone());
        }
    }

    fn seal_tail(&mut self) {
        self.segments.push_back(self.tail.split().freeze());
    }
}

impl Buf for Encoder {
    fn remaining(&self) -> usize {
        (self.queued - self.written) as usize
    }

    fn chunk(&self) -> &[u8] {
        self.segments.front().map_or(&self.tail[..], |segment| &segment[..])
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let tail = (!self.tail.is_empty()).then_some(&self.tail[..]);
        let mut count = 0;
        for (slice, chunk) in slices.iter_mut().zip(self.segments.iter().map(|segment| &segment[..]).chain(tail)) {
            *slice = IoSlice::new(chunk);
            count += 1;
        }
        count
    }

    fn advance(&mut self, mut count: usize) {
        self.written += count as u64;
        while let Some(segment) = self.segments.front_mut() {
            if count < segment.len() {
                return segment.advance(count);
            }
            count -= segment.len();
            self.segments.pop_front();
        }
        if count == self.tail.len() { self.tail.clear() } else { self.tail.advance(count) }
    }
}
