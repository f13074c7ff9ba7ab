//! The writing half of a connection.

use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes};
use plerion_evento_wire::Encoder;
use plerion_managed_log::records::Blob;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use uuid::Uuid;

use super::chunks;
use super::link::Link;
use super::shared::Shared;
use crate::partition::partition_of;
use crate::router::Outbound;

/// Messages are coalesced up to this size. What stays in the queue is provably unsent if the connection ends.
const BATCH_BYTES: usize = 64 << 10;
/// A large message gives way to other connections after each write of this size.
const MAX_WRITE_BYTES: usize = 256 << 10;
/// Closing a socket with unread input resets it, which can destroy the last messages. The peer gets this long to close
/// first.
const LINGER: Duration = Duration::from_millis(200);

pub(super) struct Writer<'a, W> {
    shared: &'a Shared,
    link: &'a Link,
    output: W,
    encoder: Encoder,
}

impl<'a, W: AsyncWrite + Unpin> Writer<'a, W> {
    pub(super) fn new(shared: &'a Shared, link: &'a Link, output: W) -> Self {
        Self { shared, link, output, encoder: Encoder::new(shared.config.max_frame_bytes) }
    }

    pub(super) async fn run(&mut self) -> io::Result<()> {
        loop {
            match self.link.next_message() {
                Some(Outbound::Message(body) | Outbound::Request { body, .. }) => self.encoder.push(&body),
                Some(Outbound::Stored { id, location, fallback }) => {
                    if let Err(error) = Box::pin(self.stream(id, location)).await? {
                        log_event!(error, "stored_response_unreadable", correlationId = %id, error);
                        self.encoder.push(&fallback);
                    }
                }
                None if self.encoder.has_remaining() => self.flush().await?,
                None if self.link.is_closing() => break,
                None => {
                    self.encoder.shrink();
                    self.link.wake_writer.notified().await;
                    self.encoder.reserve(self.link.unwritten_bytes());
                }
            }
            if self.encoder.remaining() >= BATCH_BYTES {
                self.flush().await?;
                tokio::task::yield_now().await;
            }
        }
        self.output.shutdown().await?;
        tokio::time::sleep(LINGER).await;
        Ok(())
    }

    async fn flush(&mut self) -> io::Result<()> {
        while self.encoder.has_remaining() {
            self.link.staged_bytes.set(self.encoder.remaining());
            let written = self.output.write_buf(&mut (&mut self.encoder).take(MAX_WRITE_BYTES)).await;
            if let (Err(error), 0) = (&written, self.encoder.written_total()) {
                log_event!(error, "handshake_send_failed", channel = self.link.session.0, %error);
            }
            if written? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.link.liveness.borrow_mut().last_write = self.shared.now();
            if self.encoder.remaining() >= BATCH_BYTES {
                tokio::task::yield_now().await;
            }
        }
        self.link.staged_bytes.set(0);
        self.output.flush().await
    }

    /// Copies a response from the log to the socket, one chunk at a time. The inner error is the log's.
    async fn stream(&mut self, id: Uuid, location: Bytes) -> io::Result<Result<(), String>> {
        let Some(blob) = Blob::decode(location.clone()) else {
            return Ok(Err("invalid location".into()));
        };
        let stream = Uuid::new_v4();
        for index in 0..blob.chunks() {
            match chunks::read(self.shared, partition_of(id.as_bytes()), &location, index).await? {
                Ok(chunk) => self.encoder.push_chunk(stream, &chunk, index + 1 == blob.chunks()),
                Err(error) => return Ok(Err(error.to_string())),
            }
            self.flush().await?;
            tokio::task::yield_now().await;
        }
        Ok(Ok(()))
    }
}
