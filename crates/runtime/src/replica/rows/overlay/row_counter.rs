//! Counts the rows that are added to some ranges of keys.

use std::ops::Range;

#[derive(Default)]
pub struct RowCounter {
    ranges: Vec<Range<Vec<u8>>>,
    added: i64,
}

impl RowCounter {
    /// Replaces the ranges for later changes, and keeps the count.
    pub fn set_ranges(&mut self, ranges: Vec<Range<Vec<u8>>>) {
        self.ranges = ranges;
    }

    pub fn add(&mut self, key: &[u8], rows: i64) {
        if self.ranges.iter().any(|range| range.start.as_slice() <= key && key < range.end.as_slice()) {
            self.added += rows;
        }
    }

    /// The added rows minus the deleted ones. Only the difference between two results has a meaning.
    pub fn added(&self) -> i64 {
        self.added
    }
}
