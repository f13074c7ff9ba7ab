//! What a broker knows of the table, and who waits for what.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use plerion_placement::service_unit::ServiceUnitState::Splitting;
use plerion_placement::service_unit::{Lookup, assigned_broker, lookup_owner};
use plerion_placement::{BrokerId, BundleName};

use crate::row::Row;
use crate::table::Change;

/// How long at least it is known that a row went away: longer than an older one can be on its way.
const KEPT: Duration = Duration::from_secs(600);

/// Names a lookup that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct WaitId(u64);

/// The answer to a lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// This broker serves the unit, or will when it gets the request.
    Owner(BrokerId),
    /// Nobody does; one may be chosen.
    Unowned,
    /// The answer comes with [`ChannelView::apply`], [`ChannelView::active_changed`] or [`ChannelView::expire`].
    Wait(WaitId),
}

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// The table has not been read yet.
    #[error("the service unit table is not loaded yet")]
    NotLoaded,
    /// The metadata store is away, and no broker is known to serve the unit.
    #[error("broker is unavailable so far because it is in the state that tries to reconnect to the metadata store.")]
    Disconnected,
    /// The unit was split.
    #[error("{0} is deleted.")]
    Deleted(BundleName),
    /// No owner was known in time. What was known before is no answer.
    #[error("assigning an owner to {unit} timed out after {waited:?}")]
    TimedOut {
        /// The unit.
        unit: BundleName,
        /// The time allowed.
        waited: Duration,
    },
}

/// A wait that is over.
pub type Resolved = (WaitId, Result<Answer, LookupError>);

struct Wait {
    id: WaitId,
    since: Duration,
    deadline: Duration,
    /// That nobody has the unit is no answer: a broker is being chosen.
    for_owner: bool,
}

/// The records of all units as one broker knows them. Time is the caller's, from an arbitrary start.
pub struct ChannelView {
    me: BrokerId,
    rows: HashMap<BundleName, Row>,
    /// Revisions at which rows went away, so that a late older row does not come back.
    gone: HashMap<BundleName, u64>,
    /// The same of the time before `forget_at` was last set.
    gone_before: HashMap<BundleName, u64>,
    forget_at: Duration,
    waits: HashMap<BundleName, Vec<Wait>>,
    next_wait: u64,
    /// Units that are being split.
    splitting: BTreeSet<BundleName>,
    /// How many units' records name each broker as the one that serves or will serve.
    held: HashMap<BrokerId, usize>,
    loaded: bool,
    connected: bool,
}

impl ChannelView {
    /// An empty view of the broker `me`.
    #[must_use]
    pub fn new(me: BrokerId) -> Self {
        Self {
            me,
            rows: HashMap::new(),
            gone: HashMap::new(),
            gone_before: HashMap::new(),
            forget_at: Duration::ZERO,
            waits: HashMap::new(),
            next_wait: 0,
            splitting: BTreeSet::new(),
            held: HashMap::new(),
            loaded: false,
            connected: true,
        }
    }

    /// The unit's row.
    #[must_use]
    pub fn get(&self, unit: &BundleName) -> Option<&Row> {
        self.rows.get(unit)
    }

    /// How many units the broker serves, or will.
    #[must_use]
    pub fn held_by(&self, broker: &str) -> usize {
        self.held.get(broker).copied().unwrap_or(0)
    }

    /// Whether the unit is a child of one that is being split.
    #[must_use]
    pub fn is_being_cut_off(&self, unit: &BundleName) -> bool {
        let mut parents = self.splitting.iter().filter(|parent| parent.namespace() == unit.namespace());
        parents.any(|parent| {
            let children = self.rows.get(parent).and_then(|row| row.record.children.as_ref());
            children.is_some_and(|children| unit.range().is_ok_and(|range| children.contains_key(&range)))
        })
    }

    /// All rows, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (&BundleName, &Row)> {
        self.rows.iter()
    }

    /// Whether the whole table has been read once.
    #[must_use]
    pub fn is_loaded(&self) -> bool {
        self.loaded
    }

    /// Whether the metadata store can be reached; without it nothing is waited for, since nothing can be decided.
    pub fn set_connected(&mut self, connected: bool) {
        self.connected = connected;
    }

    /// Takes a change in and gives the units that changed. Older news than what is known changes nothing.
    pub fn apply(&mut self, change: Change) -> Vec<BundleName> {
        match change {
            Change::Unit { unit, row, revision } => {
                if self.apply_one(&unit, row, revision) {
                    vec![unit]
                } else {
                    Vec::new()
                }
            }
            Change::All(rows) => self.apply_all(rows),
        }
    }

    fn apply_one(&mut self, unit: &BundleName, row: Option<Row>, revision: u64) -> bool {
        let gone = self.gone.get(unit).max(self.gone_before.get(unit)).copied();
        let known = self.rows.get(unit).map(|row| row.revision).max(gone);
        match row {
            Some(row) if known.is_none_or(|known| row.revision > known) => {
                self.replace(unit, Some(row));
                true
            }
            None if known.is_none_or(|known| revision > known) => {
                self.gone.insert(unit.clone(), revision);
                self.replace(unit, None)
            }
            _ => false,
        }
    }

    /// Whether there was a row before.
    fn replace(&mut self, unit: &BundleName, row: Option<Row>) -> bool {
        let holder = |row: &Row| assigned_broker(Some(&row.record)).map(BrokerId::from);
        if let Some(new) = row.as_ref().and_then(holder) {
            *self.held.entry(new).or_default() += 1;
        }
        if row.as_ref().is_some_and(|row| row.record.state == Splitting) {
            self.splitting.insert(unit.clone());
        } else {
            self.splitting.remove(unit);
        }
        let old = match row {
            Some(row) => self.rows.insert(unit.clone(), row),
            None => self.rows.remove(unit),
        };
        if let Some(held) = old.as_ref().and_then(holder).and_then(|broker| self.held.get_mut(&broker)) {
            *held -= 1;
        }
        old.is_some()
    }

    fn apply_all(&mut self, rows: Vec<(BundleName, Row)>) -> Vec<BundleName> {
        self.loaded = true;
        let mut changed = Vec::new();
        for (unit, row) in rows {
            let revision = row.revision;
            if self.apply_one(&unit, Some(row), revision) {
                changed.push(unit);
            }
        }
        changed.sort_unstable();
        changed
    }

    /// The units that have a row here and none among `rows`, which are all that were found, one after the other: theirs was
    /// written meanwhile, or it is gone. Only the store can tell.
    #[must_use]
    pub fn missing(&self, rows: &[(BundleName, Row)]) -> Vec<BundleName> {
        let found: HashSet<&BundleName> = rows.iter().map(|(unit, _)| unit).collect();
        let mut missing: Vec<BundleName> = self.rows.keys().filter(|unit| !found.contains(unit)).cloned().collect();
        missing.sort_unstable();
        missing
    }

    /// Forgets rows that went away long ago.
    pub fn forget(&mut self, now: Duration) {
        if self.forget_at <= now {
            self.forget_at = now + KEPT;
            self.gone_before = std::mem::take(&mut self.gone);
        }
    }

    /// Who serves the unit. One that is being decided is waited for until `now` + `patience`.
    ///
    /// # Errors
    /// [`LookupError`], save [`LookupError::TimedOut`].
    pub fn lookup(
        &mut self,
        unit: &BundleName,
        is_active: impl Fn(&str) -> bool,
        now: Duration,
        patience: Duration,
    ) -> Result<Answer, LookupError> {
        match self.answer(unit, is_active)? {
            Some(answer) => Ok(answer),
            None => Ok(Answer::Wait(self.wait(unit, now, patience, false))),
        }
    }

    /// Waits until somebody has the unit, which nobody has now, at most until `now` + `patience`.
    pub fn wait_for_owner(&mut self, unit: &BundleName, now: Duration, patience: Duration) -> WaitId {
        self.wait(unit, now, patience, true)
    }

    /// Whether somebody waits for the unit to have an owner.
    #[must_use]
    pub fn wants_owner(&self, unit: &BundleName) -> bool {
        self.waits.get(unit).is_some_and(|waits| waits.iter().any(|wait| wait.for_owner))
    }

    fn wait(&mut self, unit: &BundleName, now: Duration, patience: Duration, for_owner: bool) -> WaitId {
        self.next_wait += 1;
        let id = WaitId(self.next_wait);
        let wait = Wait { id, since: now, deadline: now + patience, for_owner };
        self.waits.entry(unit.clone()).or_default().push(wait);
        id
    }

    fn answer(&self, unit: &BundleName, is_active: impl Fn(&str) -> bool) -> Result<Option<Answer>, LookupError> {
        if !self.loaded {
            return Err(LookupError::NotLoaded);
        }
        let record = self.rows.get(unit).map(|row| &row.record);
        match lookup_owner(record, &self.me, is_active) {
            Lookup::Broker(broker) => Ok(Some(Answer::Owner(broker.into()))),
            Lookup::Deleted => Err(LookupError::Deleted(unit.clone())),
            Lookup::Pending | Lookup::Unowned if !self.connected => Err(LookupError::Disconnected),
            Lookup::Pending => Ok(None),
            Lookup::Unowned => Ok(Some(Answer::Unowned)),
        }
    }

    /// Answers those who wait for `unit`, if there is an answer now.
    pub fn resolve(&mut self, unit: &BundleName, is_active: impl Fn(&str) -> bool) -> Vec<Resolved> {
        if !self.waits.contains_key(unit) {
            return Vec::new();
        }
        match self.answer(unit, is_active) {
            Ok(None) => Vec::new(),
            Ok(Some(answer)) => self.finish(unit, &Ok(answer)),
            Err(error) => self.finish(unit, &Err(error)),
        }
    }

    /// Answers those whose unit has an owner now that the set of active brokers is another one.
    pub fn active_changed(&mut self, is_active: impl Fn(&str) -> bool) -> Vec<Resolved> {
        let mut units: Vec<BundleName> = self.waits.keys().cloned().collect();
        units.sort_unstable();
        units.iter().flat_map(|unit| self.resolve(unit, &is_active)).collect()
    }

    fn finish(&mut self, unit: &BundleName, outcome: &Result<Answer, LookupError>) -> Vec<Resolved> {
        let Some(waits) = self.waits.get_mut(unit) else { return Vec::new() };
        let is_unowned = *outcome == Ok(Answer::Unowned);
        let over = waits.extract_if(.., |wait| !(is_unowned && wait.for_owner));
        let over = over.map(|wait| (wait.id, outcome.clone())).collect();
        if waits.is_empty() {
            self.waits.remove(unit);
        }
        over
    }

    /// Ends the waits whose time is over.
    pub fn expire(&mut self, now: Duration) -> Vec<Resolved> {
        let mut over = Vec::new();
        for (unit, waits) in &mut self.waits {
            for wait in waits.extract_if(.., |wait| wait.deadline <= now) {
                let waited = wait.deadline - wait.since;
                over.push((wait.id, Err(LookupError::TimedOut { unit: unit.clone(), waited })));
            }
        }
        self.waits.retain(|_, waits| !waits.is_empty());
        over.sort_unstable_by_key(|(id, _)| *id);
        over
    }

    /// When [`ChannelView::expire`] has something to do next.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Duration> {
        self.waits.values().flatten().map(|wait| wait.deadline).min()
    }

    /// Forgets a wait whose asker is gone.
    pub fn cancel(&mut self, id: WaitId) {
        for waits in self.waits.values_mut() {
            waits.retain(|wait| wait.id != id);
        }
        self.waits.retain(|_, waits| !waits.is_empty());
    }
}
