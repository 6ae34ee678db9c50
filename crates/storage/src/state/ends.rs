//! The last key of each kind in a sorted file.
//!
//! New keys often rise, as times and most ids do. A lookup of such a key then needs no block of the older sorted files.
//! This is only in memory, so a sorted file from before the last start has none.

use super::sorted::word_at;

/// Limits of the memory. A sorted file with more kinds, or with a longer last key, has no ends.
const KINDS_MAX: usize = 64;
const KEY_BYTES_MAX: usize = 512;

#[derive(Debug, Default)]
pub(super) struct Ends {
    /// Sorted. `None` if they are unknown.
    last_keys: Option<Vec<(u64, Vec<u8>)>>,
}

impl Ends {
    /// The ends of a sorted file that has no key yet.
    pub fn empty() -> Self {
        Self { last_keys: Some(Vec::new()) }
    }

    /// Notes the next key in key order.
    pub fn push(&mut self, key: &[u8]) {
        let (Some(last_keys), kind) = (&mut self.last_keys, kind_of(key)) else { return };
        match last_keys.last_mut() {
            Some((last_kind, last)) if *last_kind == kind => key.clone_into(last),
            _ => last_keys.push((kind, key.to_vec())),
        }
        if last_keys.len() > KINDS_MAX || key.len() > KEY_BYTES_MAX {
            self.last_keys = None;
        }
    }

    /// Returns `false` if the sorted file does not have the key, and `true` if it may.
    pub fn may_hold(&self, key: &[u8]) -> bool {
        let Some(last_keys) = &self.last_keys else { return true };
        last_keys.binary_search_by_key(&kind_of(key), |(kind, _)| *kind).is_ok_and(|at| *key <= *last_keys[at].1)
    }
}

/// Keys are of one kind if they have eight bytes in common. That includes the length of an entity type's name. Kinds have
/// the order of their keys.
fn kind_of(key: &[u8]) -> u64 {
    word_at(key, 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of<K: AsRef<[u8]>>(keys: impl IntoIterator<Item = K>) -> Ends {
        let mut ends = Ends::empty();
        keys.into_iter().for_each(|key| ends.push(key.as_ref()));
        ends
    }

    #[test]
    fn a_key_is_ruled_out_only_after_the_last_one_of_its_kind() {
        let keys = ["", "a", "a\0", "entity: 1", "entity: 5", "history 9"];
        let ends = of(keys);
        assert!(keys.iter().chain(&["entity: 3"]).all(|key| ends.may_hold(key.as_bytes())));
        assert!(!["a\0\0", "b", "entity: 50", "entity: 6", "feed: 1"].iter().any(|key| ends.may_hold(key.as_bytes())));
    }

    #[test]
    fn nothing_is_ruled_out_for_a_run_that_is_unknown_or_past_the_limits() {
        for ends in [Ends::default(), of((0..=KINDS_MAX).map(|kind| [kind as u8])), of([[0; KEY_BYTES_MAX + 1]])] {
            assert!(ends.may_hold(b"z"));
        }
    }
}
