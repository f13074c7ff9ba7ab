//! A dispatcher that goes on at another broker.
//!
//! The owner's dispatcher tells its [`Changes`], and a copy [follows](Dispatcher::follow) them. Once the copy serves, the
//! consumers that were connected count as present for a while: who gets what is decided as if they were there, and nobody
//! else gets what they have. One that comes back, known by its name, has its place again, and is given again what it had
//! first of all, since a client forgets what it has received when it reconnects.

use std::collections::{BTreeSet, HashMap};

use foldhash::fast::FixedState;

use super::consumer::{Consumers, Slot, SlotId};
use super::core::Core;
use super::{Consumer, ConsumerKey, Dispatcher, Event, Kind, Mode};
use crate::Position;

/// What has changed in a dispatcher, for a copy of it.
#[derive(Clone, Debug, PartialEq)]
pub struct Changes {
    /// If this is there, nothing before it counts.
    pub anew: Option<Anew>,
    /// No entry before this one is to be read forward.
    pub read_position: Position,
    /// Where entries are that were read; those of [`Anew`] that are not named are nowhere.
    pub entries: Vec<(Position, Place)>,
    /// Entries that were set aside.
    pub delayed: Vec<Delay>,
    /// Entries whose time has come since they were set aside.
    pub due: Vec<Delay>,
    /// Who gets the rest of chunked messages (by a hash of their uuid): all of them.
    pub chunks: Vec<(u64, ConsumerKey)>,
}

/// The type and the consumers of a subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anew {
    /// Its type.
    pub kind: Kind,
    /// Its consumers, the most preferred first.
    pub consumers: Vec<Attendance>,
}

/// A connected consumer, as another broker is to know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attendance {
    /// Who it is.
    pub consumer: Consumer,
    /// Whether it knows itself to be the active one; `None` if it was told nothing.
    pub told_active: Option<bool>,
}

/// Where an entry is that was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// Nowhere any more: it is acknowledged, or set aside.
    Gone,
    /// At a consumer.
    Pending {
        /// Which one.
        consumer: ConsumerKey,
        /// How many of its messages are not acknowledged.
        messages: u32,
        /// How often it was asked for again.
        redeliveries: u32,
        /// What routes it.
        hash: u16,
    },
    /// Waits for a consumer.
    Waiting {
        /// How often it was asked for again.
        redeliveries: u32,
        /// What routes it.
        hash: u16,
    },
}

/// An entry that is not to be delivered before a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delay {
    /// In milliseconds of the epoch.
    pub until_ms: u64,
    /// Which entry.
    pub position: Position,
    /// What routes it.
    pub hash: u16,
}

/// What a copy knows of a dispatcher.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Followed {
    /// There is no copy.
    #[default]
    No,
    /// Nothing that counts any more.
    Anew,
    /// Everything but what was touched since; where entries were read then.
    Since(Position),
}

/// Remembers which entries changed, while there is a copy.
#[derive(Debug, Default)]
pub(super) struct Touched(Option<BTreeSet<Position>>);

impl Touched {
    pub(super) fn note(&mut self, position: Position) {
        if let Some(touched) = &mut self.0 {
            touched.insert(position);
        }
    }

    /// Forgets what it remembers, and goes on if `on`.
    pub(super) fn restart(&mut self, on: bool) {
        self.0 = on.then(BTreeSet::new);
    }

    pub(super) fn take(&mut self) -> BTreeSet<Position> {
        self.0.as_mut().map(std::mem::take).unwrap_or_default()
    }
}

impl Core {
    /// What a copy knows counts no more.
    pub(super) fn begin_anew(&mut self) {
        if self.followed != Followed::No {
            self.followed = Followed::Anew;
        }
    }
}

impl Dispatcher {
    /// Begins or ends to keep changes for a copy.
    pub fn set_followed(&mut self, followed: bool) {
        self.core.followed = if followed { Followed::Anew } else { Followed::No };
        if let Mode::Shared(shared) = &mut self.mode {
            shared.track(followed);
        }
    }

    /// Whether changes are kept for a copy.
    pub fn is_followed(&self) -> bool {
        self.core.followed != Followed::No
    }

    /// What has changed since the last call, at first everything; `None` if nothing has.
    pub fn changes(&mut self) -> Option<Changes> {
        let read_position = self.core.read_position;
        let anew = match self.core.followed {
            Followed::No => return None,
            Followed::Anew => Some(Anew { kind: self.kind, consumers: self.attendance() }),
            Followed::Since(_) => None,
        };
        let mut changes = Changes {
            read_position,
            entries: Vec::new(),
            delayed: Vec::new(),
            due: Vec::new(),
            chunks: Vec::new(),
            anew,
        };
        let shared = match &mut self.mode {
            Mode::Shared(shared) => shared.tell(&self.core, &mut changes),
            // Whoever comes back is given everything that is not acknowledged.
            Mode::Single(_) => false,
        };
        let known = std::mem::replace(&mut self.core.followed, Followed::Since(read_position));
        let moved = known != Followed::Since(read_position);
        (changes.anew.is_some() || shared || moved).then_some(changes)
    }

    fn attendance(&self) -> Vec<Attendance> {
        let consumers = self.core.consumers.iter();
        consumers
            .map(|(_, slot)| Attendance { consumer: slot.consumer.clone(), told_active: slot.told_active })
            .collect()
    }

    /// Makes this copy what the other dispatcher was when it told `changes`, but that its consumers are absent.
    pub fn follow(&mut self, changes: &Changes) {
        if let Some(anew) = &changes.anew {
            let first = anew.consumers.first();
            self.kind = anew.kind;
            self.core.consumers = Consumers::default();
            self.core.rewind();
            self.mode =
                Mode::new(anew.kind, first.and_then(|first| first.consumer.key_shared.as_ref()), &self.core.settings);
            self.core.seats = Seats::default();
            for attendance in &anew.consumers {
                self.reserve(attendance);
            }
            if let Mode::Single(single) = &mut self.mode {
                single.elect(self.kind, &mut self.core, 0);
                single.forget();
                for attendance in &anew.consumers {
                    let id = self.core.seats.get(&attendance.consumer.key).copied();
                    if let Some(slot) = id.and_then(|id| self.core.consumers.get_mut(id)) {
                        slot.told_active = attendance.told_active;
                    }
                }
            }
        }
        self.core.read_position = changes.read_position;
        if let Mode::Shared(shared) = &mut self.mode {
            shared.follow(changes, &mut self.core);
        }
    }

    /// Keeps the place of a consumer that is connected elsewhere.
    fn reserve(&mut self, Attendance { consumer, .. }: &Attendance) {
        let id = self.core.consumers.vacant();
        let absent = Consumer { key: ConsumerKey(u64::MAX - u64::from(id)), ..consumer.clone() };
        let seated = match &mut self.mode {
            Mode::Single(_) => {
                self.core.consumers.insert(absent);
                true
            }
            Mode::Shared(shared) => shared.join(absent, &mut self.core).is_ok(),
        };
        if seated && let Some(slot) = self.core.consumers.get_mut(id) {
            (slot.absent, slot.writable) = (true, false);
            self.core.seats.insert(consumer.key, id);
        }
    }

    /// Lets a consumer go on that was connected elsewhere, if there is one like it.
    pub(super) fn welcome(&mut self, newcomer: &Consumer, now_ms: u64) -> Option<Vec<Event>> {
        let returns = |slot: &&Slot| slot.absent && slot.consumer.name == newcomer.name;
        let (id, slot) = self.core.consumers.iter().find(|(_, slot)| returns(slot))?;
        let (key, was) = (slot.consumer.key, &slot.consumer);
        let same = (was.kind, was.priority, was.durable, &was.key_shared)
            == (newcomer.kind, newcomer.priority, newcomer.durable, &newcomer.key_shared);
        if !same {
            self.remove_consumer(key, now_ms);
            return None;
        }
        self.core.consumers.reseat(id, newcomer.clone());
        self.core.begin_anew();
        Some(match &mut self.mode {
            Mode::Single(single) => {
                if single.active() == Some(id) {
                    self.core.rewind();
                }
                single.elect(self.kind, &mut self.core, now_ms)
            }
            Mode::Shared(shared) => {
                shared.give_back(id, &mut self.core);
                Vec::new()
            }
        })
    }

    /// Whether the place of a consumer is kept that has not come back.
    pub fn has_absent(&self) -> bool {
        self.core.consumers.iter().any(|(_, slot)| slot.absent)
    }

    /// Returns the consumers whose places are reserved and that have not reconnected.
    pub fn absent(&self) -> impl Iterator<Item = &Consumer> {
        self.core.consumers.iter().filter(|(_, slot)| slot.absent).map(|(_, slot)| &slot.consumer)
    }

    /// Waits no longer for consumers that have not come back: what they have goes to others.
    pub fn forget_absent(&mut self, now_ms: u64) -> Vec<Event> {
        self.core.seats = Seats::default();
        let absent = self.core.consumers.iter().filter(|(_, slot)| slot.absent);
        let absent: Vec<_> = absent.map(|(_, slot)| slot.consumer.key).collect();
        absent.into_iter().flat_map(|key| self.remove_consumer(key, now_ms)).collect()
    }

    /// Ends the read that is out, if any: its result will be refused, and what it would have brought is read again.
    pub fn cancel_read(&mut self) {
        self.core.lease.revoke();
    }
}

/// The seats of a copy by the keys that their consumers have elsewhere.
pub(super) type Seats = HashMap<ConsumerKey, SlotId, FixedState>;
