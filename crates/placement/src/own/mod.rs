//! The Plerion policy: a move is made only when its expected gain exceeds its cost.
//!
//! While the load is steady, `steady` plans by each bundle's mean traffic and evens the cluster out in one round. It ignores
//! noise and short spikes, and responds to a step within seconds. When steps keep being reversed (`churn`) or moves did not
//! pay off (`payoff`), `bursty` plans instead, by replaying the load history. `budget` limits both.

mod broker;
mod budget;
mod bursty;
mod churn;
mod cost;
mod cuts;
mod decide;
mod excursion;
mod forecast;
mod history;
mod ingest;
mod input;
mod jitter;
mod names;
mod parts;
mod payoff;
mod place;
mod replay;
mod reporter;
mod slot;
mod snapshot;
mod spread;
mod steady;
mod surge;
mod verdict;
mod wavering;

use std::collections::HashMap;

use rand::RngCore;

use self::broker::Broker;
use self::budget::MoveLog;
use self::churn::Churn;
use self::excursion::Excursions;
use self::history::History;
use self::jitter::Jitter;
use self::names::{Key, Names};
use self::payoff::Payoff;
use self::place::Placing;
use self::slot::{NOBODY, Slot};
use self::surge::Surges;
use self::wavering::Wavering;
use crate::balancer::{BUCKETS, Balancer, BrokerInfo, Manager, Report, Reporter, SnapshotError};
use crate::constraints::Constraints;
use crate::explain::{Move, Plan};
use crate::names::{BrokerId, BundleName};
use crate::registry::ManagerKind;
use crate::settings::Settings;

/// Plerion's own policy as a profile.
#[derive(Clone, Copy, Debug, Default)]
pub struct OwnProfile;

impl Manager for OwnProfile {
    fn class_name(&self) -> &'static str {
        ManagerKind::Modular.class_name()
    }

    fn balancer(&self) -> Box<dyn Balancer> {
        Box::new(OwnBalancer::default())
    }

    fn reporter(&self, _broker: &BrokerId, _info: &BrokerInfo) -> Box<dyn Reporter> {
        Box::new(reporter::OwnReporter)
    }
}

/// The leader of Plerion's own policy. It takes some 120 bytes for each bundle.
#[derive(Clone, Debug, Default)]
pub struct OwnBalancer {
    names: Names,
    slots: Vec<Slot>,
    free: Vec<u32>,
    brokers: Vec<Broker>,
    by_id: HashMap<BrokerId, u32>,
    details: HashMap<u32, Detail>,
    excursions: Excursions,
    surges: Surges,
    wavering: Wavering,
    jitter: Jitter,
    history: History,
    churn: Churn,
    payoff: Payoff,
    move_log: MoveLog,
    /// The times of the first report, the latest frame and the latest frame that was planned with, in seconds since 1970.
    observed_since: u32,
    latest_frame: u32,
    searched_frame: u32,
    /// The traffic size of all bundles at the latest frame.
    total_size: f64,
    /// The sum of all changes of the brokers' mean use, what happened aside.
    swell: f64,
    /// Moves that were ordered and are not finished, and when.
    pending: Vec<(Key, i64)>,
    /// When the latest plan was made, in milliseconds since 1970; 0 for none since brokers came or went.
    planned: i64,
    /// Until when the cluster is left to settle, in milliseconds since 1970.
    rests_until: i64,
    /// How many searches in a row found nothing worth doing.
    futile: u32,
    placing: Option<Placing>,
    /// A bundle whose verdict is wanted even if nothing is done about it.
    asked: Option<BundleName>,
}

/// Where the load of a busy bundle lies.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Detail {
    buckets: [f32; BUCKETS],
    largest_topic: f32,
}

/// How long a cluster settles after moves before it is judged again, in milliseconds: until the reports of both ends are
/// in.
const SETTLE: i64 = 4_000;

/// So long a change counts as news, in milliseconds.
const NEWS: i64 = 60_000;

impl OwnBalancer {
    /// Something happened: the next search may find what the ones before did not.
    fn wake(&mut self) {
        if std::mem::take(&mut self.futile) > 0 {
            self.rests_until = 0;
        }
    }

    /// Returns for how many seconds load has been observed.
    fn observed_for(&self) -> u32 {
        self.latest_frame.saturating_sub(self.observed_since)
    }

    fn bundle_count(&self) -> usize {
        self.slots.len().saturating_sub(self.free.len())
    }

    /// Returns a bundle's share of all traffic in the latest frame.
    fn load_share(&self, slot: u32) -> f64 {
        let size = f64::from(self.history.mix(slot).size()) * self.history.factors(slot).next_back().unwrap_or(0.0);
        if size > 0.0 { size / self.total_size.max(size) } else { 0.0 }
    }

    fn slot_of(&self, bundle: &BundleName) -> Option<u32> {
        let key = self.names.key(bundle)?;
        self.names.find(key, |slot| self.slots[slot as usize].key)
    }

    /// The slot of a bundle, made if it has none.
    fn slot_for(&mut self, bundle: &BundleName) -> Option<u32> {
        let key = self.names.learn(bundle)?;
        match self.names.find(key, |slot| self.slots[slot as usize].key) {
            Some(slot) => Some(slot),
            None => self.add_slot(key),
        }
    }

    fn add_slot(&mut self, key: Key) -> Option<u32> {
        let slot = match self.free.pop() {
            Some(slot) => slot,
            None => {
                if self.slots.len() == self.slots.capacity() {
                    self.slots.reserve_exact(self.slots.len() / 8 + 16);
                }
                self.slots.push(Slot::new(key));
                u32::try_from(self.slots.len() - 1).ok()?
            }
        };
        self.slots[slot as usize] = Slot::new(key);
        let slots = &self.slots;
        self.names.insert(key, slot, |slot| slots[slot as usize].key);
        Some(slot)
    }

    fn remove_slot(&mut self, slot: u32) {
        self.names.remove(self.slots[slot as usize].key, slot);
        self.slots[slot as usize].free = true;
        self.slots[slot as usize].owner = NOBODY;
        self.details.remove(&slot);
        self.free.push(slot);
    }
}

impl Balancer for OwnBalancer {
    fn name(&self) -> &str {
        "plerion"
    }

    fn broker_joined(&mut self, broker: &BrokerId, info: &BrokerInfo, _now: i64) {
        if let Some(known) = self.by_id.get(broker).and_then(|known| self.brokers.get_mut(*known as usize)) {
            *known = Broker::new(broker.clone(), info.clone());
        } else if let Ok(index) = u32::try_from(self.brokers.len()) {
            self.by_id.insert(broker.clone(), index);
            self.brokers.push(Broker::new(broker.clone(), info.clone()));
        }
        self.planned = 0;
        self.placing = None;
        self.wake();
    }

    fn broker_left(&mut self, broker: &BrokerId, _now: i64) {
        if let Some(known) = self.by_id.get(broker).and_then(|known| self.brokers.get_mut(*known as usize)) {
            known.present = false;
            known.reported = None;
        }
        self.payoff.cancel();
        self.planned = 0;
        self.placing = None;
        self.wake();
    }

    fn drain(&mut self, broker: &BrokerId, wanted: bool) {
        if let Some(known) = self.by_id.get(broker).and_then(|known| self.brokers.get_mut(*known as usize)) {
            known.drains = wanted;
            (self.planned, self.rests_until, self.futile) = (0, 0, 0);
        }
    }

    fn owner(&mut self, bundle: &BundleName, owner: Option<&BrokerId>, now: i64) {
        let owner = owner.and_then(|owner| self.by_id.get(owner).copied()).unwrap_or(NOBODY);
        let Some(index) = self.slot_for(bundle) else { return };
        let slot = &mut self.slots[index as usize];
        if slot.owner != owner {
            if let Some(left) = self.brokers.get_mut(slot.owner as usize) {
                left.meter.leave(index, slot.last);
            }
            slot.last = f32::NAN;
            if owner != NOBODY && slot.owner != NOBODY {
                slot.moved = seconds(now);
            }
            slot.owner = owner;
        }
    }

    fn report(&mut self, broker: &BrokerId, report: &Report, _settings: &Settings, now: i64) {
        if let Report::Own(report) = report {
            self.ingest(broker, report, now);
        }
    }

    fn decide(&mut self, constraints: &Constraints<'_>, now: i64, _rng: &mut dyn RngCore) -> Plan {
        self.placing = None;
        self.cycle(constraints, now)
    }

    fn place(
        &mut self,
        bundle: &BundleName,
        constraints: &Constraints<'_>,
        _now: i64,
        _rng: &mut dyn RngCore,
    ) -> Option<BrokerId> {
        self.choose(bundle, constraints)
    }

    fn finished(&mut self, done: &Move, succeeded: bool, now: i64) {
        if let Some(&from) = self.by_id.get(&done.from) {
            if self.brokers[from as usize].drains {
                self.payoff.cancel();
            } else if !succeeded {
                self.move_log.refund();
            } else if let Some(slot) = self.slot_of(&done.bundle) {
                self.payoff.record_move(slot, from, self.load_share(slot));
            }
        }
        if let Some(key) = self.names.key(&done.bundle) {
            self.pending.retain(|(pending, _)| *pending != key);
        }
        self.rests_until = self.rests_until.max(now.saturating_add(SETTLE));
    }

    fn split(&mut self, parent: &BundleName, children: &[BundleName], _now: i64) {
        let Some(slot) = self.slot_of(parent) else { return };
        let was = self.slots[slot as usize];
        let detail = self.details.get(&slot).copied();
        let (series, origin) = (self.history.take(slot), self.payoff.forget(slot));
        self.remove_slot(slot);
        for child in children {
            let Some(slot) = self.slot_for(child) else { continue };
            let share = cuts::share_of(was.key, self.slots[slot as usize].key, detail.as_ref());
            self.history.inherit(slot, &series, share);
            if let Some(origin) = origin {
                self.payoff.record_move(slot, origin, 0.0);
            }
            let child = &mut self.slots[slot as usize];
            child.owner = was.owner;
            (child.cost, child.doubt) = (was.cost, was.doubt);
            child.last = was.last * share;
            child.topics = was.topics;
            child.expect(was.mean.times(was.level * share));
        }
    }

    fn ask(&mut self, bundle: &BundleName) {
        self.asked = Some(bundle.clone());
    }

    fn snapshot(&self) -> Vec<u8> {
        snapshot::write(self)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        *self = snapshot::read(snapshot).map_err(|reason| SnapshotError::new("plerion", &reason))?;
        Ok(())
    }
}

/// Seconds since 1970.
fn seconds(now: i64) -> u32 {
    u32::try_from(now.max(0) / 1_000).unwrap_or(u32::MAX)
}
