//! The pairs of a write in key order. A thread sorts all its writes in the same memory.

use crate::state_changes::Pair;
use std::cell::Cell;

/// Maximum number of pairs for which a thread keeps room.
const PAIRS_KEPT_MAX: usize = 64 << 10;

thread_local! {
    static ROOM: Cell<Vec<Numbered<'static>>> = const { Cell::new(Vec::new()) };
}

/// A pair, and its position in the write.
pub(super) type Numbered<'a> = (Pair<'a>, usize);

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
        pairs.extend(changes.into_iter().zip(0..));
        // A stable sort would need the same memory again.
        pairs.sort_unstable_by(|((one, _), one_at), ((other, _), other_at)| one.cmp(other).then(other_at.cmp(one_at)));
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

#[cfg(test)]
mod tests {
    use super::*;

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
