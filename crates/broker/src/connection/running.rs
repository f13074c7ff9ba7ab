//! How much a client may ask for at once.

use std::rc::Rc;
use std::time::Duration;

use super::Connection;

/// How many requests of a connection are worked on at once; the commands after them wait in its socket. Enough to open
/// all partitions of many topics in one go.
const MOST: usize = 1_024;

/// Above so many bytes of answers that a client has not taken, it is not read from…
const FULL: usize = 1 << 20;
/// …until they are down to so many.
const FREE: usize = FULL / 2;

/// How many bytes a client may be told unasked that it has not taken. One that is further behind has to reconnect.
const UNASKED: usize = 8 << 20;

/// A request that is being worked on, for as long as this lives.
pub(crate) struct Running {
    connection: Rc<Connection>,
    weight: usize,
}

impl Running {
    /// Begins a request that counts for one.
    pub(crate) fn begin(connection: &Rc<Connection>) -> Self {
        Self::weighing(connection, 1)
    }

    /// Begins a request whose answer may be long: of these, four are worked on at once.
    pub(crate) fn begin_long(connection: &Rc<Connection>) -> Self {
        Self::weighing(connection, MOST / 4)
    }

    fn weighing(connection: &Rc<Connection>, weight: usize) -> Self {
        connection.running.set(connection.running.get() + weight);
        Self { connection: connection.clone(), weight }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let running = &self.connection.running;
        running.set(running.get().saturating_sub(self.weight));
        if self.connection.crowded.get() {
            self.connection.resume.notify_one();
        }
    }
}

impl Connection {
    /// Whether the client may ask for more: it has taken enough of its answers, and not too many are being worked on.
    pub(super) fn takes_requests(&self) -> bool {
        self.running.get() < MOST && self.outbox.borrow().encoded() < FULL
    }

    /// Waits until the client may ask for more, with something to spare.
    pub(super) async fn room(&self) {
        if self.takes_requests() {
            return;
        }
        let since = self.clock.monotonic();
        self.crowded.set(true);
        while self.running.get() > MOST / 2 || self.outbox.borrow().encoded() > FREE {
            self.resume.notified().await;
        }
        self.crowded.set(false);
        self.reads_again(since);
    }

    /// Notes that the client is read from again, for the first time `since` then. What it has said meanwhile is still
    /// unread: its silence was the broker's.
    pub(super) fn reads_again(&self, since: Duration) {
        let now = self.clock.monotonic();
        self.heard.set(now);
        self.attachments.borrow_mut().not_read_for(now.saturating_sub(since));
    }

    /// Whether the client is not read from for a reason that is not of its making.
    pub(super) fn is_paused(&self) -> bool {
        self.paused.get() || self.crowded.get() && self.outbox.borrow().encoded() <= FREE
    }

    /// Notes that the client has taken bytes: it lives.
    pub(super) fn taken(&self) {
        if self.crowded.get() {
            self.heard.set(self.clock.monotonic());
            self.resume.notify_one();
        }
    }

    /// Closes the connection if the client leaves too much of what it is told unasked.
    pub(crate) fn close_if_behind(&self) {
        if self.outbox.borrow().encoded() > UNASKED {
            tracing::debug!(client = %self.address, "client is not reading its notifications; closing the connection");
            self.close();
        }
    }
}
