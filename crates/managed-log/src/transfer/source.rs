//! The owner's side.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use plerion_ledger::{AppendError, LedgerId, LedgerWriter};
use prost::Message;

use super::format::{self, Ledger, Next, Row, Seal, Topic, Update, VERSION};
use crate::log::{LogEnd, Stillness};
use crate::row::Stored;
use crate::state_log::{Abandoned, OpenLog};
use crate::{CompactedInfo, Error, ManagedLog, StateLog};

/// How many rows are written, or ledgers made and closed, at a time.
pub(super) const CONCURRENCY: usize = 64;
/// The most bytes of compacted-ledger indexes in one update. The standby loads the others from the ledger store.
const MAX_INDEX_BYTES: usize = 8 << 20;

/// The logs of a bundle that are to go to another owner.
pub struct Source {
    log: StateLog,
    told: RefCell<Told>,
    cut: RefCell<Cut>,
}

/// What the standby knows.
#[derive(Default)]
struct Told {
    /// How often the bundle's row was written.
    bundle: Option<u64>,
    /// By the numbers of the logs.
    topics: HashMap<u64, ToldTopic>,
    /// How often it was looked for changes.
    looks: u64,
}

struct ToldTopic {
    path: Arc<str>,
    /// How often its row was written.
    row: u64,
    /// The number of the last look at which it was open.
    seen: u64,
    /// The compacted ledger that the standby knows of.
    compacted: Option<CompactedInfo>,
}

impl ToldTopic {
    /// Returns the index of the log's compacted ledger if the standby lacks it and `budget` allows.
    fn new_index(&mut self, log: &ManagedLog, budget: &mut usize) -> Option<Bytes> {
        if std::mem::replace(&mut self.compacted, log.compacted()) == log.compacted() {
            return None;
        }
        let index = log.encode_index()?;
        *budget = budget.checked_sub(index.len())?;
        Some(index)
    }
}

/// How far the change of owners has got.
#[derive(Default)]
enum Cut {
    #[default]
    None,
    /// It is about to come.
    Near(Stand),
    /// Appends of these logs wait.
    Held { logs: Vec<OpenLog>, stand: Stand },
    /// Somebody else may go on. What is left to be closed.
    GivenUp { state: Option<Abandoned>, logs: Vec<(Box<dyn LedgerWriter>, LogEnd)> },
}

/// What keeps ledgers and rows as they are.
#[derive(Default)]
struct Stand {
    state: Option<Stillness>,
    /// By the number of the log.
    logs: HashMap<u64, Stillness>,
}

impl Source {
    /// Begins to keep changes for a standby. The owner serves on.
    ///
    /// # Errors
    /// What the state log says.
    pub async fn begin(log: &StateLog) -> Result<Self, Error> {
        log.begin_export().await?;
        Ok(Self { log: log.clone(), told: RefCell::default(), cut: RefCell::default() })
    }

    /// What has changed since the last call, everything on the first; `None` if nothing has.
    ///
    /// # Errors
    /// Why the state log has failed, if so.
    pub fn changes(&self) -> Result<Option<Bytes>, Error> {
        if let Some(error) = self.log.failure() {
            return Err(error);
        }
        let mut told = self.told.borrow_mut();
        let mut update = Update { version: VERSION, sequence: self.log.sequence(), ..Update::default() };
        update.frame = self.log.exported().unwrap_or_default();
        let (row, version) = self.log.row();
        if told.bundle.replace(version) != Some(version) {
            update.bundle = Some(Row { path: self.log.path().to_string(), value: row.encode(), version });
        }
        told.looks += 1;
        let (now, mut budget) = (told.looks, MAX_INDEX_BYTES);
        for OpenLog { path, log, number, changed } in self.log.logs() {
            let version = log.row_version();
            if log.failure().is_some() {
                continue;
            }
            let known = told.topics.get_mut(&number).map(|known| {
                known.seen = now;
                std::mem::replace(&mut known.row, version)
            });
            let state = match known {
                Some(known) if known == version => continue,
                Some(_) => None,
                None => match log.state() {
                    Ok(state) => Some(state.encode()),
                    // It is opened from its row.
                    Err(error) => {
                        tracing::debug!(log = %path, %error, "failed to snapshot topic; it will be reopened");
                        continue;
                    }
                },
            };
            let new = || ToldTopic { path: Arc::clone(&path), row: version, seen: now, compacted: None };
            let index = told.topics.entry(number).or_insert_with(new).new_index(&log, &mut budget);
            let row = Row { path: path.to_string(), value: log.row().0.encode(), version };
            update.topics.push(Topic { row, state, changed, copies: log.copies().map(Into::into), number, index });
        }
        told.topics.retain(|_, topic| {
            let stays = topic.seen == now;
            if !stays {
                update.closed.push(topic.path.to_string());
            }
            stays
        });
        let is_empty =
            update.frame.is_empty() && update.bundle.is_none() && update.topics.is_empty() && update.closed.is_empty();
        Ok((!is_empty).then(|| Bytes::from(update.encode_to_vec())))
    }

    /// Writes down the ledgers that the standby has [made](super::Standby::make_next), so that whoever comes next finds them.
    ///
    /// # Errors
    /// [`Error::Malformed`], or what the metadata store says. Topics may be linked then.
    pub async fn link(&self, next: Bytes) -> Result<(), Error> {
        let next: Next = format::read(next, |next: &Next| next.version)?;
        self.log.link_next(next.state.map(LedgerId)).await?;
        let ledgers: HashMap<_, _> = next.topics.iter().map(|next| (&*next.path, next.id.map(LedgerId))).collect();
        let linked = self.log.logs().into_iter().filter_map(|OpenLog { path, log, .. }| {
            let id = *ledgers.get(&*path)?;
            Some(async move {
                match log.link_next(id).await {
                    // It failed for itself, and moves cold.
                    Err(error) if log.failure().is_some() && !error.is_fenced() => Ok(()),
                    outcome => outcome,
                }
            })
        });
        stream::iter(linked).buffer_unordered(CONCURRENCY).try_collect().await
    }

    /// Resolves when nothing changes which ledgers there are, and no row is being written; both waits from then on. To be called
    /// before [`hold`](Self::hold), while everything goes on, and after it for what was opened meanwhile.
    ///
    /// # Errors
    /// What the metadata store says of a write whose outcome is not known.
    pub async fn still(&self) -> Result<(), Error> {
        if let cut @ Cut::None = &mut *self.cut.borrow_mut() {
            *cut = Cut::Near(Stand::default());
        }
        // The state log comes first: it has topics write their rows.
        if self.stand(|stand| stand.state.is_none())? {
            let state = self.log.still().await?;
            self.stand(|stand| stand.state = Some(state))?;
        }
        for OpenLog { log, number, .. } in self.log.logs() {
            if log.failure().is_some() || self.stand(|stand| stand.logs.contains_key(&number))? {
                continue;
            }
            match log.still().await {
                Ok(still) => _ = self.stand(|stand| stand.logs.insert(number, still))?,
                Err(_) if log.failure().is_some() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Looks at what is held, unless that is over.
    fn stand<T>(&self, look: impl FnOnce(&mut Stand) -> T) -> Result<T, Error> {
        match &mut *self.cut.borrow_mut() {
            Cut::Near(stand) | Cut::Held { stand, .. } => Ok(look(stand)),
            Cut::None | Cut::GivenUp { .. } => Err(Error::Closed),
        }
    }

    /// Lets appends wait from now on: nothing that is appended later is in the log when this owner gives it up. What is
    /// under way goes on. To be followed by [`still`](Self::still).
    pub fn hold(&self) {
        self.log.shut();
        let mut logs = self.log.logs();
        logs.retain(|open| open.log.failure().is_none());
        logs.iter().for_each(|open| open.log.hold());
        let stand = match self.cut.take() {
            Cut::Near(stand) => stand,
            _ => Stand::default(),
        };
        self.cut.replace(Cut::Held { logs, stand });
    }

    fn held(&self) -> Vec<(u64, ManagedLog)> {
        match &*self.cut.borrow() {
            Cut::Held { logs, .. } => logs.iter().map(|open| (open.number, open.log.clone())).collect(),
            _ => Vec::new(),
        }
    }

    /// Makes everything durable that was appended and recorded up to this call; what is recorded later waits. Gives what the
    /// standby needs to go on, once nothing is under way. To be called after [`still`](Self::still) has resolved.
    ///
    /// # Errors
    /// Why the state is not durable.
    pub async fn seal(&self) -> Result<Bytes, Error> {
        let (logs, sequence) = (self.held(), self.log.sequence());
        self.log.hold().await?;
        let mut seal = Seal { version: VERSION, sequence, ..Seal::default() };
        for (number, log) in logs {
            // One that fails has entries of which nobody knows whether they are there: recovery tells.
            if log.quiet().await.is_ok() {
                seal.ends.push(number, log.end());
            }
        }
        let ledger = |(id, entries): (LedgerId, u64)| Ledger { id: Some(id.0), entries, ..Ledger::default() };
        seal.ledgers = self.log.ledgers().into_iter().map(ledger).collect();
        // A topic that has failed does not go on, and its cursors may have moved since.
        let goes_on: HashSet<_> = seal.ends.topics.iter().chain(&seal.ends.idle).collect();
        let unsettled = self.log.unsettled(|number| goes_on.contains(&number));
        seal.pending = unsettled.iter().map(ToString::to_string).collect();
        Ok(Bytes::from(seal.encode_to_vec()))
    }

    /// Ends a hold: what waits is appended and recorded, in order. False if the logs were given up.
    pub fn resume(&self) -> bool {
        match self.cut.replace(Cut::None) {
            Cut::Held { logs, stand } => {
                drop(stand);
                self.log.resume();
                logs.iter().for_each(|open| open.log.resume());
                true
            }
            Cut::None | Cut::Near(_) => true,
            given_up @ Cut::GivenUp { .. } => {
                self.cut.replace(given_up);
                false
            }
        }
    }

    /// Gives up the right to append and to write rows, for good, before it returns. What waits is dropped.
    pub fn give_up(&self) {
        if matches!(*self.cut.borrow(), Cut::GivenUp { .. }) {
            return;
        }
        let held = self.cut.take();
        let mut abandoned = Vec::new();
        for OpenLog { log, .. } in self.log.logs() {
            abandoned.extend(log.give_up());
        }
        let state = self.log.give_up();
        // Whoever waited to write finds that it is too late.
        drop(held);
        self.cut.replace(Cut::GivenUp { state, logs: abandoned });
    }

    /// Closes the ledgers that were given up. To be called when the next owner serves.
    ///
    /// # Errors
    /// [`Error::Diverged`] if one goes on after the seal, which cannot be: somebody is to be told.
    pub async fn close(&self) -> Result<(), Error> {
        let (state, logs) = match &mut *self.cut.borrow_mut() {
            Cut::GivenUp { state, logs } => (state.take(), std::mem::take(logs)),
            _ => return Ok(()),
        };
        let logs = logs.into_iter().map(|(writer, end)| (writer, end.entries));
        let closed = logs.chain(state).map(|(writer, said)| async move {
            let ledger = writer.ledger();
            match writer.close().await {
                Ok(closed) => match closed.last.map_or(0, |last| last + 1) {
                    found if found == said => Ok(()),
                    found => Err(Error::Diverged { ledger, said, found }),
                },
                // The next owner was faster, or does it yet.
                Err(plerion_ledger::Error::Append(AppendError::Fenced { .. } | AppendError::Closed(_))) => Ok(()),
                Err(error) => {
                    tracing::debug!(%ledger, %error, "failed to close ledger; the next owner will recover it");
                    Ok(())
                }
            }
        });
        let outcomes: Vec<_> = stream::iter(closed).buffer_unordered(CONCURRENCY).collect().await;
        outcomes.into_iter().collect()
    }

    /// Ends what was begun: the owner stays, and the ledgers made for the next one go. Nothing is done after
    /// [`give_up`](Self::give_up).
    ///
    /// # Errors
    /// What the metadata store says; the rows may name ledgers that nobody uses, which the next owner finds out.
    pub async fn end(&self) -> Result<(), Error> {
        if !self.resume() {
            return Ok(());
        }
        self.log.end_export();
        self.log.link_next(None).await?;
        let told = self.told.take().topics;
        let logs = self.log.logs().into_iter();
        stream::iter(logs.filter(|open| told.contains_key(&open.number) && open.log.failure().is_none()))
            .map(|OpenLog { log, .. }| async move { log.link_next(None).await })
            .buffer_unordered(CONCURRENCY)
            .try_collect()
            .await
    }
}
