//! Recent load of every bundle, kept as frames: simultaneous samples of the whole cluster.
//!
//! Frames preserve what a mean and a variance lose: heavy tails, and which bundles peak together. A sample takes one byte,
//! and older frames are thinned out, so memory is bounded however long the leader runs.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::slot::Traffic;

/// Seconds between two frames.
pub(super) const FRAME_INTERVAL: u32 = 5;

/// Seconds after which a frame is dropped.
const MAX_AGE: u32 = 2 * 3_600;

/// Bounds on the number of frames. Between them, all frames together hold at most [`SAMPLE_BUDGET`] samples.
const MIN_FRAMES: usize = 20;
const MAX_FRAMES: usize = 64;
const SAMPLE_BUDGET: usize = 1 << 17;

/// A sample is stored as the logarithm of its size, in this many steps per doubling: the error is at most 4.5 %.
const STEPS_PER_DOUBLING: f32 = 8.0;

/// Traffic sizes up to this one, in bytes per second, are stored as zero.
const MIN_SIZE: f32 = 8.0;

/// Weight of a new sample in a bundle's traffic mix.
const MIX_WEIGHT: f32 = 1.0 / 256.0;

/// A frame's variation is noticeable above this share of the mean variation.
const NOTICEABLE: f64 = 0.01;

/// Bytes of a bundle's traffic mix in a snapshot.
const MIX_BYTES: usize = size_of::<Traffic>();

static SIZES: LazyLock<Vec<f32>> = LazyLock::new(|| {
    let size = |code: u8| MIN_SIZE * (f32::from(code) / STEPS_PER_DOUBLING).exp2();
    std::iter::once(0.0).chain((1..=u8::MAX).map(size)).collect()
});

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates, as intended")]
fn encode(size: f32) -> u8 {
    ((size / MIN_SIZE).log2() * STEPS_PER_DOUBLING + 0.5) as u8
}

fn decode(code: u8) -> f32 {
    SIZES[usize::from(code)]
}

/// The traffic size of every bundle at one moment.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Frame {
    /// Seconds since 1970.
    at: u32,
    /// Sum of the squared changes of all sizes since the previous frame, including those of dropped frames in between.
    variation: f64,
    /// By slot. Slots beyond the end had no traffic.
    #[serde(skip)]
    codes: Vec<u8>,
}

impl Frame {
    fn size(&self, slot: usize) -> f32 {
        self.codes.get(slot).copied().map_or(0.0, decode)
    }
}

/// The load history of a cluster. Serde covers the frame headers; [`History::write_samples`] covers the rest.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct History {
    /// Oldest first.
    frames: Vec<Frame>,
    /// The latest sample of each slot.
    #[serde(skip)]
    latest: Vec<u8>,
    /// Each slot's mean traffic while active, which turns a size back into messages and bytes.
    #[serde(skip)]
    mixes: Vec<Traffic>,
}

/// The history of one bundle, detached from its slot.
pub(super) struct Series {
    mix: Traffic,
    latest: u8,
    sizes: Vec<f32>,
}

impl History {
    /// Records the latest traffic of a bundle.
    pub(super) fn observe(&mut self, slot: u32, traffic: Traffic) {
        let slot = self.reserve(slot);
        self.latest[slot] = encode(traffic.size());
        let mix = &mut self.mixes[slot];
        if mix.size() <= 0.0 {
            *mix = traffic;
        } else if traffic.size() > 0.0 {
            mix.0.iter_mut().zip(traffic.0).for_each(|(mean, value)| *mean += (value - *mean) * MIX_WEIGHT);
        }
    }

    fn reserve(&mut self, slot: u32) -> usize {
        let slot = slot as usize;
        if slot >= self.latest.len() {
            // Doubling would leave up to half of the memory unused.
            let len = slot + slot / 32 + 1;
            self.latest.reserve_exact(len - self.latest.len());
            self.mixes.reserve_exact(len - self.mixes.len());
            self.latest.resize(len, 0);
            self.mixes.resize(len, Traffic::default());
        }
        slot
    }

    /// Stores the latest samples as a frame.
    pub(super) fn record_frame(&mut self, now: u32) {
        self.frames.retain(|frame| frame.at < now && now - frame.at < MAX_AGE);
        let variation = self.frames.last().map_or(0.0, |previous| {
            let changes = self.latest.iter().enumerate().map(|(slot, code)| decode(*code) - previous.size(slot));
            changes.map(|change| f64::from(change).powi(2)).sum()
        });
        self.frames.push(Frame { at: now, variation, codes: self.latest.clone() });
        while self.frames.len() > (SAMPLE_BUDGET / self.latest.len().max(1)).clamp(MIN_FRAMES, MAX_FRAMES) {
            self.thin_out(now);
        }
    }

    /// Drops the frame that leaves the smallest gap for its age.
    fn thin_out(&mut self, now: u32) {
        let gap = |around: &[Frame]| f64::from(around[2].at - around[0].at) / f64::from(now - around[0].at).sqrt();
        let densest = (1..).zip(self.frames.windows(3).map(gap)).min_by(|a, b| a.1.total_cmp(&b.1));
        let index = densest.map_or(0, |(index, _)| index);
        let dropped = self.frames.remove(index);
        self.frames[index].variation += dropped.variation;
    }

    /// Returns the time of each frame, oldest first.
    pub(super) fn times(&self) -> Vec<u32> {
        self.frames.iter().map(|frame| frame.at).collect()
    }

    /// Returns the mean traffic of a bundle while it is active.
    pub(super) fn mix(&self, slot: u32) -> Traffic {
        self.mixes.get(slot as usize).copied().unwrap_or_default()
    }

    /// Returns the traffic of a bundle in each frame, as a multiple of its [mix](Self::mix). The latest sample
    /// stands in for the newest frame.
    pub(super) fn factors(&self, slot: u32) -> impl DoubleEndedIterator<Item = f64> {
        let scale = self.mix(slot).size().max(MIN_SIZE).recip();
        let older =
            self.frames[..self.frames.len().saturating_sub(1)].iter().map(move |frame| frame.size(slot as usize));
        let latest = self.frames.last().map(|_| self.latest.get(slot as usize).copied().map_or(0.0, decode));
        older.chain(latest).map(move |size| f64::from(size * scale))
    }

    /// Counts the frames that differ noticeably from their predecessor, or have none.
    pub(super) fn distinct_frames(&self) -> usize {
        let mean = self.frames.iter().map(|frame| frame.variation).sum::<f64>() / self.frames.len().max(1) as f64;
        1 + self.frames.iter().filter(|frame| frame.variation > NOTICEABLE * mean).count()
    }

    /// Estimates how many seconds a load change lasts. A load with variance V whose autocorrelation decays with time
    /// constant T accumulates squared changes at the rate 2V / T.
    pub(super) fn change_duration(&self) -> f64 {
        let [first, .., last] = &self.frames[..] else { return 0.0 };
        let span = f64::from(last.at.saturating_sub(first.at)).max(1.0);
        let (mut means, mut squares, mut variation) = (vec![0.0; self.latest.len()], 0.0, 0.0);
        for (previous, frame) in self.frames.iter().zip(&self.frames[1..]) {
            let weight = f64::from(frame.at.saturating_sub(previous.at)) / span;
            variation += frame.variation;
            for (mean, code) in means.iter_mut().zip(&frame.codes) {
                let size = f64::from(decode(*code));
                *mean += weight * size;
                squares += weight * size * size;
            }
        }
        let variance = squares - means.iter().map(|mean| mean * mean).sum::<f64>();
        if variation > 0.0 { (2.0 * variance * span / variation).clamp(0.0, span) } else { 0.0 }
    }

    /// Clears a slot and returns what it held.
    pub(super) fn take(&mut self, slot: u32) -> Series {
        let slot = self.reserve(slot);
        let take = |frame: &mut Frame| frame.codes.get_mut(slot).map(std::mem::take).map_or(0.0, decode);
        Series {
            mix: std::mem::take(&mut self.mixes[slot]),
            latest: std::mem::take(&mut self.latest[slot]),
            sizes: self.frames.iter_mut().map(take).collect(),
        }
    }

    /// Gives the child of a split its share of the parent's history.
    pub(super) fn inherit(&mut self, slot: u32, parent: &Series, share: f32) {
        let slot = self.reserve(slot);
        self.mixes[slot] = parent.mix.times(share);
        self.latest[slot] = encode(decode(parent.latest) * share);
        for (frame, size) in self.frames.iter_mut().zip(&parent.sizes) {
            frame.codes.resize(self.latest.len(), 0);
            frame.codes[slot] = encode(size * share);
        }
    }

    /// Appends the samples to a snapshot.
    pub(super) fn write_samples(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.mixes.iter().flat_map(|mix| mix.0).flat_map(f32::to_le_bytes));
        for codes in std::iter::once(&self.latest).chain(self.frames.iter().map(|frame| &frame.codes)) {
            bytes.extend(codes);
            bytes.resize(bytes.len() + self.latest.len() - codes.len(), 0);
        }
    }

    /// Reads what [`History::write_samples`] wrote. Returns `None` if it does not fit the frame headers.
    pub(super) fn with_samples(mut self, bytes: &[u8]) -> Option<Self> {
        let bytes_per_slot = MIX_BYTES + 1 + self.frames.len();
        if !bytes.len().is_multiple_of(bytes_per_slot) || !self.frames.is_sorted_by(|a, b| a.at < b.at) {
            return None;
        }
        let slots = bytes.len() / bytes_per_slot;
        let (mixes, codes) = bytes.split_at(slots * MIX_BYTES);
        let mixes = mixes.as_chunks::<4>().0.as_chunks::<4>().0;
        self.mixes = mixes.iter().map(|mix| Traffic(mix.map(f32::from_le_bytes))).collect();
        let columns = std::iter::once(&mut self.latest).chain(self.frames.iter_mut().map(|frame| &mut frame.codes));
        columns.zip(codes.chunks(slots.max(1))).for_each(|(column, codes)| *column = codes.to_vec());
        Some(self)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    use super::*;

    /// An hour of 100 bundles that each draw a new load every `period` seconds.
    fn redrawn_every(period: u32) -> History {
        let (mut history, mut rng) = (History::default(), StdRng::seed_from_u64(1));
        for now in (0..3_600).step_by(FRAME_INTERVAL as usize) {
            if now % period == 0 {
                (0..100).for_each(|slot| history.observe(slot, Traffic([0.0, rng.random_range(0.0..1e6), 0.0, 0.0])));
            }
            history.record_frame(now);
        }
        history
    }

    #[test]
    fn change_duration_matches_the_period_of_the_load() {
        for period in [10, 60, 300] {
            let ratio = redrawn_every(period).change_duration() / f64::from(period);
            assert!((0.85..1.15).contains(&ratio), "{period}: {ratio}");
        }
    }

    #[test]
    fn frames_are_bounded_and_cover_the_whole_span() {
        let times = redrawn_every(30).times();
        assert_eq!((times.len(), times[0], times[MAX_FRAMES - 1]), (MAX_FRAMES, 0, 3_595));
    }

    #[test]
    fn split_child_inherits_the_shape_of_its_parent() {
        let mut history = redrawn_every(30);
        let before: Vec<f64> = history.factors(3).collect();
        let parent = history.take(3);
        history.inherit(500, &parent, 0.5);
        assert!(history.factors(3).all(|factor| factor == 0.0));
        assert!(history.factors(500).zip(before).all(|(child, parent)| (child - parent).abs() < 1e-3));
    }
}
