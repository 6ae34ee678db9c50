//! Lists of the entities of one shard. The shard's owner answers, or any replica if the caller accepts old data.
//!
//! ```text
//! apply: rows before ─▶ evolve, any number of times ─▶ rows after ─▶ the difference    (rows)
//! ask:   router ─▶ host ─▶ a few rows at a time, with the states behind them           (read)
//! ```
//!
//! An answer has a bounded number of entries, bytes and examined rows, and contains the position to continue from. A
//! position is an order and an id. It remains valid when its entity leaves the list, so a reader that continues from it
//! sees no entity twice and misses none.

mod by_id;
mod counts;
mod indexes;
mod read;
mod rebuild;
mod rows;
mod stored;
mod unlisted;

use crate::request::{Consistency, StoredState, Unavailable};
use quorate_entity::{GroupId, NodeId, Place};
use serde::{Deserialize, Serialize};

pub use counts::read_counts;
pub use indexes::{IndexRow, IndexSet, IndexStep, Indexes};
pub use read::read;
pub use rebuild::open;
pub use rows::{ListWriter, Lists, Versions, of, write_rows};
pub use stored::{Span, StoredList};
pub use unlisted::Unlisted;

/// Maximum number of entries in one answer.
pub const ENTRIES_MAX: u32 = 101;

/// A request to one shard for a part of a list.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ListRequest {
    /// The group of the shard.
    pub group: GroupId,
    /// Selects the entries.
    pub asked: ListQuery,
    /// The required freshness.
    pub consistency: Consistency,
}

/// Selects entries from the lists of one entity type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListQuery {
    /// The `Entity::TYPE` of the listed entities.
    pub entity_type: String,
    /// Names and subjects of the lists. The query reads the first list, and skips entities that are not in all others.
    pub lists: Vec<(String, String)>,
    /// The lowest and the highest order.
    pub orders: (u64, u64),
    /// The position after which to start; `None` starts at the beginning.
    pub after: Option<Place>,
    /// Maximum number of entries in the answer.
    pub limit: u32,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ListReply {
    Part(ListPart),
    NotOwner { hint: Option<NodeId> },
    Unavailable(Unavailable),
}

/// A part of one shard's list.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ListPart {
    /// The entries, sorted by position.
    pub entries: Vec<ListEntry>,
    /// The position to continue from. `None` at the end of the list.
    pub rest_after: Option<Place>,
}

/// An entity in one shard's list.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ListEntry {
    /// The entity's position in the list.
    pub place: Place,
    /// The entity's version and the listed part of its state.
    pub state: StoredState,
}

/// The remaining limits of an answer.
#[derive(Debug, Clone, Copy)]
pub struct Room {
    pub rows: usize,
    pub bytes: usize,
    /// True if the answer has no entry yet. The first entry may have any size.
    pub is_empty: bool,
}

#[cfg(test)]
mod tests;
