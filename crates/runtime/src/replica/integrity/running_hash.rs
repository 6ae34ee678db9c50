//! A running hash over all replicated rows. Two replicas that applied the same entries to the same state have the same
//! hash. After a difference, their hashes never agree again.
//!
//! `h(n) = BLAKE3(h(n−1) · rows written and deleted by entry n · term, index and hash of entry n)`
//!
//! The hash is part of every checkpoint and every snapshot, so it continues after a restart. Every [`MARK_EVERY`]th
//! entry leaves a mark, so that replicas with different progress can be compared.
//!
//! The hash does not contain the folded states of entities: each replica writes them at its own time, and a user's type
//! may encode the same state in different ways. It contains their events.

use crate::replica::applied_entries::LogPlace;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Number of entries between two marks.
pub const MARK_EVERY: u64 = 64;
/// Number of marks kept. A replica that is further behind is compared after it has caught up.
pub const MARKS_KEPT: usize = 128;
/// Number of the latest entries that each have a mark in memory. So replicas under load have their latest ones in common.
const RECENT_KEPT: usize = 64;
/// Number of bytes that are hashed at once.
const STEP_BYTES: usize = 16 << 10;

/// The stored part of the running hash.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// The last entry that the hash covers.
    pub index: u64,
    pub hash: [u8; 32],
    pub marks: VecDeque<Mark>,
}

/// The hash after an entry: its first 64 bits, for comparison and display.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The index of the last log entry that the hash covers.
    pub index: u64,
    /// The first 64 bits of the running hash.
    pub hash: u64,
}

/// The running hash of one replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateHash {
    /// The hash after the last applied entry.
    pub now: Mark,
    /// The hashes after earlier entries, oldest first.
    pub marks: Vec<Mark>,
}

/// The result of comparing two replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compared {
    /// The hashes have no entry in common.
    Incomparable,
    /// The hashes agree after all common entries.
    Same,
    /// The first common entry after which the hashes differ.
    DifferAt(u64),
}

impl StateHash {
    /// The hash after each recorded entry. There is none if the replica has applied nothing yet.
    pub(crate) fn points(&self) -> BTreeMap<u64, u64> {
        let is_blank = self.now == Mark { index: 0, hash: 0 };
        self.marks.iter().chain([&self.now]).filter(|_| !is_blank).map(|mark| (mark.index, mark.hash)).collect()
    }

    /// Compares the hashes of two replicas at the entries that both have recorded.
    pub fn compare(&self, other: &Self) -> Compared {
        let (mine, theirs) = (self.points(), other.points());
        let mut common =
            mine.iter().filter_map(|(index, hash)| Some((*index, *hash == *theirs.get(index)?))).peekable();
        if common.peek().is_none() {
            return Compared::Incomparable;
        }
        common.find(|(_, same)| !same).map_or(Compared::Same, |(index, _)| Compared::DifferAt(index))
    }
}

#[derive(Default)]
pub struct RunningHash {
    saved: Saved,
    /// The hash over the rows of the present entry, without those in `unhashed`.
    hasher: Box<blake3::Hasher>,
    /// BLAKE3 is several times as fast with a few large inputs as with many small ones.
    unhashed: Vec<u8>,
    recent: VecDeque<Mark>,
}

impl RunningHash {
    /// Continues the hash that was written with the last checkpoint.
    pub fn open(saved: Option<Saved>) -> Self {
        Self { saved: saved.unwrap_or_default(), ..Self::default() }
    }

    pub fn saved(&self) -> &Saved {
        &self.saved
    }

    pub fn put(&mut self, key: &[u8], value: &[u8]) {
        self.unhashed.push(b'+');
        self.add(key);
        self.add(value);
    }

    pub fn delete(&mut self, key: &[u8]) {
        self.unhashed.push(b'-');
        self.add(key);
    }

    fn add(&mut self, bytes: &[u8]) {
        self.unhashed.extend_from_slice(&(bytes.len() as u64).to_le_bytes());
        for part in bytes.chunks(STEP_BYTES) {
            self.unhashed.extend_from_slice(part);
            if self.unhashed.len() >= STEP_BYTES {
                self.hasher.update(self.unhashed.drain(..STEP_BYTES).as_slice());
            }
        }
    }

    /// Ends the entry: adds its position, and leaves a mark if one is due.
    pub fn end(&mut self, place: LogPlace) {
        self.hasher.update(self.unhashed.drain(..).as_slice());
        self.hasher.update(&self.saved.hash);
        self.hasher.update(&place.term.to_le_bytes()).update(&place.index.to_le_bytes());
        self.hasher.update(&place.entry_hash.to_le_bytes());
        self.saved.hash = *self.hasher.finalize().as_bytes();
        self.hasher.reset();
        self.saved.index = place.index;
        if self.recent.len() == RECENT_KEPT {
            self.recent.pop_front();
        }
        self.recent.push_back(self.now());
        if place.index.is_multiple_of(MARK_EVERY) {
            self.saved.marks.push_back(self.now());
            if self.saved.marks.len() > MARKS_KEPT {
                self.saved.marks.pop_front();
            }
        }
    }

    pub fn shown(&self) -> StateHash {
        StateHash { now: self.now(), marks: self.saved.marks.iter().copied().collect() }
    }

    /// Like [`RunningHash::shown`], with a mark for each of the latest entries.
    pub fn with_recent(&self) -> StateHash {
        let recent_from = self.recent.front().map_or(u64::MAX, |mark| mark.index);
        let older = self.saved.marks.iter().filter(|mark| mark.index < recent_from);
        StateHash { now: self.now(), marks: older.chain(&self.recent).copied().collect() }
    }

    /// Makes the hash differ from that of every other replica.
    #[cfg(test)]
    pub fn disturb(&mut self) {
        self.saved.hash[0] ^= 1;
    }

    /// The hash after the last entry.
    pub fn now(&self) -> Mark {
        let mut first = [0; 8];
        first.copy_from_slice(&self.saved.hash[..8]);
        Mark { index: self.saved.index, hash: u64::from_be_bytes(first) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(index: u64) -> LogPlace {
        LogPlace { term: 1, index, entry_hash: 7 }
    }

    fn fill(running: &mut RunningHash, entries: std::ops::RangeInclusive<u64>) {
        for index in entries {
            running.put(&index.to_be_bytes(), b"value");
            running.end(place(index));
        }
    }

    #[test]
    fn it_tells_rows_deletions_and_entries_apart() {
        let hash = |with: &dyn Fn(&mut RunningHash)| {
            let mut running = RunningHash::default();
            with(&mut running);
            running.end(place(1));
            running.now().hash
        };
        let different = [
            hash(&|_| {}),
            hash(&|c| c.put(b"ab", b"c")),
            hash(&|c| c.put(b"a", b"bc")),
            hash(&|c| c.put(b"ab", b"")),
            hash(&|c| c.delete(b"ab")),
            hash(&|c| {
                c.delete(b"ab");
                c.delete(b"ab");
            }),
        ];
        let unique: std::collections::BTreeSet<_> = different.iter().collect();
        assert_eq!(unique.len(), different.len());
        let mut other = RunningHash::default();
        other.end(LogPlace { entry_hash: 8, ..place(1) });
        assert_ne!(other.now().hash, different[0], "another entry at the same place");
    }

    #[test]
    fn a_replica_that_is_still_to_be_filled_differs_from_nobody() {
        let (mut filled, blank) = (RunningHash::default(), RunningHash::default());
        filled.end(place(0));
        assert_eq!(filled.shown().marks.len(), 1, "its first entry");
        for (one, other) in [(&filled, &blank), (&blank, &filled), (&blank, &blank)] {
            assert_eq!(one.shown().compare(&other.shown()), Compared::Incomparable);
        }
        assert_eq!(filled.shown().compare(&filled.shown()), Compared::Same);
    }

    /// Nodes of other versions compare their hashes with this one.
    #[test]
    fn rows_of_any_size_are_hashed_as_one_sequence_of_bytes() {
        let (mut running, mut all) = (RunningHash::default(), Vec::new());
        for size in [0, 100, STEP_BYTES - 150, STEP_BYTES, 3 * STEP_BYTES + 1] {
            let value: Vec<u8> = (0..size).map(|at| (at % 251) as u8).collect();
            running.put(b"k", &value);
            all.extend([&b"+"[..], &1_u64.to_le_bytes(), b"k", &(size as u64).to_le_bytes(), &value].concat());
        }
        running.end(place(2));
        all.extend([&[0; 32][..], &1_u64.to_le_bytes(), &2_u64.to_le_bytes(), &7_u32.to_le_bytes()].concat());
        assert_eq!(&running.saved().hash, blake3::hash(&all).as_bytes());
    }

    #[test]
    fn a_difference_never_heals() {
        let (mut a, mut b) = (RunningHash::default(), RunningHash::default());
        fill(&mut a, 1..=3);
        fill(&mut b, 1..=3);
        assert_eq!(a.now(), b.now());
        a.put(b"x", b"1");
        b.put(b"x", b"2");
        fill(&mut a, 4..=300);
        fill(&mut b, 4..=300);
        assert_ne!(a.now(), b.now());
        let marks = |running: &RunningHash| running.saved().marks.iter().map(|mark| mark.index).collect::<Vec<_>>();
        assert_eq!((marks(&a), marks(&b)), (vec![64, 128, 192, 256], vec![64, 128, 192, 256]));
        assert!(a.saved().marks.iter().zip(&b.saved().marks).all(|(a, b)| a.hash != b.hash));
    }

    #[test]
    fn a_restart_goes_on_where_it_was_written() {
        let mut whole = RunningHash::default();
        fill(&mut whole, 1..=100);
        let mut first = RunningHash::default();
        fill(&mut first, 1..=70);
        let mut second = RunningHash::open(Some(first.saved().clone()));
        fill(&mut second, 71..=100);
        assert_eq!(second.saved(), whole.saved());
    }

    #[test]
    fn the_marks_are_bounded() {
        let mut running = RunningHash::default();
        fill(&mut running, 1..=MARK_EVERY * (MARKS_KEPT as u64 + 5));
        assert_eq!(running.saved().marks.len(), MARKS_KEPT);
        assert_eq!(running.saved().marks.front().map(|mark| mark.index), Some(6 * MARK_EVERY));
    }

    #[test]
    fn replicas_are_compared_where_both_have_been() {
        let mut ahead = RunningHash::default();
        fill(&mut ahead, 1..=200);
        let mut behind = RunningHash::default();
        fill(&mut behind, 1..=130);
        assert_eq!(ahead.shown().compare(&behind.shown()), Compared::Same);
        behind.disturb();
        fill(&mut behind, 131..=200);
        assert_eq!(ahead.shown().compare(&behind.shown()), Compared::DifferAt(192));
        let mut young = RunningHash::default();
        fill(&mut young, 1..=3);
        assert_eq!(ahead.shown().compare(&young.shown()), Compared::Incomparable, "nothing in common yet");
    }
}
