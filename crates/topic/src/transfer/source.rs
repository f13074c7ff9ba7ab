//! The owner's side.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use plerion_managed_log::transfer as logs;
use prost::Message;
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::Instant;

use super::LateAck;
use super::format::{self, Change, VERSION};
use super::gate::Phase;
use super::turns::{TURN, Turns};
use crate::{Bundle, ConnectionId, Error, Relay, Topic};

/// How often changes are sent.
const PACE: Duration = Duration::from_millis(5);

/// How long the ledgers wait to be closed. The clients publish to the next owner by now, and until that has entries in every
/// ledger it asks the stores which the closing would keep busy.
const CLOSE_AFTER: Duration = Duration::from_millis(200);

/// A bundle that is to go to another broker.
pub struct Source {
    bundle: Rc<Bundle>,
    /// There once the state log keeps changes.
    logs: OnceCell<logs::Source>,
    /// What the other side knows, by the topics' places in memory, which their weak handles keep.
    told: RefCell<HashMap<usize, Told>>,
    out: RefCell<Option<mpsc::UnboundedSender<Result<Bytes, Error>>>>,
    sent: Cell<u64>,
    stage: Cell<Stage>,
    /// In which order clients are told, once that is certain.
    turns: RefCell<Turns<Rc<Topic>, ConnectionId>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Following,
    /// Nothing more is stored or handed out.
    Cut,
    /// The other side may serve.
    GivenUp,
    /// Nothing came of it.
    Ended,
}

struct Told {
    topic: Weak<Topic>,
    /// How often producers had come and gone, and the stored topic epoch.
    producers: Option<(u64, Option<u64>)>,
    /// The last sequence ids.
    marks: HashMap<Box<str>, i64>,
}

/// The snapshot of a bundle, then its changes, in order.
pub struct Changes(mpsc::UnboundedReceiver<Result<Bytes, Error>>);

impl Changes {
    /// The next one; `None` when there will be no more, after the cut or when the move has ended.
    pub async fn next(&mut self) -> Option<Result<Bytes, Error>> {
        self.0.recv().await
    }
}

/// Where a bundle ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    /// How many changes there were after the snapshot.
    pub changes: u64,
    /// What [`Standby::serve`](super::Standby::serve) is to have.
    pub seal: Bytes,
}

impl Source {
    /// Begins to tell everything and then every change of `bundle`, which is served on.
    pub fn begin(bundle: Rc<Bundle>) -> (Rc<Self>, Changes) {
        let (out, changes) = mpsc::unbounded_channel();
        let source = Rc::new(Self {
            bundle,
            logs: OnceCell::new(),
            told: RefCell::default(),
            out: RefCell::new(Some(out)),
            sent: Cell::new(0),
            stage: Cell::new(Stage::Following),
            turns: RefCell::default(),
        });
        spawn_local(Self::follow(Rc::downgrade(&source), source.bundle.clone()));
        (source, Changes(changes))
    }

    async fn follow(source: Weak<Self>, bundle: Rc<Bundle>) {
        if let (Err(error), Some(this)) = (check_marks(&bundle), source.upgrade()) {
            return this.tell(Err(error));
        }
        let begun = logs::Source::begin(&bundle.state_log).await;
        let Some(this) = source.upgrade() else { return };
        match begun {
            Ok(logs) if this.stage.get() == Stage::Following => _ = this.logs.set(logs),
            Ok(logs) => {
                // It has ended before it began.
                let _ = logs.end().await;
                return;
            }
            Err(error) => return this.tell(Err(error.into())),
        }
        drop(this);
        while let Some(this) = source.upgrade().filter(|this| this.stage.get() == Stage::Following) {
            let began = Instant::now();
            match this.changes() {
                Ok(None) => {}
                Ok(Some(change)) => this.tell(Ok(change)),
                Err(error) => return this.tell(Err(error)),
            }
            drop(this);
            // Looking at many topics takes its time, most of which belongs to their clients.
            tokio::time::sleep(PACE.max(4 * began.elapsed())).await;
        }
    }

    fn tell(&self, change: Result<Change, Error>) {
        if let Some(out) = &*self.out.borrow() {
            // Who does not listen any more says so otherwise.
            let _ = out.send(change.map(|change| change.encode_to_vec().into()));
            self.sent.set(self.sent.get() + 1);
        }
    }

    /// What has changed since the last call, without what is only told at the cut.
    fn changes(&self) -> Result<Option<Change>, Error> {
        let Some(logs) = self.logs.get() else { return Ok(None) };
        let mut change = Change { version: VERSION, logs: logs.changes()?.unwrap_or_default(), topics: Vec::new() };
        let told = &mut *self.told.borrow_mut();
        told.retain(|_, told| told.topic.strong_count() > 0);
        for topic in self.bundle.topics() {
            let is_new = !told.contains_key(&Rc::as_ptr(&topic).addr());
            let known = told.entry(Rc::as_ptr(&topic).addr()).or_insert_with(|| Told {
                topic: Rc::downgrade(&topic),
                producers: None,
                marks: HashMap::new(),
            });
            let came_and_went =
                (topic.producers.borrow().rules.changes(), topic.log().and_then(|log| log.topic_epoch()));
            let producers = (known.producers.replace(came_and_went) != Some(came_and_went)).then(|| {
                let producers = topic.producers.borrow();
                let all = producers.rules.all().map(|(producer, waits)| format::Producer::new(producer, waits));
                format::Producers { all: all.collect() }
            });
            let mut subscriptions = Vec::new();
            for subscription in topic.subscriptions.borrow().values().filter(|subscription| subscription.durable) {
                let mut dispatcher = subscription.dispatcher.borrow_mut();
                if is_new || !dispatcher.is_followed() {
                    dispatcher.set_followed(true);
                }
                let changes = dispatcher.changes();
                subscriptions.extend(changes.map(|changes| format::Subscription::new(&subscription.name, changes)));
            }
            if is_new || producers.is_some() || !subscriptions.is_empty() {
                let marks = if is_new { known.marks(&topic) } else { None };
                change.topics.push(format::Topic { producers, marks, subscriptions, ..news(&topic) });
            }
        }
        Ok((!change.logs.is_empty() || !change.topics.is_empty()).then_some(change))
    }

    /// Writes down the ledgers that the next owner has made, as [`Standby::import`](super::Standby::import) gave them.
    ///
    /// # Errors
    /// What the metadata store says.
    pub async fn link(&self, next: Bytes) -> Result<(), Error> {
        Ok(self.logs()?.link(next).await?)
    }

    fn logs(&self) -> Result<&logs::Source, Error> {
        let ready = self.logs.get().filter(|_| !matches!(self.stage.get(), Stage::Ended));
        ready.ok_or_else(|| plerion_managed_log::Error::Closed.into())
    }

    /// Stops storing and handing out, as one event for all topics; SENDs wait from now on. Resolves when what was under way is
    /// durable and answered, and the last change is told.
    ///
    /// # Errors
    /// Why that cannot be. The owner is to [`resume`](Self::resume), as it is when it takes too long.
    pub async fn cut(&self) -> Result<Sealed, Error> {
        let logs = self.logs()?;
        self.check_stage(Stage::Following)?;
        self.bundle.gate.pause().await;
        self.check_stage(Stage::Following)?;
        // Ledgers may be being made and rows written: the clients need not wait for that.
        logs.still().await?;
        self.check_stage(Stage::Following)?;
        check_marks(&self.bundle)?;
        self.stage.set(Stage::Cut);
        logs.hold();
        let topics = self.bundle.topics();
        topics.iter().for_each(|topic| topic.detour_producers());
        let subscriptions: Vec<_> = topics.iter().flat_map(|topic| topic.subscriptions()).collect();
        subscriptions.iter().for_each(|subscription| subscription.suspend());
        logs.still().await?;
        self.check_stage(Stage::Cut)?;
        // What is acknowledged before this moment is in the seal, and what comes after it is told by itself.
        for subscription in &subscriptions {
            subscription.save_or_warn();
            subscription.leave_with(&self.bundle);
        }
        let mut last = self.changes()?.unwrap_or_else(|| Change { version: VERSION, ..Change::default() });
        let seal = logs.seal().await?;
        self.check_stage(Stage::Cut)?;
        let mut told = self.told.borrow_mut();
        for topic in &topics {
            let Some(known) = told.get_mut(&Rc::as_ptr(topic).addr()) else { continue };
            let (marks, sessions) = (known.marks(topic), topic.export_sessions());
            if marks.is_some() || sessions.is_some() {
                last.topics.push(format::Topic { marks, sessions, ..news(topic) });
            }
        }
        self.tell(Ok(last));
        self.out.take();
        // The snapshot is none.
        Ok(Sealed { changes: self.sent.get().saturating_sub(1), seal })
    }

    fn check_stage(&self, expected: Stage) -> Result<(), Error> {
        if self.stage.get() == expected { Ok(()) } else { Err(plerion_managed_log::Error::Closed.into()) }
    }

    /// Undoes a cut: SENDs that wait are stored, in order, and everything goes on. False if it is too late for that.
    pub fn resume(&self) -> bool {
        if self.stage.get() == Stage::GivenUp {
            return false;
        }
        self.stage.set(Stage::Ended);
        self.out.take();
        if let Some(logs) = self.logs.get() {
            logs.resume();
        }
        let topics = self.bundle.topics();
        topics.iter().for_each(|topic| topic.take_producers_back());
        for subscription in topics.iter().flat_map(|topic| topic.subscriptions()) {
            subscription.dispatcher.borrow_mut().set_followed(false);
            subscription.resume();
        }
        self.bundle.late.resume();
        self.bundle.gate.set(Phase::Serving);
        true
    }

    /// Gives up the right to store anything, for good, before it returns. The clients are still attached.
    pub fn give_up(&self) {
        if self.stage.replace(Stage::GivenUp) == Stage::GivenUp {
            return;
        }
        self.out.take();
        if let Some(logs) = self.logs.get() {
            logs.give_up();
        }
        self.bundle.late.give_up();
        self.bundle.gate.set(Phase::Moved);
        // The next owner is getting ready. When it is, the clients are told at once.
        let topics = self.bundle.topics().into_iter();
        self.turns.replace(Turns::new(topics.map(|topic| (topic.clone(), topic.connections())).collect()));
    }

    /// Ends a move that came to nothing: the owner goes on, and what was made for the next one goes.
    pub fn stop(self: &Rc<Self>) {
        if self.resume() {
            let source = self.clone();
            spawn_local(async move {
                if let Some(logs) = source.logs.get()
                    && let Err(error) = logs.end().await
                {
                    tracing::warn!(%error, "failed to unlink the ledgers of an aborted move; the next owner will");
                }
            });
        }
    }

    /// The producers whose clients ignore an address, if the settings have them relayed: what they send goes to the new owner by way of
    /// whoever calls this, once that serves. [`release`](Self::release) closes those that were not asked for.
    pub fn relays(&self) -> Vec<Relay> {
        self.bundle.topics().iter().flat_map(|topic| topic.relay_producers()).collect()
    }

    /// Tells every client, once, that the bundle is served elsewhere: at the broker with the id `to`, or where a lookup says.
    /// SENDs that wait get no answer. A client with many topics hears of them within a second, first of those where it waits.
    /// Consumers are told `ack_grace` after the producers of their topic, so that what they were given last is acknowledged by
    /// then. Resolves when the ledgers are closed. To be called after [`give_up`](Self::give_up).
    pub async fn release(&self, to: Option<&str>, ack_grace: Duration) {
        let turns = stream::unfold((self.turns.take(), Instant::now()), async |(mut turns, mut next)| {
            while !turns.is_over() {
                let mut told = turns.urgent(|topic| topic.keeps_clients_waiting());
                if told.is_empty() {
                    tokio::select! {
                        () = self.bundle.wanted.notified() => continue,
                        () = tokio::time::sleep_until(next) => {}
                    }
                    next = Instant::now() + TURN;
                    told = turns.begin();
                }
                return Some((told, (turns, next)));
            }
            None
        });
        let telling = turns.for_each_concurrent(None, async |topics| {
            topics.iter().for_each(|topic| topic.send_producers_on(to));
            if !ack_grace.is_zero() && topics.iter().any(|topic| topic.consumer_count() > 0) {
                tokio::time::sleep(ack_grace).await;
            }
            topics.iter().for_each(|topic| topic.send_consumers_on(to));
        });
        telling.await;
        tokio::time::sleep(CLOSE_AFTER).await;
        if let Some(logs) = self.logs.get()
            && let Err(error) = logs.close().await
        {
            tracing::error!(%error, "bundle was written to after ownership was released");
        }
    }

    /// The next acknowledgement that reached this broker after the cut, once it has given up.
    pub async fn next_ack(&self) -> LateAck {
        self.bundle.late.next().await
    }
}

/// The next owner would take a topic that is finding out what it has for one that does not deduplicate.
fn check_marks(bundle: &Bundle) -> Result<(), Error> {
    match bundle.topics().iter().find(|topic| topic.deduplicates() && !topic.knows_duplicates()) {
        Some(topic) => Err(Error::NotServing(topic.name().to_string())),
        None => Ok(()),
    }
}

fn news(topic: &Topic) -> format::Topic {
    format::Topic {
        path: topic.log().map(|log| log.path().to_string()).unwrap_or_default(),
        name: topic.name().to_string(),
        busy: topic.published.is_moving(),
        ..format::Topic::default()
    }
}

impl Told {
    /// The last sequence ids that are not known yet; `None` if there are none, or the topic does not deduplicate.
    fn marks(&mut self, topic: &Topic) -> Option<format::Marks> {
        let mut dedup = topic.dedup.borrow_mut();
        let dedup = dedup.ready()?;
        let mut news = format::Marks::default();
        for (name, sequence) in dedup.marks() {
            match self.marks.get_mut(name) {
                Some(known) if *known == sequence => continue,
                Some(known) => *known = sequence,
                None => _ = self.marks.insert(name.into(), sequence),
            }
            news.names.push(name.to_owned());
            news.sequences.push(sequence);
        }
        Some(news)
    }
}
