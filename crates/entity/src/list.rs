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

/// The `order` that puts the newest first.
pub fn newest_first(at_ms: u64) -> u64 {
    u64::MAX - at_ms
}
