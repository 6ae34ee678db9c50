//! The pairs of a write in key order. A thread sorts all its writes in the same memory.

use crate::state_changes::Pair;
use std::cell::Cell;

/// Maximum number of pairs for which a thread keeps room.
const PAIRS_KEPT_MAX: usize = 64 << 10;

/// A comparison of whole keys is quicker for this number of pairs, or fewer.
const FEW_PAIRS: usize = 6;
/// Keys with this many bytes in common are compared as a whole. That limits the recursion.
const DEPTH_BYTES_MAX: usize = 128;
const WORD_BYTES: usize = 8;

thread_local! {
    static ROOM: Cell<Vec<Numbered<'static>>> = const { Cell::new(Vec::new()) };
}

pub(super) type Numbered<'a> = (Pair<'a>, Rank);

#[derive(Default)]
pub(super) struct Rank {
    /// The position of the pair in the write.
    position: usize,
    /// The part of its key by which it is being sorted.
    word: u64,
}

/// Has only the last change of each key.
pub(crate) struct SortedPairs<'a>(Vec<Numbered<'a>>);

impl<'a> SortedPairs<'a> {
    pub(super) fn as_slice(&self) -> &[Numbered<'a>] {
        &self.0
    }
}

impl<'a> FromIterator<Pair<'a>> for SortedPairs<'a> {
    fn from_iter<I: IntoIterator<Item = Pair<'a>>>(changes: I) -> Self {
        let mut pairs: Vec<Numbered<'a>> = ROOM.take();
        pairs.extend(changes.into_iter().zip((0..).map(|position| Rank { position, word: 0 })));
        sort(&mut pairs, 0);
        pairs.dedup_by_key(|((key, _), _)| *key);
        Self(pairs)
    }
}

impl Drop for SortedPairs<'_> {
    fn drop(&mut self) {
        self.0.clear();
        self.0.shrink_to(PAIRS_KEPT_MAX);
        // This only changes the lifetime. `collect` keeps the memory of a vector whose items have the same size.
        ROOM.set(std::mem::take(&mut self.0).into_iter().map(|_| Numbered::default()).collect());
    }
}

/// The size of all keys and values, in bytes.
pub(super) fn size_of_pairs(pairs: &[Numbered<'_>]) -> u64 {
    pairs.iter().map(|((key, value), _)| (key.len() + value.map_or(0, <[u8]>::len)) as u64).sum()
}

/// Sorts pairs whose keys agree up to the byte `depth`. Of the changes of one key, the last one comes first.
///
/// Keys have long common prefixes. Sorting them word by word reads each prefix once, and not in each comparison.
fn sort(pairs: &mut [Numbered<'_>], depth: usize) {
    if pairs.len() <= FEW_PAIRS || depth >= DEPTH_BYTES_MAX {
        // A stable sort would need the same memory again.
        return pairs.sort_unstable_by(|((one, _), one_rank), ((other, _), other_rank)| {
            one.cmp(other).then(other_rank.position.cmp(&one_rank.position))
        });
    }
    for ((key, _), rank) in &mut *pairs {
        rank.word = word_at(key, depth);
    }
    pairs.sort_unstable_by_key(|(_, rank)| rank.word);
    for same in pairs.chunk_by_mut(|(_, one), (_, other)| one.word == other.word).filter(|same| same.len() > 1) {
        sort(same, depth + WORD_BYTES);
    }
}

/// The next bytes of a key as a number. Zeros follow the end of the key.
pub(super) fn word_at(key: &[u8], depth: usize) -> u64 {
    let rest = key.get(depth..).unwrap_or_default();
    let padded = || std::array::from_fn(|at| rest.get(at).copied().unwrap_or(0));
    u64::from_be_bytes(rest.first_chunk::<WORD_BYTES>().copied().unwrap_or_else(padded))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn keys_of_any_length_with_common_prefixes_and_final_zeros_have_the_order_of_their_bytes() {
        for shared in [0, 5, WORD_BYTES, DEPTH_BYTES_MAX - 3, 4 * DEPTH_BYTES_MAX] {
            let change = |number: u32| {
                let hash = blake3::hash(&number.to_le_bytes());
                let (length, bytes) = (usize::from(hash.as_bytes()[0]) % 20, &hash.as_bytes()[1..]);
                let end = bytes[..length].iter().map(|byte| [0, 0, 0, 255][usize::from(byte % 4)]);
                (std::iter::repeat_n(7, shared).chain(end).collect::<Vec<u8>>(), number.to_le_bytes())
            };
            let changes: Vec<_> = (0..2000).map(change).collect();
            let pairs = || changes.iter().map(|(key, value)| (&key[..], Some(&value[..])));
            let mut model = BTreeMap::new();
            model.extend(pairs());
            let sorted: SortedPairs<'_> = pairs().collect();
            assert!(sorted.0.iter().map(|(pair, _)| *pair).eq(model), "{shared} bytes in common");
        }
    }

    #[test]
    fn last_change_of_a_key_counts_and_none_is_left_for_the_next_write() {
        let changes: Vec<[u8; 2]> = (0..200).map(|number| [number % 3, number]).collect();
        let sorted: SortedPairs<'_> = changes.iter().map(|change| (&change[..1], Some(&change[1..]))).collect();
        let found: Vec<_> = sorted.0.iter().map(|((key, value), _)| (key[0], value.unwrap()[0])).collect();
        assert_eq!(found, [(0, 198), (1, 199), (2, 197)]);
        drop(sorted);
        let next = SortedPairs::from_iter([]);
        assert!(next.0.is_empty() && next.0.capacity() >= 200);
    }
}
