//! The connections of a shard, and which question goes over which.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use plerion_clock::SharedClock;
use plerion_ledger::LedgerId;
use rustc_hash::FxHashMap;

use super::in_flight::Key;
use super::link::{Link, Protocol};
use super::{Settings, Waiter};
use crate::bookie::{Address, BookieId};
use crate::digest::MasterKey;
use crate::metrics::Metrics;
use crate::protocol::{Call, Failure, Reply};
use crate::wire::{MAX_FRAME, v2, v3};

/// The connections to one bookie.
struct Links {
    adds: Rc<Link>,
    /// Apart from other adds: a bookie hangs up on a frame that is longer than it is set to take, and with it on everything
    /// under way.
    long_adds: Rc<Link>,
    /// Apart from adds: a bookie that does not know batches hangs up as well, when it is asked for one.
    reads: Rc<Link>,
    protobuf: Rc<Link>,
}

pub(crate) struct Connections {
    settings: Rc<Settings>,
    clock: SharedClock,
    metrics: Arc<Metrics>,
    links: RefCell<FxHashMap<BookieId, Rc<Links>>>,
    next: Cell<u64>,
}

impl Connections {
    pub(crate) fn new(settings: Settings, clock: SharedClock, metrics: Arc<Metrics>) -> Self {
        Self { settings: Rc::new(settings), clock, metrics, links: RefCell::default(), next: Cell::new(1) }
    }

    fn links(&self, bookie: &BookieId) -> Rc<Links> {
        let mut all = self.links.borrow_mut();
        if let Some(links) = all.get(bookie) {
            return Rc::clone(links);
        }
        let metrics = self.metrics.bookie(bookie);
        let link = |protocol| {
            let (settings, metrics) = (Rc::clone(&self.settings), Arc::clone(&metrics));
            Link::new(bookie.clone(), protocol, settings, self.clock.clone(), metrics)
        };
        let links = Rc::new(Links {
            adds: link(Protocol::V2),
            long_adds: link(Protocol::V2),
            reads: link(Protocol::V2),
            protobuf: link(Protocol::V3),
        });
        all.insert(bookie.clone(), Rc::clone(&links));
        links
    }

    /// Returns whether the latest attempt to connect to a bookie for writing failed.
    pub(crate) fn is_unreachable(&self, bookie: &BookieId) -> bool {
        let links = self.links(bookie);
        links.adds.is_unreachable() || links.long_adds.is_unreachable()
    }

    /// Asks a bookie. Whoever waits is told once.
    pub(crate) fn call(
        &self,
        bookie: &BookieId,
        address: impl Fn() -> Option<Address>,
        (ledger, key): (LedgerId, MasterKey),
        call: &Call,
        waiter: Waiter,
    ) {
        let links = self.links(bookie);
        let (link, timeout) = match call {
            Call::Add(_) | Call::WriteBack(_) => (&links.adds, self.settings.add_timeout),
            Call::Read(_) | Call::FencingRead(_) | Call::Batch { .. } => (&links.reads, self.settings.read_timeout),
        };
        let number = self.next.get();
        self.next.set(number + 1);
        let mut waiter = waiter;
        if let Some((what, frame)) = binary(ledger, key, call, number) {
            let link = if frame.len() > MAX_FRAME { &links.long_adds } else { link };
            match link.send(&address, what, frame, waiter, timeout) {
                Ok(()) => return,
                Err((waiter, Some(failure))) => return later(bookie.clone(), waiter, failure),
                // The same is under way there: over here, answers have numbers.
                Err((back, None)) => waiter = back,
            }
        }
        let Some(frame) = protobuf(ledger, key, call, number) else {
            return later(bookie.clone(), waiter, Failure::Busy);
        };
        match links.protobuf.send(address, Key::Txn(number), frame, waiter, timeout) {
            Ok(()) => {}
            Err((waiter, failure)) => later(bookie.clone(), waiter, failure.unwrap_or(Failure::Busy)),
        }
    }
}

/// Tells a failure, but not from within the asking.
fn later(bookie: BookieId, waiter: Waiter, failure: Failure) {
    tokio::task::spawn_local(async move {
        waiter.whom.answered(&bookie, waiter.token, Reply::Failed(failure));
    });
}

/// Bytes by which a frame of the protobuf protocol may be longer than the entry in it.
const PROTOBUF_OVERHEAD: usize = 128;

/// The question in the binary protocol, if it may be asked there: a fence must not be taken for a plain read.
fn binary(ledger: LedgerId, master_key: MasterKey, call: &Call, number: u64) -> Option<(Key, Bytes)> {
    let (key, request) = match call {
        Call::Add(frame) => {
            let entry = frame.get(v2::ADD_PREFIX + 8..)?.first_chunk::<8>()?;
            return Some((Key::Add(ledger, i64::from_be_bytes(*entry)), frame.clone()));
        }
        Call::Read(entry) => {
            (Key::Read(ledger, *entry), v2::Request::Read { flags: 0, ledger, entry: *entry, key: None })
        }
        Call::Batch { first, count, max_bytes } => {
            let id = i64::try_from(number).ok()?;
            let request = v2::Request::BatchRead {
                flags: 0,
                ledger,
                first: *first,
                id,
                max_count: *count,
                max_bytes: *max_bytes,
                key: None,
            };
            (Key::Batch(ledger, *first, id), request)
        }
        // What a bookie may hang up on is kept off the connection of the other protocol.
        Call::WriteBack(entry) if entry.len() + PROTOBUF_OVERHEAD > MAX_FRAME => {
            let id = i64::from_be_bytes(*entry.get(8..)?.first_chunk::<8>()?);
            let flags = v2::RECOVERY | v2::PRIORITY;
            (Key::Add(ledger, id), v2::Request::Add { flags, key: master_key, entry: entry.clone() })
        }
        Call::FencingRead(_) | Call::WriteBack(_) => return None,
    };
    let mut out = BytesMut::new();
    request.encode(&mut out);
    Some((key, out.freeze()))
}

fn protobuf(ledger: LedgerId, key: MasterKey, call: &Call, txn: u64) -> Option<Bytes> {
    let id = i64::try_from(ledger.0).ok()?;
    let read = |entry| v3::ReadRequest { ledger: id, entry, ..v3::ReadRequest::default() };
    let master_key = || Bytes::copy_from_slice(&key.0);
    let request = match call {
        Call::Add(frame) => v3::Request {
            add: Some(add(id, master_key(), frame.slice(v2::ADD_PREFIX..), None)?),
            ..v3::Request::new(v3::operation::ADD, txn)
        },
        Call::WriteBack(entry) => v3::Request {
            add: Some(add(id, master_key(), entry.clone(), Some(v3::flag::RECOVERY_ADD))?),
            ..v3::Request::new(v3::operation::ADD, txn).with_priority()
        },
        Call::Read(entry) => v3::Request { read: Some(read(*entry)), ..v3::Request::new(v3::operation::READ, txn) },
        Call::FencingRead(entry) => {
            let fencing =
                v3::ReadRequest { master_key: Some(master_key()), flag: Some(v3::flag::FENCE_LEDGER), ..read(*entry) };
            v3::Request { read: Some(fencing), ..v3::Request::new(v3::operation::READ, txn).with_priority() }
        }
        Call::Batch { .. } => return None,
    };
    let mut out = BytesMut::new();
    v3::encode(&request, &mut out);
    Some(out.freeze())
}

fn add(ledger: i64, master_key: Bytes, body: Bytes, flag: Option<i32>) -> Option<v3::AddRequest> {
    let entry = i64::from_be_bytes(*body.get(8..)?.first_chunk::<8>()?);
    Some(v3::AddRequest { ledger, entry, master_key, body, write_flags: None, flag })
}
