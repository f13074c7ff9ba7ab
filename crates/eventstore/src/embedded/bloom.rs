//! A Bloom filter of request ids, which spares a new request the search of the index file.
//!
//! Every command probes all unexpired filters, so the bits of an id lie in one word: a probe is one memory access.
//! Filters are stored, which makes the hash part of the index format.

use uuid::Uuid;

/// Two bytes per id, for about 0.4 % false positives.
const IDS_PER_WORD: usize = 4;
const BITS_PER_ID: u32 = 5;

pub(super) struct BloomFilter(pub(super) Vec<u64>);

/// The hash of an id, valid for filters of any size.
#[derive(Clone, Copy)]
pub(super) struct Probe {
    slot: u64,
    mask: u64,
}

impl Probe {
    pub(super) fn new(id: Uuid) -> Self {
        let (high, low) = id.as_u64_pair();
        let hash = mix(mix(high) ^ low);
        let mask = (0..BITS_PER_ID).fold(0, |mask, bit| mask | 1 << ((hash >> (6 * bit)) & 63));
        Self { slot: hash >> 32, mask }
    }

    fn word(self, words: usize) -> usize {
        ((self.slot * words as u64) >> 32) as usize
    }
}

impl BloomFilter {
    pub(super) fn new(ids: impl ExactSizeIterator<Item = Uuid>) -> Self {
        let len = ids.len().div_ceil(IDS_PER_WORD);
        let mut words = vec![0; len];
        for probe in ids.map(Probe::new) {
            words[probe.word(len)] |= probe.mask;
        }
        Self(words)
    }

    pub(super) fn may_contain(&self, probe: Probe) -> bool {
        self.0.get(probe.word(self.0.len())).is_some_and(|word| word & probe.mask == probe.mask)
    }
}

/// The SplitMix64 finalizer. Clients choose the ids, so they may be anything but random.
fn mix(mut value: u64) -> u64 {
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_matches_stored_filters() {
        let filter = BloomFilter::new((1..6_u8).map(|low| Uuid::from_u64_pair(7, low.into())));
        assert_eq!(filter.0, [0x2811_8048_0190_299a, 0x8082_0000_0001_1000]);
    }
}
