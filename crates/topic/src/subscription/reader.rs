//! Non-durable subscriptions across seeks and moves.
//!
//! A reader that reconnects sends the last position it read. If it has read nothing it repeats its original start, and
//! "latest" would then skip whatever was published meanwhile. So the cursor moves with the topic, and is used unless the
//! client reports progress.

use std::rc::Rc;
use std::time::Duration;

use plerion_subscription::dispatcher::Kind;
use plerion_subscription::{Cursor, Position};
use tokio::time::Instant;

use super::{Parts, Subscription};
use crate::transfer::{Reader, millis_until};
use crate::{Start, Topic};

/// How long a non-durable subscription waits for a consumer to reconnect.
const LINGER_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct ReaderState {
    /// The start position that the client last subscribed with; `None` for a time.
    start: Option<Position>,
    /// Whether a seek has happened since, which overrides what the client sends.
    sought: bool,
    /// When the subscription is dropped unless a consumer attaches.
    expires: Option<Instant>,
    /// The consumers of the previous owner that have not reconnected.
    pub(super) absent: Vec<String>,
}

impl Subscription {
    /// Notes that the consumer `name` has attached, asking to begin at `start`.
    pub(crate) fn reader_attached(&self, name: &str, start: Start) {
        if self.durable {
            return;
        }
        let start = match start {
            Start::Latest => Some(Position::LATEST),
            Start::Earliest => Some(Position::EARLIEST),
            Start::At(position) => Some(position),
            Start::Published(_) => None,
        };
        let state = &mut *self.reader.borrow_mut();
        let (was_waiting, sought) = (state.expires.take().is_some(), std::mem::take(&mut state.sought));
        if let Some(position) = start.filter(|_| was_waiting && !sought && start != state.start) {
            self.cursor.borrow_mut().seek(position, None, &self.log);
        }
        state.start = start;
        state.absent.retain(|absent| absent != name);
    }

    /// Keeps the subscription for the consumers that a seek has disconnected.
    pub(super) fn reader_sought(self: &Rc<Self>) {
        self.reader.borrow_mut().sought = true;
        self.linger(LINGER_TIMEOUT);
    }

    fn linger(self: &Rc<Self>, time: Duration) {
        let (subscription, expires) = (Rc::downgrade(self), Instant::now() + time);
        self.reader.borrow_mut().expires = Some(expires);
        tokio::task::spawn_local(async move {
            tokio::time::sleep_until(expires).await;
            if let Some(subscription) = subscription.upgrade()
                && subscription.reader.borrow().expires == Some(expires)
                && let Some(topic) = subscription.topic.upgrade()
            {
                topic.forget_subscription(&subscription);
            }
        });
    }

    pub(crate) fn export_reader(&self) -> Option<Reader> {
        if self.durable {
            return None;
        }
        let state = self.reader.borrow();
        let attached = self.consumers().into_iter().map(|consumer| consumer.name.to_string());
        Some(Reader {
            name: self.name.to_string(),
            mark_delete: self.mark_delete().into(),
            start: state.start.map(Into::into),
            sought: state.sought,
            consumers: attached.chain(state.absent.iter().cloned()).collect(),
            linger_ms: state.expires.map_or(u64::MAX, millis_until),
        })
    }

    pub(crate) fn import_reader(topic: &Rc<Topic>, reader: Reader) {
        let Some(log) = topic.log() else { return };
        let Reader { name, mark_delete, start, sought, consumers: absent, linger_ms } = reader;
        let (cursor, properties) = (Cursor::new(mark_delete.into()), Default::default());
        let parts = Parts { name: name.into(), durable: false, properties, cursor, kind: Kind::Exclusive };
        let subscription = Self::new(topic, log, parts);
        subscription.reader.replace(ReaderState { start: start.map(Into::into), sought, expires: None, absent });
        subscription.linger(Duration::from_millis(linger_ms).min(LINGER_TIMEOUT));
        topic.subscriptions.borrow_mut().insert(subscription.name.clone(), subscription);
    }
}
