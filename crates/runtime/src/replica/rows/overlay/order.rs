//! The changed keys of the ranges that were scanned often since the last checkpoint, in key order.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Bound, RangeInclusive},
};

/// Number of scans from one [`Head`] that look through all rows. Together, they cost about as much as ordered keys would.
pub(super) const UNORDERED_SCANS_MAX: u8 = 8;

/// The first bytes of a key: its kind, and the length and the first letter of its entity type, if it has one. So scans of
/// the lists of tasks do not make the rows of orders more expensive. Heads have the order of their keys.
type Head = [u8; 3];

#[derive(Default)]
pub(super) struct Order {
    /// `keys` has every changed key whose head is in one of these ranges.
    covered: Vec<RangeInclusive<Head>>,
    keys: BTreeSet<Box<[u8]>>,
    /// Number of scans, by the head at which they began.
    scans: BTreeMap<Head, u8>,
}

impl Order {
    pub fn add(&mut self, key: &[u8]) {
        if self.covers(key) {
            self.keys.insert(key.into());
        }
    }

    pub fn remove(&mut self, key: &[u8]) {
        if self.covers(key) {
            self.keys.remove(key);
        }
    }

    /// Counts a scan from `start`. Returns `true` if its keys are not worth keeping in order yet.
    pub fn is_rare(&mut self, start: &[u8]) -> bool {
        let scans = self.scans.entry(head(start)).or_default();
        *scans = scans.saturating_add(1);
        *scans <= UNORDERED_SCANS_MAX
    }

    /// Keeps the keys between `start` and `end` from now on. `keys` must have all changed keys of their kinds.
    pub fn cover<'a>(&mut self, start: &[u8], end: &[u8], keys: impl Iterator<Item = &'a [u8]>) {
        let last = match end {
            // A key of one byte comes before all other rows of its kind.
            [next] => [next.saturating_sub(1), u8::MAX, u8::MAX],
            _ => head(end),
        };
        let wanted = head(start)..=last;
        if !self.covered.iter().any(|known| known.start() <= wanted.start() && wanted.end() <= known.end()) {
            self.keys.extend(keys.filter(|key| wanted.contains(&head(key))).map(Box::from));
            self.covered.push(wanted);
        }
    }

    /// The keys with `start <= key < end`. Call [`Order::cover`] first.
    pub fn range<'a>(&'a self, start: &[u8], end: &[u8]) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.keys.range::<[u8], _>((Bound::Included(start), Bound::Excluded(end))).map(|key| &**key)
    }

    fn covers(&self, key: &[u8]) -> bool {
        self.covered.iter().any(|range| range.contains(&head(key)))
    }
}

fn head(key: &[u8]) -> Head {
    std::array::from_fn(|at| key.get(at).copied().unwrap_or(0))
}
