//! The append queue of a record log: splits values into entries and bounds the bytes in flight.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use plerion_ledger::LedgerId;
use tokio::sync::{Notify, oneshot};

use super::Position;
use super::header::{Header, Kind};
use crate::{AppendRefused, Error, LogSink, ManagedLog, SnapshotSource};

/// The most bytes of a value that one entry holds.
pub(super) const MAX_PART_BYTES: usize = 256 << 10;
/// Well below [`crate::Config::max_waiting_bytes`], at which the managed log fails during a rollover.
const MAX_IN_FLIGHT_BYTES: usize = 4 << 20;

type Completion = oneshot::Sender<Result<Position, Error>>;

/// Resolves to a record's position once it is durable. Dropping it does not cancel the append.
#[derive(Debug)]
pub struct Appended(oneshot::Receiver<Result<Position, Error>>);

impl Future for Appended {
    type Output = Result<Position, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map(|result| result.unwrap_or(Err(Error::Closed)))
    }
}

pub(super) struct Writer {
    log: ManagedLog,
    state: RefCell<State>,
    drained: Notify,
    records: Cell<u64>,
}

#[derive(Default)]
struct State {
    unsent: VecDeque<Unsent>,
    /// The header and size of each unconfirmed entry.
    in_flight: VecDeque<(Header, usize)>,
    in_flight_bytes: usize,
    /// One for each value that is not durable yet.
    completions: VecDeque<Completion>,
    /// The start of the value of which only some parts are confirmed.
    partial_start: Option<Position>,
    failure: Option<Error>,
    scratch: Vec<u8>,
}

struct Unsent {
    kind: Kind,
    is_started: bool,
    rest: Bytes,
}

impl Writer {
    pub(super) fn attach(log: &ManagedLog) -> Rc<Self> {
        let writer = Rc::new(Self {
            log: log.clone(),
            state: RefCell::default(),
            drained: Notify::new(),
            records: Cell::new(0),
        });
        log.attach(Rc::<Self>::downgrade(&writer), Rc::<Self>::downgrade(&writer));
        writer
    }

    pub(super) fn enqueue(&self, kind: Kind, value: Bytes) -> Appended {
        let (completion, appended) = oneshot::channel();
        let mut state = self.state.borrow_mut();
        if let Some(error) = &state.failure {
            let _ = completion.send(Err(error.clone()));
            return Appended(appended);
        }
        self.records.update(|count| count + u64::from(kind == Kind::Record));
        state.completions.push_back(completion);
        state.unsent.push_back(Unsent { kind, is_started: false, rest: value });
        drop(state);
        self.send();
        Appended(appended)
    }

    /// Returns the number of records enqueued so far.
    pub(super) fn records(&self) -> u64 {
        self.records.get()
    }

    /// Returns a lower bound for the positions of all values that are not durable yet.
    pub(super) fn oldest_unconfirmed(&self) -> Position {
        self.state.borrow().partial_start.unwrap_or_else(|| self.log.last_confirmed().after())
    }

    pub(super) fn failure(&self) -> Option<Error> {
        self.state.borrow().failure.clone()
    }

    /// Waits until every append has succeeded or failed.
    pub(super) async fn drain(&self) {
        while !self.state.borrow().completions.is_empty() {
            self.drained.notified().await;
        }
    }

    /// Fails all pending and future appends.
    pub(super) fn fail(&self, error: Error) {
        let error = self.failure().unwrap_or(error);
        let pending = self.state.replace(State { failure: Some(error.clone()), ..State::default() });
        for completion in pending.completions {
            let _ = completion.send(Err(error.clone()));
        }
        self.drained.notify_waiters();
    }

    fn send(&self) {
        let sent = self.state.borrow_mut().send(&self.log);
        match sent {
            Ok(()) => {}
            Err(AppendRefused::Failed(error)) => self.fail(error),
            Err(AppendRefused::Terminated(position)) => self.fail(Error::Terminated(position)),
        }
    }
}

impl State {
    fn send(&mut self, log: &ManagedLog) -> Result<(), AppendRefused> {
        let max_part = log.longest_entry().saturating_sub(1).clamp(1, MAX_PART_BYTES);
        while self.in_flight_bytes < MAX_IN_FLIGHT_BYTES
            && let Some(Unsent { kind, is_started, mut rest }) = self.unsent.pop_front()
        {
            let part = rest.split_to(rest.len().min(max_part));
            let header = Header { kind, is_first: !is_started, is_last: rest.is_empty() };
            if !header.is_last {
                self.unsent.push_front(Unsent { kind, is_started: true, rest });
            }
            self.scratch.clear();
            self.scratch.push(header.encode());
            self.scratch.extend_from_slice(&part);
            log.append(self.scratch.as_slice().into())?;
            self.in_flight.push_back((header, self.scratch.len()));
            self.in_flight_bytes += self.scratch.len();
        }
        Ok(())
    }

    fn confirm(&mut self, position: Position) {
        let Some((header, bytes)) = self.in_flight.pop_front() else { return };
        self.in_flight_bytes -= bytes;
        let start = self.partial_start.take().unwrap_or(position);
        if !header.is_last {
            self.partial_start = Some(start);
        } else if let Some(completion) = self.completions.pop_front() {
            let _ = completion.send(Ok(start));
        }
    }
}

impl LogSink for Writer {
    fn confirmed(&self, ledger: LedgerId, first_entry: u64, count: u64) {
        for entry in first_entry..first_entry + count {
            self.state.borrow_mut().confirm(Position::new(ledger.0.cast_signed(), entry.cast_signed()));
        }
        self.send();
        if self.state.borrow().completions.is_empty() {
            self.drained.notify_waiters();
        }
    }

    fn failed(&self, error: Error) {
        self.fail(error);
    }
}

impl SnapshotSource for Writer {
    fn cursor_snapshot(&self, _cursor: &str) -> Option<Bytes> {
        None
    }
}
