//! A replica's standing among the other replicas of its shard: the results of its comparisons, and its bar.

use super::{digest::Digest, running_hash::Mark};
use crate::{
    replica::rows::{decode, encode, keys},
    replication::RowSum,
};
use quorate_entity::{GroupId, NodeId};
use quorate_storage::{Error, StateChange, Storage};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default)]
pub struct Standing {
    pub stored: Stored,
    /// The result of the last scan of the rows.
    pub digest: Option<Digest>,
    /// The last entry after which a majority of the replicas was found to have these rows.
    pub agreed_at: Option<u64>,
    /// By the layout to which a resharding leads: an entry by which the resharding had read all rows.
    pub copied_at: BTreeMap<u16, u64>,
    /// The differences from other replicas that still exist.
    pub differences: BTreeMap<(NodeId, Aspect), Difference>,
    /// The other replicas that were barred when they last answered.
    pub barred_peers: Vec<NodeId>,
    /// True if the store has new rows, which the open replica cannot use.
    pub needs_reopening: bool,
}

/// The part that outlives a restart. A change of the generation ends all of it but `refill`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Stored {
    pub generation: u32,
    pub bar: Option<Bar>,
    /// The replica of which this one is a copy, until all replicas were found to be equal. A copy and its original are
    /// one witness, not two.
    pub origin: Option<NodeId>,
    pub refill: Option<Refill>,
}

/// A replica serves nothing, because its rows are wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Bar {
    /// The time at which it began, in milliseconds since the epoch.
    pub since_ms: u64,
    /// The finding, for the operator.
    pub reason: String,
    /// The replica's running hash at that time.
    pub hash: Mark,
}

/// The replacement of a barred replica's rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Refill {
    /// The bar that it has ended.
    pub bar: Bar,
    /// Its time, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The rows that were deleted, as they were stored.
    pub old_rows: RowSum,
    /// The rows that took their place.
    pub new_rows: RowSum,
}

/// A thing in which replicas are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Aspect {
    /// The running hash: the rows that the log entries have written.
    Hash,
    /// The rows that follow from the log alone, as they are now.
    Rows,
    /// The rows that the app's code derives from those.
    Derived,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Difference {
    /// The first compared entry after which the replicas differ.
    pub index: u64,
    pub found_at_ms: u64,
    /// The generation of the other replica's rows. The difference ends with them.
    pub generation: u32,
    /// True if the other replica is the wrong one.
    pub is_decided: bool,
}

impl Standing {
    /// True if this replica differs from another one, and nobody knows which of them is right.
    pub fn is_disputed(&self) -> bool {
        self.stored.bar.is_none() && self.differences.values().any(|difference| !difference.is_decided)
    }

    /// True if this replica differs from another one, or if another one is barred.
    pub fn knows_of_wrong_rows(&self) -> bool {
        !self.differences.is_empty() || !self.barred_peers.is_empty()
    }

    pub fn differs_from(&self, peer: NodeId) -> bool {
        self.differences.keys().any(|(other, _)| *other == peer)
    }
}

impl Stored {
    /// The standing of the rows of `generation`.
    pub fn load(storage: &dyn Storage, group: GroupId, generation: u32) -> Result<Self, Error> {
        let stored = storage.get(&keys::note(group, keys::STANDING))?;
        // The comparisons find a wrong replica again.
        let stored: Self = stored.and_then(|bytes| decode(&bytes).ok()).unwrap_or_default();
        match stored.generation == generation {
            true => Ok(stored),
            false => Ok(Self { generation, bar: None, origin: None, refill: stored.refill }),
        }
    }

    pub fn change(&self, group: GroupId) -> Result<StateChange, Error> {
        Ok((keys::note(group, keys::STANDING), Some(encode(self)?.into())))
    }
}
