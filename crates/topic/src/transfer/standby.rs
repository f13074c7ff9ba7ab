//! The side of who is to serve next.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use plerion_ledger::Epoch;
use plerion_managed_log::transfer::{self as logs, Followed, Step};
use plerion_managed_log::{self as managed_log, Change as LogChange, ManagedLog, RecoveredCursor};
use plerion_subscription::dedup::{Dedup, State};
use plerion_subscription::producers;
use tokio::task::spawn_local;

use super::format::{self, Change};
use crate::{Bundle, Context, Error, Topic};

/// How long the owner before has to close its ledgers itself.
const SETTLE_AFTER: Duration = Duration::from_secs(2);
/// How long an attempt to close what it left open waits for the next.
const SETTLE_AGAIN: Duration = Duration::from_secs(5);

/// A copy of a bundle that another broker serves.
pub struct Standby {
    context: Rc<Context>,
    bundle: Rc<Bundle>,
    logs: logs::Standby,
    topics: RefCell<BTreeMap<Arc<str>, Rc<Topic>>>,
    /// The paths of the topics that [`take_new_topics`](Self::take_new_topics) has not returned yet.
    new: RefCell<Vec<Arc<str>>>,
}

/// A bundle that is served now.
pub struct Serving {
    /// It, with the state log that is to be watched for failure.
    pub bundle: Rc<Bundle>,
    /// Its topics that are open. All others are opened when they are needed.
    pub topics: Vec<Rc<Topic>>,
}

impl Standby {
    /// Makes a copy from the snapshot of a [`Source`](super::Source), and the ledgers to go on in, owned under `base`: the
    /// epoch of the owner. Gives what the source is to [link](super::Source::link). `logs` is what the bundle's logs will stand
    /// on here.
    ///
    /// # Errors
    /// If the snapshot cannot be understood, or what the ledger store says.
    pub async fn import(
        context: Rc<Context>,
        logs: managed_log::Context,
        base: Epoch,
        snapshot: Bytes,
    ) -> Result<(Self, Bytes), Error> {
        let Change { logs: first, topics, .. } = Change::read(snapshot)?;
        let (logs, followed) = logs::Standby::new(logs, base, first)?;
        let bundle = Bundle::new(logs.state_log().clone());
        let busy: Vec<_> = topics.iter().filter(|topic| topic.busy).map(|topic| Arc::from(&*topic.path)).collect();
        let standby = Self { context, bundle, logs, topics: RefCell::default(), new: RefCell::default() };
        standby.follow(followed, topics)?;
        match standby.logs.make_next(busy).await {
            Ok(next) => Ok((standby, next)),
            Err(error) => {
                standby.discard().await;
                Err(error.into())
            }
        }
    }

    /// Brings the copy up to date with the next change of the source.
    ///
    /// # Errors
    /// If it cannot be understood: the copy is of no more use.
    pub fn apply(&self, change: Bytes) -> Result<(), Error> {
        let Change { logs, topics, .. } = Change::read(change)?;
        let followed = if logs.is_empty() { Vec::new() } else { self.logs.apply(logs)? };
        self.follow(followed, topics)
    }

    /// The topics of the copy. They are to follow their policies as if they were served, but for deduplication, which they
    /// have from their owner.
    pub fn topics(&self) -> Vec<Rc<Topic>> {
        self.topics.borrow().values().cloned().collect()
    }

    /// Returns the topics that were added since the last call. The owner may open topics at any time before the cut.
    pub fn take_new_topics(&self) -> Vec<Rc<Topic>> {
        self.new.take().iter().filter_map(|path| self.topics.borrow().get(path).cloned()).collect()
    }

    fn follow(&self, followed: Vec<Followed>, news: Vec<format::Topic>) -> Result<(), Error> {
        let names: HashMap<_, _> = news.iter().map(|topic| (&*topic.path, &*topic.name)).collect();
        let mut topics = self.topics.borrow_mut();
        for Followed { path, step } in followed {
            match step {
                Step::Opened(opened) => {
                    let name = names.get(&*path).ok_or_else(|| format::malformed(format!("{path} has no name")))?;
                    let name = name.parse().map_err(format::malformed)?;
                    let topic = Topic::assemble(self.context.clone(), &self.bundle, name, opened)?;
                    topic.subscriptions().iter().for_each(|subscription| subscription.suspend());
                    self.new.borrow_mut().push(path.clone());
                    topics.insert(path, topic);
                }
                Step::Closed => {
                    if let Some(topic) = topics.remove(&path) {
                        self.bundle.leave(&topic);
                    }
                }
                Step::Changed(change) => {
                    if let Some(topic) = topics.get(&path) {
                        topic.follow(change)?;
                    }
                }
            }
        }
        drop(names);
        for news in news {
            if let Some(topic) = topics.get(&*news.path) {
                topic.follow_clients(news)?;
            }
        }
        Ok(())
    }

    /// Serves the bundle under `epoch`, at once: every change is applied, and the owner has given up and said where it ends.
    ///
    /// # Errors
    /// If `seal` cannot be understood: the bundle is to be opened as after a crash.
    pub fn serve(self, epoch: Epoch, seal: Bytes) -> Result<Serving, Error> {
        let mut topics = self.topics.take();
        let served = self.logs.serve(epoch, seal)?;
        for path in &served.cold {
            if let Some(topic) = topics.remove(path) {
                self.bundle.leave(&topic);
            }
        }
        let topics: Vec<_> = topics.into_values().collect();
        for topic in &topics {
            topic.dedup.borrow_mut().distrust_record();
            topic.subscriptions().iter().for_each(|subscription| subscription.resume());
            topic.resume_sessions();
        }
        spawn_local(settle(served));
        Ok(Serving { bundle: self.bundle, topics })
    }

    /// Ends the copy and deletes what was made for it.
    pub async fn discard(self) {
        let Self { logs, topics, .. } = self;
        drop(topics);
        logs.discard().await;
    }
}

async fn settle(served: logs::Served) {
    tokio::time::sleep(SETTLE_AFTER).await;
    while let Err(error) = served.settle().await {
        if !error.is_retryable() {
            // It has failed, or is somebody else's by now; whoever opens the logs next finds it all.
            return tracing::debug!(%error, "stopped sealing the previous owner's ledgers");
        }
        tracing::warn!(%error, "failed to seal the previous owner's ledgers; will retry");
        tokio::time::sleep(SETTLE_AGAIN).await;
    }
}

impl Topic {
    /// Makes a copy take over a change of cursors or deduplication.
    fn follow(self: &Rc<Self>, change: LogChange) -> Result<(), Error> {
        match change {
            LogChange::Created { cursor, snapshot, properties } => {
                let Some(log) = self.log().cloned() else { return Ok(()) };
                let recovered = RecoveredCursor { name: cursor.to_string(), snapshot, properties };
                self.restore(&log, recovered)?;
                self.subscription(&cursor).iter().for_each(|subscription| subscription.suspend());
            }
            LogChange::Moved { cursor, delta } => {
                if let Some(subscription) = self.subscription(&cursor) {
                    let applied = subscription.cursor.borrow_mut().apply(&delta);
                    applied.map_err(|cause| Error::CorruptCursor {
                        topic: self.name().to_string(),
                        cursor: cursor.to_string(),
                        cause,
                    })?;
                }
            }
            LogChange::Described { cursor, properties } => {
                if let Some(subscription) = self.subscription(&cursor) {
                    subscription.describe(properties);
                }
            }
            LogChange::Deleted { cursor } => {
                if let Some(subscription) = self.subscription(&cursor) {
                    self.forget_subscription(&subscription);
                }
            }
            LogChange::Dedup { snapshot } => self.dedup.borrow_mut().follow_record(snapshot),
            LogChange::Anew => self.subscriptions.borrow_mut().clear(),
        }
        Ok(())
    }

    /// Makes a copy take over what its owner knows of producers and consumers.
    fn follow_clients(self: &Rc<Self>, news: format::Topic) -> Result<(), Error> {
        if let Some(sessions) = news.sessions {
            self.import_sessions(sessions);
        }
        if let Some(all) = news.producers {
            let epoch = self.log().and_then(ManagedLog::topic_epoch);
            let mut rules = producers::Producers::new(epoch, 0);
            for producer in all.all {
                let waits = producer.waits;
                rules.reserve(&producer.rules()?, waits);
            }
            self.producers.borrow_mut().rules = rules;
        }
        if let Some(marks) = news.marks {
            let now = self.context.clock.wall_ms();
            let mut dedup = self.dedup.borrow_mut();
            if dedup.ready().is_none() {
                dedup.state = State::Ready(Dedup::default());
            }
            if let Some(dedup) = dedup.ready() {
                for (name, sequence) in marks.names.iter().zip(marks.sequences) {
                    dedup.take_over(name, sequence, now);
                }
            }
        }
        for subscription in news.subscriptions {
            if let Some(own) = self.subscription(&subscription.name) {
                let changes = subscription.changes()?;
                own.dispatcher.borrow_mut().follow(&changes);
            }
        }
        Ok(())
    }
}
