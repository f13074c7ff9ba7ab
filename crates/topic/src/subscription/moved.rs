//! Commands of consumers whose subscription is moving, on the previous owner and on the next.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use super::{LastMessage, Subscription, Target};
use crate::Error;
use crate::transfer::Permit;

/// How long the response to a forwarded seek has to reach the client before consumers may attach again.
const SEEK_RESPONSE_GRACE: Duration = Duration::from_millis(100);

impl Subscription {
    /// Admits a command of a consumer, as [`Topic::admit`](crate::Topic::admit) does.
    ///
    /// # Errors
    /// [`Error::Moved`] once the earlier acknowledgements have been forwarded, so that the command cannot overtake them;
    /// [`Error::SubscriptionFenced`] if the topic is closed.
    pub async fn admit(&self) -> Result<Permit, Error> {
        let leaving = self.leaving.borrow().as_ref().map(|leaving| (leaving.bundle.clone(), leaving.topic.clone()));
        let admitted = match leaving {
            Some((bundle, topic)) => bundle.admit(&topic).await,
            None => self.topic.upgrade().ok_or(Error::SubscriptionFenced)?.admit().await,
        };
        if admitted.is_err() {
            // Forwarding ends after this time, whatever is left.
            let timeout = self.context.settings().network.keep_alive_interval;
            let _ = tokio::time::timeout(timeout, self.late_acks.drained()).await;
        }
        admitted
    }

    /// Returns the names of the previous owner's consumers that have not reconnected.
    pub(crate) fn absent(&self) -> Vec<String> {
        let mut absent = self.reader.borrow().absent.clone();
        absent.extend(self.dispatcher.borrow().absent().map(|consumer| consumer.name.clone()));
        absent
    }

    /// Stops waiting for the consumer `name`; its unacknowledged entries go to others.
    pub(crate) fn expire_reservation(self: &Rc<Self>, name: &str) {
        self.reader.borrow_mut().absent.retain(|absent| absent != name);
        let reserved = self.dispatcher.borrow().absent().find(|one| one.name == name).map(|one| one.key);
        if let Some(key) = reserved {
            let events = self.dispatcher.borrow_mut().remove_consumer(key, self.context.clock.wall_ms());
            self.announce(&events);
            self.pump();
        }
    }

    /// Releases the reservation of a consumer that was closed at a previous owner.
    pub fn release_consumer(self: &Rc<Self>, name: &str) {
        let is_last = self.absent() == [name];
        self.expire_reservation(name);
        if is_last {
            self.left();
        }
    }

    /// Seeks on behalf of a consumer of a previous owner.
    ///
    /// On the response, clients clear their receive queue and flush old acknowledgements. That is harmless only while they are
    /// disconnected, and this response takes a longer path than the reconnect, so consumers are kept out a little longer.
    ///
    /// # Errors
    /// As [`seek`](Self::seek).
    pub async fn seek_for(self: &Rc<Self>, target: Target) -> Result<(), Error> {
        self.seek(target).await?;
        self.closed_until.set(Some(Instant::now() + SEEK_RESPONSE_GRACE));
        Ok(())
    }

    pub(crate) fn awaits_seek_response(&self) -> bool {
        self.closed_until.get().is_some_and(|until| Instant::now() < until)
    }

    /// Unsubscribes on behalf of the consumer `name` of a previous owner.
    ///
    /// # Errors
    /// [`Error::SubscriptionInUse`] while there are other consumers, unless `force` disconnects them; or the log's error.
    pub async fn unsubscribe_for(self: &Rc<Self>, name: &str, force: bool) -> Result<(), Error> {
        let mut names = self.absent();
        names.extend(self.consumers().iter().map(|consumer| consumer.name.to_string()));
        if !force && !names.is_empty() && names != [name] {
            return Err(Error::SubscriptionInUse);
        }
        self.delete().await
    }

    /// Returns the last message on behalf of a consumer of a previous owner.
    ///
    /// # Errors
    /// If the entry cannot be read.
    pub async fn last_message_for(&self, read_compacted: bool) -> Result<LastMessage, Error> {
        if self.consumer_count() == 0 {
            self.log.read_compacted(read_compacted);
        }
        self.last_message().await
    }
}
