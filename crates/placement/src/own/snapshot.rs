//! All the policy knows, as bytes: field by field rather than bundle by bundle, so that neighbours are alike and compress
//! well.

use serde::{Deserialize, Serialize};

use super::broker::Broker;
use super::budget::MoveLog;
use super::churn::Churn;
use super::excursion::Excursions;
use super::history::History;
use super::jitter::Jitter;
use super::names::Key;
use super::payoff::Payoff;
use super::slot::{Slot, Traffic};
use super::surge::Surges;
use super::wavering::Wavering;
use super::{Detail, OwnBalancer};
use crate::balancer::BUCKETS;

/// What is small.
#[derive(Serialize, Deserialize)]
struct Head {
    brokers: Vec<Broker>,
    namespaces: Vec<String>,
    free: Vec<u32>,
    longest: u32,
    longest_at: u32,
    pending: Vec<((u32, u32, u32), i64)>,
    swell: f64,
    planned: i64,
    rests_until: i64,
    futile: u32,
    surges: Surges,
    wavering: Wavering,
    slots: usize,
    details: usize,
    #[serde(default)]
    track_record: TrackRecord,
}

/// What is known of past load and past moves. Snapshots of the first release lack it.
#[derive(Default, Serialize, Deserialize)]
struct TrackRecord {
    observed_since: u32,
    latest_frame: u32,
    searched_frame: u32,
    total_size: f64,
    jitter: Jitter,
    churn: Churn,
    payoff: Payoff,
    move_log: MoveLog,
    /// Empty while the load is steady, because no decision depends on it then.
    history: History,
}

/// The bytes of a slot's key. They are apart, each beside the same byte of other keys: where brokers have bundles of many
/// namespaces, whole keys are alike just often enough to keep a compressor busy for next to nothing.
const KEY: usize = 12;

/// The other fields of a slot, each as 32 bits.
const FIELDS: usize = 13;

/// So many slots are taken apart at a time: few enough to stay near the processor, and enough that neighbours compress well.
const BLOCK: usize = 1_000;

/// Bytes of a slot.
const SLOT: usize = KEY + 4 * FIELDS;

fn fields(slot: &Slot) -> [u32; FIELDS] {
    let (odd_since, samples) = slot.hidden();
    let [a, b, c, d] = slot.mean.0.map(f32::to_bits);
    let flags = u32::from(samples) << 1 | u32::from(slot.free);
    let level = slot.level.to_bits();
    [
        slot.owner,
        slot.topics,
        a,
        b,
        c,
        d,
        level,
        odd_since,
        slot.cost.to_bits(),
        slot.doubt.to_bits(),
        slot.last.to_bits(),
        slot.moved,
        flags,
    ]
}

fn slot(key: Key, fields: [u32; FIELDS]) -> Slot {
    let mut slot = Slot::new(key);
    let [owner, topics, a, b, c, d, level, odd_since, cost, doubt, last, moved, flags] = fields;
    slot.owner = owner;
    slot.topics = topics;
    slot.mean = Traffic([a, b, c, d].map(f32::from_bits));
    slot.level = f32::from_bits(level);
    slot.cost = f32::from_bits(cost);
    slot.doubt = f32::from_bits(doubt);
    slot.last = f32::from_bits(last);
    slot.moved = moved;
    slot.free = flags & 1 == 1;
    slot.set_hidden(odd_since, u16::try_from(flags >> 1).unwrap_or(u16::MAX));
    slot
}

pub(super) fn write(balancer: &OwnBalancer) -> Vec<u8> {
    let mut details: Vec<(u32, Detail)> = balancer.details.iter().map(|(slot, detail)| (*slot, *detail)).collect();
    details.sort_by_key(|(slot, _)| *slot);
    let pending = |(key, since): &(Key, i64)| ((key.namespace, key.lower, key.upper), *since);
    let head = Head {
        brokers: balancer.brokers.clone(),
        namespaces: balancer.names.all().iter().map(|namespace| namespace.name.to_string()).collect(),
        free: balancer.free.clone(),
        longest: balancer.excursions.longest,
        longest_at: balancer.excursions.at,
        pending: balancer.pending.iter().map(pending).collect(),
        swell: balancer.swell,
        planned: balancer.planned,
        rests_until: balancer.rests_until,
        futile: balancer.futile,
        surges: balancer.surges,
        wavering: balancer.wavering,
        slots: balancer.slots.len(),
        details: details.len(),
        track_record: TrackRecord {
            observed_since: balancer.observed_since,
            latest_frame: balancer.latest_frame,
            searched_frame: balancer.searched_frame,
            total_size: balancer.total_size,
            jitter: balancer.jitter,
            churn: balancer.churn,
            payoff: balancer.payoff.clone(),
            move_log: balancer.move_log.clone(),
            history: if balancer.is_bursty() { balancer.history.clone() } else { History::default() },
        },
    };
    let history = &head.track_record.history;
    let head = serde_json::to_vec(&head).unwrap_or_default();
    let count = balancer.slots.len();
    let mut bytes = Vec::with_capacity(8 + head.len() + count * SLOT + details.len() * 72);
    bytes.extend((head.len() as u64).to_le_bytes());
    bytes.extend(head);
    let (mut keys, mut words) = (vec![[0; BLOCK]; KEY], vec![[[0; 4]; BLOCK]; FIELDS]);
    for block in balancer.slots.chunks(BLOCK) {
        for (index, known) in block.iter().enumerate() {
            let Key { namespace, lower, upper } = known.key;
            let key = [namespace, lower, upper].map(u32::to_le_bytes);
            keys.iter_mut().zip(key.as_flattened()).for_each(|(plane, value)| plane[index] = *value);
            words.iter_mut().zip(fields(known)).for_each(|(plane, value)| plane[index] = value.to_le_bytes());
        }
        keys.iter().for_each(|plane| bytes.extend(&plane[..block.len()]));
        words.iter().for_each(|plane| bytes.extend(plane[..block.len()].as_flattened()));
    }
    for (slot, detail) in details {
        bytes.extend(slot.to_le_bytes());
        detail.buckets.iter().for_each(|bucket| bytes.extend(bucket.to_le_bytes()));
        bytes.extend(detail.largest_topic.to_le_bytes());
    }
    history.write_samples(&mut bytes);
    bytes
}

/// Why bytes are no snapshot.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unreadable {
    /// They end too soon, or go on too long.
    #[error("it has not the length it says")]
    Length,
    /// What is small is not JSON of it.
    #[error("its head is unreadable: {0}")]
    Head(#[from] serde_json::Error),
    /// An index points nowhere.
    #[error("it names a namespace that it does not have")]
    Index,
}

pub(super) fn read(bytes: &[u8]) -> Result<OwnBalancer, Unreadable> {
    let (length, rest) = bytes.split_first_chunk::<8>().ok_or(Unreadable::Length)?;
    let length = usize::try_from(u64::from_le_bytes(*length)).map_err(|_| Unreadable::Length)?;
    let (head, body) = rest.split_at_checked(length).ok_or(Unreadable::Length)?;
    let head: Head = serde_json::from_slice(head)?;
    let count = head.slots;
    let slots = count.checked_mul(SLOT).ok_or(Unreadable::Length)?;
    let (body, details) = body.split_at_checked(slots).ok_or(Unreadable::Length)?;
    let entry = 4 * (BUCKETS + 2);
    let (details, samples) = details.split_at_checked(head.details.saturating_mul(entry)).ok_or(Unreadable::Length)?;
    let past = head.track_record;
    let word = |bytes: &[u8], at: usize| {
        bytes.get(at..at + 4).and_then(|word| word.try_into().ok()).map_or(0, u32::from_le_bytes)
    };
    let mut balancer = OwnBalancer {
        by_id: (0_u32..).zip(&head.brokers).map(|(index, broker)| (broker.id.clone(), index)).collect(),
        brokers: head.brokers,
        free: head.free,
        excursions: Excursions { longest: head.longest, at: head.longest_at },
        swell: head.swell,
        planned: head.planned,
        rests_until: head.rests_until,
        futile: head.futile,
        surges: head.surges,
        wavering: head.wavering,
        observed_since: past.observed_since,
        latest_frame: past.latest_frame,
        searched_frame: past.searched_frame,
        total_size: past.total_size,
        jitter: past.jitter,
        churn: past.churn,
        payoff: past.payoff,
        move_log: past.move_log,
        history: past.history.with_samples(samples).ok_or(Unreadable::Length)?,
        ..OwnBalancer::default()
    };
    let key = |(namespace, lower, upper): (u32, u32, u32)| Key { namespace, lower, upper };
    balancer.pending = head.pending.into_iter().map(|(pending, since)| (key(pending), since)).collect();
    for name in head.namespaces {
        balancer.names.add(name.into());
    }
    for block in body.chunks(BLOCK * SLOT) {
        let count = block.len() / SLOT;
        let (keys, words) = block.split_at(count * KEY);
        balancer.slots.extend((0..count).map(|index| {
            let number =
                |first: usize| u32::from_le_bytes(std::array::from_fn(|byte| keys[(first + byte) * count + index]));
            let key = Key { namespace: number(0), lower: number(4), upper: number(8) };
            slot(key, std::array::from_fn(|plane| word(words, (plane * count + index) * 4)))
        }));
    }
    let mut order: Vec<u32> =
        (0_u32..).zip(&balancer.slots).filter(|(_, slot)| !slot.free).map(|(index, _)| index).collect();
    if balancer.slots.iter().any(|slot| slot.key.namespace as usize >= balancer.names.all().len())
        || balancer.free.iter().any(|slot| *slot as usize >= balancer.slots.len())
    {
        return Err(Unreadable::Index);
    }
    order.sort_by_key(|index| balancer.slots[*index as usize].key.lower);
    for index in order {
        let (slots, names) = (&balancer.slots, &mut balancer.names);
        names.insert(slots[index as usize].key, index, |slot| slots[slot as usize].key);
    }
    for detail in details.chunks_exact(entry) {
        let buckets = std::array::from_fn(|bucket| f32::from_bits(word(detail, 4 + 4 * bucket)));
        let largest_topic = f32::from_bits(word(detail, 4 + 4 * BUCKETS));
        let slot = word(detail, 0);
        if slot as usize >= balancer.slots.len() {
            return Err(Unreadable::Index);
        }
        balancer.details.insert(slot, Detail { buckets, largest_topic });
    }
    Ok(balancer)
}
