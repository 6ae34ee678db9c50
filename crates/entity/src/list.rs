//! Lists: find entities by something other than their id.

use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The position of an entity in one list of its type. Each value has a list of its own, such as `status` = `confirmed`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Row {
    /// The list's name, at most 64 bytes. Shards count the rows of a list whose name begins with `#`: see
    /// [`Row::is_counted`].
    pub list: &'static str,
    /// The value that this list is for; empty if the list has no values.
    pub of: Cow<'static, str>,
    /// Sorts the list, lowest first; entities with the same number are sorted by id. If two lists are queried together,
    /// an entity needs the same number in both.
    pub order: u64,
}

/// A position in a list. It stays valid after its entity has left the list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Place {
    /// The `order` of the entity's [`Row`].
    pub order: u64,
    /// The entity's id. It sorts entities with the same `order`.
    pub id: String,
}

impl Row {
    /// Creates a row at `order` in the list `list` for the value `of`.
    pub fn new(list: &'static str, of: impl Into<Cow<'static, str>>, order: u64) -> Self {
        Self { list, of: of.into(), order }
    }

    /// True if the shard keeps the number of rows with this `list` and `of`, so that a service can read it without a
    /// scan. That needs a name that begins with `#`, and an `of` of at most 512 bytes.
    pub fn is_counted(&self) -> bool {
        self.list.starts_with('#') && self.of.len() <= 512
    }
}

/// The stored rows from which a replica reads a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListSource {
    /// The list has its own rows.
    Rows,
    /// The list has no rows. It has the entities of several other lists, and each entity has the same order in all of them.
    Union {
        /// The name of those lists.
        list: &'static str,
        /// The value of each of them.
        values: Vec<&'static str>,
    },
    /// A replica stores no rows for the entities with these ids. It finds them by their keys, and computes their rows.
    /// Other entities have stored rows. The list must not be counted.
    Ids(IdRange),
}

/// The ids with one beginning and one length. Their keys are neighbours in the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdRange {
    /// The beginning of the ids.
    pub prefix: String,
    /// Length of the ids, in bytes.
    pub id_bytes: u8,
}

impl IdRange {
    /// True if the id is one of them.
    pub fn contains(&self, id: &str) -> bool {
        id.len() == usize::from(self.id_bytes) && id.starts_with(&self.prefix)
    }
}

/// The rows of one entity after another, in the same memory.
#[derive(Debug, Default)]
pub struct RowBuffer {
    /// The rows of the present entity.
    pub rows: Vec<Row>,
    spare: Vec<String>,
}

impl RowBuffer {
    /// Returns the rows that `write` adds to a new buffer.
    pub fn collect(write: impl FnOnce(&mut Self)) -> Vec<Row> {
        let mut buffer = Self::default();
        write(&mut buffer);
        buffer.rows
    }

    /// Adds a row with a copy of `of`.
    pub fn add(&mut self, list: &'static str, of: &str, order: u64) {
        let mut copy = self.spare.pop().unwrap_or_default();
        of.clone_into(&mut copy);
        self.rows.push(Row::new(list, copy, order));
    }

    /// Removes the rows, and keeps the memory of a few of their values.
    pub fn clear(&mut self) {
        const SPARE_VALUES_MAX: usize = 8;
        let values = self.rows.drain(..).filter_map(|row| if let Cow::Owned(of) = row.of { Some(of) } else { None });
        self.spare.extend(values.take(SPARE_VALUES_MAX - self.spare.len()));
    }
}

/// The `order` that puts the newest first.
pub fn newest_first(at_ms: u64) -> u64 {
    u64::MAX - at_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cleared_buffer_shows_nothing_of_earlier_rows() {
        let mut buffer = RowBuffer::default();
        (0..20).for_each(|order| buffer.add("customer", "a long value", order));
        buffer.clear();
        buffer.add("sku", "mug", 1);
        assert_eq!(buffer.rows, [Row::new("sku", "mug", 1)]);
    }
}
