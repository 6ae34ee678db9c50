//! Rules out most keys that a sorted file does not have, without a look at its blocks.
//!
//! Under load, a partition has a dozen sorted files from recent checkpoints, and each new entity is looked up in all of
//! them. So such a sorted file has a Bloom filter in memory. All bits of a key are in one word, so a lookup reads one
//! cache line.

use super::ends::Ends;

/// With 16 bits for each key, about one absent key in 200 passes.
const KEYS_PER_WORD: usize = 4;
const PROBES: u32 = 5;
/// A sorted file with more keys has no filter in memory.
const FILTERED_KEYS_MAX: usize = 64 << 10;

/// The default rules out nothing. It is that of a sorted file from before the last start.
#[derive(Debug, Default)]
pub(super) struct Summary {
    ends: Ends,
    /// Empty if the sorted file has no filter in memory.
    filter: Box<[u64]>,
}

impl Summary {
    /// The summary of a sorted file that has no key yet. It gets a filter only if its number of keys is known.
    pub fn empty(keys: Option<usize>) -> Self {
        let words = keys.filter(|keys| *keys <= FILTERED_KEYS_MAX).map_or(0, |keys| keys.div_ceil(KEYS_PER_WORD));
        Self { ends: Ends::empty(), filter: vec![0; words].into() }
    }

    /// Notes the next key in key order. `hash` is called only if there is a filter.
    pub fn push(&mut self, key: &[u8], hash: impl FnOnce() -> u64) {
        self.ends.push(key);
        if !self.filter.is_empty() {
            let (word, bits) = self.place(hash());
            self.filter[word] |= bits;
        }
    }

    /// Returns `false` if the sorted file does not have the key, and `true` if it may.
    pub fn may_hold(&self, key: &[u8], hash: u64) -> bool {
        let (word, bits) = self.place(hash);
        self.filter.get(word).is_none_or(|word| word & bits == bits) && self.ends.may_hold(key)
    }

    /// The upper half of a hash selects the word, and its lower half the bits.
    fn place(&self, hash: u64) -> (usize, u64) {
        let word = ((hash >> 32) * self.filter.len() as u64) >> 32;
        (word as usize, (0..PROBES).fold(0, |bits, probe| bits | 1 << (hash >> (6 * probe) & 63)))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::filter::hash, *};

    #[test]
    fn every_key_of_the_run_passes_and_with_a_filter_few_others_do() {
        let keys = |first: usize| (first..4000).step_by(2).map(|n| format!("one kind {n:04}").into_bytes());
        for (expected, others) in
            [(Some(2000), 0..=20), (None, 2000..=2000), (Some(FILTERED_KEYS_MAX + 1), 2000..=2000)]
        {
            let mut summary = Summary::empty(expected);
            keys(1).for_each(|key| summary.push(&key, || hash(&key)));
            let passed = |first| keys(first).filter(|key| summary.may_hold(key, hash(key))).count();
            assert_eq!(passed(1), 2000);
            assert!(others.contains(&passed(0)), "{} absent keys pass with {expected:?}", passed(0));
        }
    }
}
