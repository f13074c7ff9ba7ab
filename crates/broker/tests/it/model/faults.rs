//! Fault injection between one broker and the two stores.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use parking_lot::Mutex;
use plerion_ledger::{
    AppendSink, Closed, CreateOptions, Entry, Epoch, Error, LedgerId, LedgerStore, LedgerWriter, ReadError,
};
use plerion_metadata::{Call, Fate};

const SLOW_LATENCY: Duration = Duration::from_millis(8);

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Fault {
    #[default]
    None,
    Slow,
    /// Ledger reads fail.
    Reads,
    /// Some metadata calls fail, and some writes have an unknown outcome.
    Metadata,
    /// Neither store can be reached, except by writers that are open already.
    Isolated,
}

#[derive(Default)]
pub(super) struct Faults {
    fault: Mutex<Fault>,
    calls: AtomicUsize,
}

impl Faults {
    pub(super) fn set(&self, fault: Fault) {
        *self.fault.lock() = fault;
    }

    fn get(&self) -> Fault {
        *self.fault.lock()
    }

    pub(super) fn metadata(&self, call: Call<'_>) -> Fate {
        match (self.get(), call, self.calls.fetch_add(1, Ordering::Relaxed) % 7) {
            // No real store drops notifications silently: the broker would keep a stale view for ever.
            (_, Call::Tell, _) => Fate::Done,
            (Fault::Isolated, ..) | (Fault::Metadata, _, 0) => Fate::Refused,
            (Fault::Metadata, Call::Write(_), 3 | 6) => Fate::AnswerLost,
            (Fault::Metadata, Call::Write(_), 2) => Fate::RequestLost,
            (Fault::Slow, Call::Write(_), _) => Fate::Late(SLOW_LATENCY),
            // Even a healthy store lets other tasks run during a write.
            (_, Call::Write(_), _) => Fate::Late(Duration::from_millis(1)),
            _ => Fate::Done,
        }
    }
}

pub(super) struct FaultyLedgers {
    pub(super) store: Rc<dyn LedgerStore>,
    pub(super) faults: Arc<Faults>,
}

type Pending<T, E = Error> = LocalBoxFuture<'static, Result<T, E>>;

impl FaultyLedgers {
    fn delay<T: 'static, E: 'static>(&self, call: Pending<T, E>) -> Pending<T, E> {
        if self.faults.get() == Fault::Slow {
            tokio::time::sleep(SLOW_LATENCY).then(|()| call).boxed_local()
        } else {
            call
        }
    }

    fn inject<T: 'static>(&self, call: Pending<T>) -> Pending<T> {
        if self.faults.get() == Fault::Isolated {
            return async { Err(Error::Unavailable("injected".into())) }.boxed_local();
        }
        self.delay(call)
    }
}

impl LedgerStore for FaultyLedgers {
    fn create(&self, epoch: Epoch, options: CreateOptions, sink: Rc<dyn AppendSink>) -> Pending<Box<dyn LedgerWriter>> {
        self.inject(self.store.create(epoch, options, sink))
    }

    fn read_cached(&self, ledger: LedgerId, first: u64, last: u64, max_bytes: usize, out: &mut Vec<Entry>) -> usize {
        if self.faults.get() == Fault::None { self.store.read_cached(ledger, first, last, max_bytes, out) } else { 0 }
    }

    fn read(&self, ledger: LedgerId, first: u64, last: u64, max_bytes: usize) -> Pending<Vec<Entry>, ReadError> {
        if matches!(self.faults.get(), Fault::Reads | Fault::Isolated) {
            return async move { Err(ReadError::Io { ledger, cause: "injected".into() }) }.boxed_local();
        }
        self.delay(self.store.read(ledger, first, last, max_bytes))
    }

    fn recover(&self, ledger: LedgerId, epoch: Epoch) -> Pending<Closed> {
        self.inject(self.store.recover(ledger, epoch))
    }

    fn delete(&self, ledger: LedgerId) -> Pending<()> {
        self.inject(self.store.delete(ledger))
    }

    fn list(&self) -> Pending<Vec<LedgerId>> {
        self.inject(self.store.list())
    }

    fn owners(&self, ledgers: Vec<LedgerId>) -> Pending<Vec<(LedgerId, Epoch)>> {
        self.inject(self.store.owners(ledgers))
    }
}
