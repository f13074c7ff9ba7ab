//! Framed message I/O on a byte stream.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use plerion_evento_wire::{Budget, Decoder, Encoder, Limits};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

use crate::Error;

const MIN_READ_BYTES: usize = 4 << 10;
const MAX_READ_BYTES: usize = 256 << 10;
const MAX_WRITE_SLICES: usize = 32;

trait Stream: AsyncRead + AsyncWrite + Send + Sync {}

impl<S: AsyncRead + AsyncWrite + Send + Sync> Stream for S {}

/// Sends and receives message bodies, without handshake, heartbeats or retries.
///
/// This is the layer below [`Client`](crate::Client), for tools that speak the protocol themselves.
pub struct Connection {
    stream: Pin<Box<dyn Stream>>,
    encoder: Encoder,
    decoder: Decoder,
    buffer: Vec<u8>,
    unread: std::ops::Range<usize>,
    opened: Instant,
    pub(crate) last_read: Instant,
    pub(crate) last_write: Instant,
}

impl Connection {
    /// Wraps an established stream.
    pub fn new(stream: impl AsyncRead + AsyncWrite + Send + Sync + 'static, limits: Limits) -> Self {
        let now = Instant::now();
        Self {
            stream: Box::pin(stream),
            encoder: Encoder::new(limits.max_frame),
            decoder: Decoder::new(limits, Budget::unlimited()),
            buffer: vec![0; MIN_READ_BYTES],
            unread: 0..0,
            opened: now,
            last_read: now,
            last_write: now,
        }
    }

    /// Queues a message. It is written during [`Self::receive`] or [`Self::flush`].
    pub fn send(&mut self, body: &Bytes) {
        self.encoder.push(body);
    }

    /// Writes all queued messages.
    pub async fn flush(&mut self) -> Result<(), Error> {
        Ok(poll_fn(|context| self.poll_flush(context)).await?)
    }

    /// Waits for the next message, writing queued messages meanwhile. Cancel safe.
    pub async fn receive(&mut self) -> Result<Bytes, Error> {
        poll_fn(|context| {
            loop {
                if let Some(body) = self.receive_buffered()? {
                    return Poll::Ready(Ok(body));
                }
                // Keep reading while the socket is full; otherwise two busy peers would deadlock.
                let _: Poll<()> = self.poll_flush(context)?;
                ready!(self.poll_read(context))?;
            }
        })
        .await
    }

    /// Returns the next message if it has already been read from the stream.
    pub(crate) fn receive_buffered(&mut self) -> Result<Option<Bytes>, Error> {
        let mut input = &self.buffer[self.unread.clone()];
        let body = self.decoder.decode(&mut input, self.last_read - self.opened)?;
        self.unread.start = self.unread.end - input.len();
        Ok(body)
    }

    fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        if self.unread.end == self.buffer.len() {
            self.buffer.resize(MAX_READ_BYTES.min(4 * self.buffer.len()), 0);
        }
        let mut buffer = ReadBuf::new(&mut self.buffer);
        ready!(self.stream.as_mut().poll_read(context, &mut buffer))?;
        self.unread = 0..buffer.filled().len();
        self.last_read = Instant::now();
        Poll::Ready(if self.unread.is_empty() { Err(Error::Disconnected) } else { Ok(()) })
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.encoder.has_remaining() {
            let mut slices = [IoSlice::new(&[]); MAX_WRITE_SLICES];
            let written = match self.encoder.chunks_vectored(&mut slices) {
                1 => ready!(self.stream.as_mut().poll_write(context, &slices[0]))?,
                count => ready!(self.stream.as_mut().poll_write_vectored(context, &slices[..count]))?,
            };
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.encoder.advance(written);
            self.last_write = Instant::now();
        }
        self.stream.as_mut().poll_flush(context)
    }
}
