//! One connection, made when it is needed and made again after a pause when it was lost.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use plerion_clock::SharedClock;
use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;

use super::handshake::{self, Stream};
use super::in_flight::{InFlight, Key, Sent};
use super::queue::Queue;
use super::{Settings, Waiter};
use crate::bookie::{Address, BookieId};
use crate::metrics::BookieMetrics;
use crate::protocol::{Failure, Purpose, Reply};
use crate::wire::{Frames, Status, v2, v3};

/// Room that is made before reading, in bytes.
const READ_ROOM: usize = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    V2,
    V3,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    Up,
}

pub(super) struct Link {
    bookie: BookieId,
    protocol: Protocol,
    settings: Rc<Settings>,
    clock: SharedClock,
    metrics: Arc<BookieMetrics>,
    state: Cell<State>,
    /// Not before then is a connection tried again.
    not_before: Cell<Duration>,
    failures: Cell<u32>,
    /// What whoever asks is told while no connection is tried.
    refusal: Cell<Failure>,
    queue: RefCell<Queue>,
    in_flight: RefCell<InFlight<Waiter>>,
    /// When something last came from the bookie.
    heard: Cell<Duration>,
    wake: Notify,
}

impl Link {
    pub(super) fn new(
        bookie: BookieId,
        protocol: Protocol,
        settings: Rc<Settings>,
        clock: SharedClock,
        metrics: Arc<BookieMetrics>,
    ) -> Rc<Self> {
        Rc::new(Self {
            bookie,
            protocol,
            settings,
            clock,
            queue: RefCell::new(Queue::new(Arc::clone(&metrics))),
            metrics,
            state: Cell::new(State::Idle),
            not_before: Cell::new(Duration::ZERO),
            failures: Cell::new(0),
            refusal: Cell::new(Failure::Disconnected),
            in_flight: RefCell::default(),
            heard: Cell::new(Duration::ZERO),
            wake: Notify::new(),
        })
    }

    /// Sends a frame; gives waiter and reason back if that cannot be done.
    pub(super) fn send(
        self: &Rc<Self>,
        address: impl FnOnce() -> Option<Address>,
        key: Key,
        frame: Bytes,
        waiter: Waiter,
        timeout: Duration,
    ) -> Result<(), (Waiter, Option<Failure>)> {
        let now = waiter.asked;
        if self.state.get() == State::Idle {
            let address = if now >= self.not_before.get() { address() } else { None };
            let Some(address) = address else { return Err((waiter, Some(self.refusal.get()))) };
            self.state.set(State::Up);
            tokio::task::spawn_local(drive(Rc::clone(self), address));
        }
        let mut queue = self.queue.borrow_mut();
        if queue.is_stuck(frame.len(), &self.settings, now, timeout) {
            return Err((waiter, Some(Failure::TimedOut)));
        }
        match self.in_flight.borrow_mut().put(key, waiter, now + timeout) {
            Sent::Down => {}
            Sent::Taken(waiter) => return Err((waiter, None)),
        }
        // Whoever writes goes on until nothing is left.
        if queue.push(frame, now) {
            self.wake.notify_one();
        }
        Ok(())
    }

    /// Returns whether the link is down because the latest connection attempt failed.
    pub(super) fn is_unreachable(&self) -> bool {
        self.state.get() == State::Idle && self.failures.get() > 0
    }

    fn answer(&self, waiter: Waiter, reply: Reply, now: Duration) {
        let operation = if waiter.token.purpose == Purpose::Store { &self.metrics.adds } else { &self.metrics.reads };
        let went_well = !matches!(reply, Reply::Failed(failure) if !failure.is_negative());
        operation.record(went_well, now.saturating_sub(waiter.asked), now);
        waiter.whom.answered(&self.bookie, waiter.token, reply);
    }

    /// The connection is gone: nothing that was asked on it will be answered. `failure` is what whoever waits is told.
    fn lost(&self, why: &dyn std::fmt::Display, failure: Failure) {
        tracing::debug!(bookie = %self.bookie, %why, "connection to bookie lost");
        // Only a bookie that cannot be reached is left alone; one that hung up or fell silent is asked again when there is need.
        self.failures.set(0);
        self.down(failure);
    }

    /// There was no connection.
    fn refused(&self, why: &dyn std::fmt::Display, failure: Failure) {
        self.metrics.failed_connections.fetch_add(1, Ordering::Relaxed);
        let failures = self.failures.get().saturating_add(1);
        self.failures.set(failures);
        if failures == 1 {
            tracing::warn!(bookie = %self.bookie, %why, "failed to connect to bookie");
        }
        self.refusal.set(failure);
        self.down(failure);
    }

    fn down(&self, failure: Failure) {
        let pause = self.settings.reconnect_pause * ((1 << self.failures.get().min(6)) >> 1);
        let now = self.clock.monotonic();
        self.not_before.set(now + pause);
        self.queue.replace(Queue::new(Arc::clone(&self.metrics)));
        self.state.set(State::Idle);
        let waiters = self.in_flight.borrow_mut().drain();
        for waiter in waiters {
            self.answer(waiter, Reply::Failed(failure), now);
        }
    }

    /// Tells those who have waited too long, and returns whether the bookie is silent: nothing has come since one of them asked,
    /// and the other end may be gone without a word.
    fn expire(&self) -> bool {
        let now = self.clock.monotonic();
        let expired = self.in_flight.borrow_mut().expire(now);
        let is_silent = expired.iter().any(|waiter| waiter.asked >= self.heard.get());
        for waiter in expired {
            let is_add = waiter.token.purpose == Purpose::Store;
            let late = if is_add { &self.metrics.late_adds } else { &self.metrics.late_reads };
            late.fetch_add(1, Ordering::Relaxed);
            self.answer(waiter, Reply::Failed(Failure::TimedOut), now);
        }
        is_silent
    }

    /// Hands the answer in a frame over, which came at `now`; what is not understood ends the connection.
    fn dispatch(&self, frame: Bytes, now: Duration) -> Result<(), String> {
        let decoded = match self.protocol {
            Protocol::V2 => binary_answer(frame)?,
            Protocol::V3 => Some(protobuf_answer(frame)?),
        };
        let Some((key, reply)) = decoded else { return Ok(()) };
        let waiter = self.in_flight.borrow_mut().take(key);
        if let Some(waiter) = waiter {
            self.answer(waiter, reply, now);
        }
        Ok(())
    }
}

fn binary_answer(frame: Bytes) -> Result<Option<(Key, Reply)>, String> {
    let answer = match v2::Response::decode(frame).map_err(|error| error.to_string())? {
        v2::Response::Add { status, ledger, entry } => (Key::Add(ledger, entry), reply(status, || Reply::Added)),
        v2::Response::Read { status, ledger, entry, bytes } => {
            (Key::Read(ledger, entry), reply(status, || Reply::Entry(bytes)))
        }
        v2::Response::BatchRead { status, ledger, first, id, entries } => {
            (Key::Batch(ledger, first, id), reply(status, || Reply::Entries(entries)))
        }
        v2::Response::Auth(_) => return Ok(None),
    };
    Ok(Some(answer))
}

fn protobuf_answer(frame: Bytes) -> Result<(Key, Reply), String> {
    let response = v3::Response::decode(frame).map_err(|error| error.to_string())?;
    let status = Status::from_v3(response.status);
    let reply = match response.read {
        Some(read) => reply(status, || read.body.map_or(Reply::Failed(Failure::NoEntry), Reply::Entry)),
        None => reply(status, || Reply::Added),
    };
    Ok((Key::Txn(response.header.txn), reply))
}

fn reply(status: Status, success: impl FnOnce() -> Reply) -> Reply {
    if status == Status::Ok { success() } else { Reply::Failed(Failure::of(status)) }
}

async fn drive(link: Rc<Link>, address: Address) {
    let connecting = handshake::connect(&address, &link.settings.security, crate::unique());
    match tokio::time::timeout(link.settings.connect_timeout, connecting).await {
        Ok(Ok(Stream::Plain(stream))) => {
            let (reading, writing) = stream.into_split();
            converse(&link, reading, writing).await;
        }
        Ok(Ok(Stream::Tls(stream))) => {
            let (reading, writing) = tokio::io::split(*stream);
            converse(&link, reading, writing).await;
        }
        Ok(Err(error)) => link.refused(&error, error.failure()),
        Err(_) => link.refused(&"connection timed out", Failure::Disconnected),
    }
}

async fn converse(link: &Rc<Link>, reading: impl AsyncRead + Unpin, writing: impl AsyncWrite + Unpin) {
    let (why, failure) = tokio::select! {
        error = read(link, reading) => (error, Failure::Disconnected),
        error = write(link, writing) => (error.to_string(), Failure::Disconnected),
        // It did not hang up, as bookies do on what they do not know.
        why = watch(link) => (why.to_owned(), Failure::TimedOut),
    };
    link.lost(&why, failure);
}

/// Times requests out until the connection is of no more use, and says why.
async fn watch(link: &Rc<Link>) -> &'static str {
    let settings = &link.settings;
    let period = (settings.add_timeout.min(settings.read_timeout) / 8).max(Duration::from_millis(1));
    while Rc::strong_count(link) > 1 {
        tokio::time::sleep(period).await;
        if link.expire() {
            return "the bookie stopped responding";
        }
    }
    // Nobody but the connection itself holds the link.
    "connection is no longer used"
}

async fn read(link: &Link, mut stream: impl AsyncRead + Unpin) -> String {
    let frames = Frames::new(link.settings.max_frame + (64 << 10));
    let mut received = BytesMut::new();
    loop {
        received.reserve(READ_ROOM);
        match stream.read_buf(&mut received).await {
            Ok(0) => return "the bookie closed the connection".to_owned(),
            Ok(_) => {}
            Err(error) => return error.to_string(),
        }
        let now = link.clock.monotonic();
        link.heard.set(now);
        loop {
            match frames.next(&mut received) {
                Ok(None) => break,
                Ok(Some(frame)) => {
                    if let Err(why) = link.dispatch(frame, now) {
                        return why;
                    }
                }
                Err(error) => return error.to_string(),
            }
        }
    }
}

async fn write(link: &Link, mut stream: impl AsyncWrite + Unpin) -> std::io::Error {
    loop {
        if link.queue.borrow().is_empty() {
            // TLS keeps what it could not send at once.
            if let Err(error) = stream.flush().await {
                return error;
            }
            link.wake.notified().await;
            continue;
        }
        // What waits stays in the queue until it is written.
        let written = poll_fn(|cx| Pin::new(&mut stream).poll_write_vectored(cx, &link.queue.borrow().slices()));
        match written.await {
            Ok(0) => return std::io::ErrorKind::WriteZero.into(),
            Ok(written) => link.queue.borrow_mut().written(written),
            Err(error) => return error,
        }
    }
}
