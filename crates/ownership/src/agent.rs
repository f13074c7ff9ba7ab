//! All machines of one broker, behind one door: events in, actions out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use plerion_placement::bundle::BundleRange;
use plerion_placement::{BrokerId, BundleName};

use crate::action::{Action, Step, To, Writer};
use crate::host::{HostEvent, TaskId};
use crate::leader::{self, Cluster, Health, Leader, Placement};
use crate::message::Message;
use crate::registry::{Presence, RegistryView};
use crate::row::{Epoch, Row};
use crate::table::{Change, Put, TableError};
use crate::time::Now;
use crate::unit::{self, Context, UnitMachine};
use crate::view::{Answer, ChannelView, LookupError, Resolved};

/// More than the tasks of one machine between two idle moments.
const TASKS_OF_A_MACHINE: TaskId = 1 << 32;

/// What a broker hears.
#[derive(Clone, Debug)]
pub enum Input {
    /// News of the table. The first is [`Change::All`].
    Table(Change),
    /// The end of an [`Action::Write`], with the row that it expected.
    Written(Writer, BundleName, Option<Row>, Result<Put, TableError>),
    /// The end of an [`Action::Read`], with the row that it expected.
    Read(Writer, BundleName, Option<Row>, Result<Option<Row>, TableError>),
    /// A broker's entry in the registry; `None` when it is gone.
    Presence(BrokerId, Option<Presence>),
    /// A message over the link.
    Message(BrokerId, BundleName, Message),
    /// The link to a broker broke, or a message could not be sent.
    LinkLost(BrokerId),
    /// The first broker found that the second refuses connections.
    Refused(BrokerId, BrokerId),
    /// A broker gives this one no sign of life.
    Silent(BrokerId),
    /// The host tells something of a unit.
    Host(BundleName, HostEvent),
    /// This broker leads from now on, or no longer.
    Leading(bool),
    /// The session with the metadata store is lost.
    StoreLost,
    /// There is a session again.
    StoreBack,
    /// This broker is about to leave.
    Drain,
    /// Give an unowned unit to a broker.
    Assign(BundleName, BrokerId),
    /// Choose a broker for an unowned unit.
    Place(BundleName),
    /// End the preparation of a unit's move from here.
    Cancel(BundleName),
    /// Split a unit served here.
    Split(BundleName, [BundleRange; 2]),
    /// Time has passed. At least every 50 ms.
    Tick,
}

/// Times and bounds of all machines.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Of a unit's steps.
    pub unit: unit::Settings,
    /// Of the leader's work.
    pub leader: leader::Settings,
}

/// The machines of one broker.
pub struct Agent {
    me: BrokerId,
    view: ChannelView,
    registry: RegistryView,
    health: Health,
    units: BTreeMap<BundleName, UnitMachine>,
    leader: Option<Leader>,
    placement: Box<dyn Placement>,
    draining: bool,
    /// Machines come and go; their tasks are numbered in blocks, so that no number comes twice.
    tasks: TaskId,
    /// Units whose children's records are waited for.
    splitting: BTreeSet<BundleName>,
    settings: Settings,
}

impl Agent {
    /// The machines of the broker `me`, which knows nothing yet.
    #[must_use]
    pub fn new(me: BrokerId, placement: Box<dyn Placement>, settings: Settings) -> Self {
        Self {
            view: ChannelView::new(me.clone()),
            me,
            registry: RegistryView::default(),
            health: Health::default(),
            units: BTreeMap::new(),
            leader: None,
            placement,
            draining: false,
            tasks: 0,
            splitting: BTreeSet::new(),
            settings,
        }
    }

    /// What this broker knows of the table; lookups go here.
    pub fn view(&mut self) -> &mut ChannelView {
        &mut self.view
    }

    /// Who serves the unit. One that is being decided is waited for until `now` + `patience`.
    ///
    /// Without the metadata store others are taken to serve what they served before. What this broker has lost to a later
    /// owner it does not know from the records, but it knows what it may append to.
    ///
    /// # Errors
    /// As [`ChannelView::lookup`].
    pub fn lookup(&mut self, unit: &BundleName, now: Duration, patience: Duration) -> Result<Answer, LookupError> {
        let (is_away, machine) = (self.health.is_away(), self.units.get(unit));
        let is_active = |broker: &str| match is_away && *broker == *self.me {
            true => machine.is_some_and(|machine| machine.token().is_some()),
            false => self.registry.is_registered(broker) && !self.health.is_avoided(broker, now),
        };
        self.view.lookup(unit, is_active, now, patience)
    }

    /// Answers lookups that waited and have an answer at `now`: all, or those of the one unit that changed.
    pub fn resolve(&mut self, changed: Option<&BundleName>, now: Duration) -> Vec<Resolved> {
        let is_active = |broker: &str| self.registry.is_registered(broker) && !self.health.is_avoided(broker, now);
        match changed {
            Some(unit) => self.view.resolve(unit, is_active),
            None => self.view.active_changed(is_active),
        }
    }

    /// What this broker knows of the others.
    #[must_use]
    pub fn registry(&self) -> &RegistryView {
        &self.registry
    }

    /// Whether another broker would take a bundle.
    #[must_use]
    pub fn has_takers(&self) -> bool {
        self.registry.iter().any(|(broker, _)| *broker != self.me && self.registry.takes_bundles(broker))
    }

    /// Who is to place a unit: the first of these that can be reached, or this broker if there is none. That is `leader`, and
    /// any other one where this broker leaves, which then places none.
    pub fn placers<'a>(&'a self, leader: Option<&'a BrokerId>) -> impl Iterator<Item = &'a BrokerId> {
        let leader = leader.filter(|leader| **leader != self.me && !self.registry.is_draining(leader));
        let others = self.registry.iter().map(|(broker, _)| broker).filter(move |broker| {
            self.draining
                && **broker != self.me
                && Some(*broker) != leader
                && self.registry.takes_bundles(broker)
                && !self.is_dead(broker)
        });
        leader.into_iter().chain(others)
    }

    /// Whether the broker refuses connections, as two observers say.
    #[must_use]
    pub fn is_dead(&self, broker: &str) -> bool {
        self.registry.is_registered(broker) && self.health.is_gone(broker, &self.registry)
    }

    /// The epoch under which this broker may append to the unit, if it may.
    #[must_use]
    pub fn token(&self, unit: &BundleName) -> Option<Epoch> {
        self.units.get(unit).and_then(UnitMachine::token)
    }

    /// The units on their way from this broker, with their destination and how far they are.
    pub fn moves(&self) -> impl Iterator<Item = (&BundleName, &BrokerId, Step)> {
        self.units.iter().filter_map(|(unit, machine)| machine.moving().map(|(to, step)| (unit, to, step)))
    }

    /// Whether nothing keeps this broker: no record names it and nothing is under way.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        let me = Some(&*self.me);
        let is_named = |row: &Row| {
            let record = &row.record;
            record.state.is_active()
                && (record.destination() == me || record.source() == me && record.state.is_in_flight())
        };
        self.view.is_loaded()
            && self.units.values().all(UnitMachine::is_idle)
            && !self.view.iter().any(|(_, row)| is_named(row))
    }

    /// Takes an event in and gives what is to be done, in order.
    pub fn step(&mut self, now: Now, input: Input) -> Vec<Action> {
        let mut actions = Vec::new();
        match input {
            Input::Table(change) => self.table(change, now, &mut actions),
            Input::Written(writer, unit, expected, outcome) => {
                self.written(writer, unit, expected, outcome, now, &mut actions);
            }
            Input::Read(writer, unit, expected, outcome) => {
                self.read(writer, unit, expected, outcome, now, &mut actions);
            }
            Input::Presence(broker, presence) => self.presence(&broker, presence, now, &mut actions),
            Input::Message(from, unit, message) => self.message(&from, unit, message, now, &mut actions),
            Input::LinkLost(broker) => {
                self.each(now, &mut actions, |machine, context| machine.link_lost(&broker, context));
            }
            Input::Refused(observer, broker) => self.refused(observer, broker, now, &mut actions),
            Input::Silent(broker) => self.health.silent(&broker, now.monotonic, &self.settings.leader),
            Input::Host(unit, event) => {
                self.with(unit, now, &mut actions, |machine, context| machine.host(event, context))
            }
            Input::Leading(true) => {
                self.leader.get_or_insert_default();
            }
            Input::Leading(false) => self.leader = None,
            Input::StoreLost => {
                self.health.store_lost();
                self.view.set_connected(false);
            }
            Input::StoreBack => self.store_back(now),
            Input::Drain => self.draining = true,
            Input::Assign(unit, to) => {
                self.with(unit, now, &mut actions, |machine, context| machine.assign(&to, context));
            }
            Input::Place(unit) => self.place(unit, now, &mut actions),
            Input::Cancel(unit) => self.with(unit, now, &mut actions, UnitMachine::cancel),
            Input::Split(unit, children) => self.with(unit, now, &mut actions, |machine, context| {
                machine.split(children, context);
            }),
            Input::Tick => self.tick(now, &mut actions),
        }
        self.adopt(now, &mut actions);
        self.units.retain(|_, machine| !machine.is_idle());
        actions
    }

    fn table(&mut self, change: Change, now: Now, actions: &mut Vec<Action>) {
        let is_start = !self.view.is_loaded();
        let missing = match &change {
            Change::All(rows) => self.view.missing(rows),
            Change::Unit { .. } => Vec::new(),
        };
        for unit in self.view.apply(change) {
            let row = self.view.get(&unit).cloned();
            match row {
                Some(row) if is_start => {
                    self.with(unit, now, actions, |machine, context| machine.start_with(row, context));
                }
                row => self.with(unit, now, actions, |machine, context| machine.take_row(row, context)),
            }
        }
        for unit in missing {
            self.with(unit, now, actions, UnitMachine::check);
        }
    }

    /// The row that the store has: what it found, or what has come since it was asked for the one that was `expected`.
    fn latest(&self, unit: &BundleName, expected: Option<&Row>, found: Option<Row>) -> Option<Row> {
        let is_later = |row: &&Row| expected.is_none_or(|expected| expected.revision < row.revision);
        found.or_else(|| self.view.get(unit).filter(is_later).cloned())
    }

    /// What was answered, if anything was, and not watched, goes the same way. A row that is gone went after it was known.
    fn learn(&mut self, unit: &BundleName, answer: Option<Option<Row>>, now: Now, actions: &mut Vec<Action>) {
        let Some(row) = answer else { return };
        let known = self.view.get(unit).map_or(0, |row| row.revision);
        let revision = row.as_ref().map_or(known + 1, |row| row.revision);
        for unit in self.view.apply(Change::Unit { unit: unit.clone(), row, revision }) {
            let row = self.view.get(&unit).cloned();
            self.with(unit, now, actions, |machine, context| machine.take_row(row, context));
        }
    }

    fn written(
        &mut self,
        writer: Writer,
        unit: BundleName,
        expected: Option<Row>,
        outcome: Result<Put, TableError>,
        now: Now,
        actions: &mut Vec<Action>,
    ) {
        let outcome = outcome.map(|put| match put {
            Put::Lost(row) => Put::Lost(self.latest(&unit, expected.as_ref(), row)),
            accepted => accepted,
        });
        let row = outcome.as_ref().ok().map(|put| put.row().cloned());
        match writer {
            Writer::Unit => {
                self.with(unit.clone(), now, actions, |machine, context| machine.written(outcome, context));
                self.learn(&unit, row, now, actions);
            }
            Writer::Leader => {
                if outcome.is_err() {
                    return actions.push(Action::Read { writer, unit, expected });
                }
                self.learn(&unit, row, now, actions);
                self.leader.iter_mut().for_each(|leader| leader.written(&unit));
            }
        }
    }

    fn read(
        &mut self,
        writer: Writer,
        unit: BundleName,
        expected: Option<Row>,
        outcome: Result<Option<Row>, TableError>,
        now: Now,
        actions: &mut Vec<Action>,
    ) {
        let outcome = match outcome {
            // As for who watches.
            Err(TableError::Malformed { .. }) => Ok(None),
            outcome => outcome.map(|row| self.latest(&unit, expected.as_ref(), row)),
        };
        let row = outcome.clone().ok();
        match writer {
            Writer::Unit => {
                self.with(unit.clone(), now, actions, |machine, context| machine.read_back(outcome, context));
            }
            // Whether or not it was answered: the next look at the table decides anew.
            Writer::Leader => self.leader.iter_mut().for_each(|leader| leader.written(&unit)),
        }
        self.learn(&unit, row, now, actions);
    }

    fn presence(&mut self, broker: &BrokerId, presence: Option<Presence>, now: Now, actions: &mut Vec<Action>) {
        if presence.is_some() {
            self.health.registered(broker);
        }
        if self.registry.set(broker, presence) {
            if presence.is_none() {
                self.health.vanished(broker, now.monotonic, &self.settings.leader);
            }
            self.look_now();
        }
        if presence.is_none() && *broker != self.me {
            self.each(now, actions, |machine, context| machine.link_lost(broker, context));
        }
    }

    fn message(&mut self, from: &BrokerId, unit: BundleName, message: Message, now: Now, actions: &mut Vec<Action>) {
        match (message, &mut self.leader) {
            (Message::Override { version, prefer, unless_alive }, Some(leader)) => {
                leader.ask(&unit, version, prefer, unless_alive);
            }
            (Message::Override { .. }, None) => {}
            (Message::Refused { broker }, _) => self.refused(from.clone(), broker, now, actions),
            (Message::MoveEnded { .. }, leader) => leader.iter_mut().for_each(|leader| leader.move_ended(&unit)),
            (Message::Place, _) => self.place(unit, now, actions),
            (message, _) => {
                self.with(unit, now, actions, |machine, context| machine.message(from, message, context));
            }
        }
    }

    /// Chooses among the brokers that take bundles. One that was chosen meanwhile stays.
    fn place(&mut self, unit: BundleName, now: Now, actions: &mut Vec<Action>) {
        if let Some(to) = leader::select(&unit, None, &self.cluster()) {
            self.with(unit, now, actions, |machine, context| machine.assign(&to, context));
        }
    }

    fn refused(&mut self, observer: BrokerId, broker: BrokerId, now: Now, actions: &mut Vec<Action>) {
        if observer == self.me {
            // Everybody is told, since the leader may be who is dead. The message is about no unit.
            let others =
                self.registry.iter().map(|(other, _)| other).filter(|other| ![&self.me, &broker].contains(other));
            actions.extend(others.map(|other| Action::Send {
                to: To::Broker(other.clone()),
                unit: BundleName::from(""),
                message: Message::Refused { broker: broker.clone() },
            }));
        }
        self.health.refused(observer, broker, now.monotonic, &self.settings.leader);
        self.look_now();
    }

    fn store_back(&mut self, now: Now) {
        let named = self.view.iter().filter(|(_, row)| row.record.state.is_active());
        let named = named.flat_map(|(_, row)| [row.record.destination(), row.record.source()]);
        let mut before: BTreeSet<BrokerId> = named.flatten().map(BrokerId::from).collect();
        before.extend(self.registry.iter().map(|(broker, _)| broker.clone()));
        before.remove(&self.me);
        self.health.store_back(before, now.monotonic, &self.settings.leader);
        self.view.set_connected(true);
        self.look_now();
    }

    fn tick(&mut self, now: Now, actions: &mut Vec<Action>) {
        self.health.tick(now.monotonic, &self.settings.leader);
        self.view.forget(now.monotonic);
        self.each(now, actions, UnitMachine::tick);
        if let Some(mut leader) = self.leader.take() {
            leader.tick(now, &self.cluster(), actions);
            self.leader = Some(leader);
        }
    }

    /// What is known of the brokers and what they serve, for whoever chooses among them.
    pub(crate) fn cluster(&self) -> Cluster<'_> {
        Cluster {
            view: &self.view,
            registry: &self.registry,
            health: &self.health,
            settings: &self.settings.leader,
            placement: &*self.placement,
        }
    }

    fn look_now(&mut self) {
        self.leader.iter_mut().for_each(Leader::look_now);
    }

    /// Children of a split are machines of this broker too, and their parent waits for them.
    fn adopt(&mut self, now: Now, actions: &mut Vec<Action>) {
        let parents = std::mem::take(&mut self.splitting);
        for parent in parents {
            self.with(parent, now, actions, UnitMachine::tick);
        }
        let is_about_child = |action: &mut Action| matches!(action, Action::Adopt { .. } | Action::Parted { .. });
        let about_children: Vec<Action> = actions.extract_if(.., is_about_child).collect();
        for action in about_children {
            match action {
                Action::Adopt { unit, parent, epoch } => {
                    self.with(unit, now, actions, |machine, context| machine.adopt(epoch, context));
                    if self.units.get(&parent).is_some_and(UnitMachine::waits_for_children) {
                        self.splitting.insert(parent);
                    }
                }
                Action::Parted { unit, is_served } => {
                    self.with(unit, now, actions, |machine, context| machine.parted(is_served, context));
                }
                _ => {}
            }
        }
    }

    fn with(
        &mut self,
        unit: BundleName,
        now: Now,
        actions: &mut Vec<Action>,
        act: impl FnOnce(&mut UnitMachine, &mut Context<'_>),
    ) {
        let machine = self.units.entry(unit.clone()).or_insert_with(|| {
            self.tasks += TASKS_OF_A_MACHINE;
            let mut machine = UnitMachine::new(self.me.clone(), unit.clone(), self.tasks);
            machine.know(self.view.get(&unit).cloned());
            machine
        });
        let mut context = Context {
            now,
            view: &self.view,
            registry: &self.registry,
            draining: self.draining,
            settings: &self.settings.unit,
            actions,
        };
        act(machine, &mut context);
    }

    fn each(&mut self, now: Now, actions: &mut Vec<Action>, mut act: impl FnMut(&mut UnitMachine, &mut Context<'_>)) {
        let mut context = Context {
            now,
            view: &self.view,
            registry: &self.registry,
            draining: self.draining,
            settings: &self.settings.unit,
            actions,
        };
        for machine in self.units.values_mut() {
            act(machine, &mut context);
        }
    }
}
