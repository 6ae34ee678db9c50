//! Carries the feed across a resharding.
//!
//! A child gets its entities' part of each row, under the same index, and continues its parent's indexes. So a position in
//! the parent names the same place in each child.
//!
//! A parent's cursor names the same place in each child. It is still refused, with its successors, because its consumer
//! would otherwise never learn of the other children.

use super::{AppliedFeed, FeedRecord, FeedRow, FeedStep, Pointer, Settings};
use crate::{
    catalog::Move,
    replica::{
        rows::{encode, keys, overlay::Overlay},
        transfer::moving::Row,
    },
};
use quorate_entity::codec::Tail;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// The feeds that a shard's feed continues.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestry {
    /// A row's index is that of its log entry plus this.
    pub base: u64,
    /// Number of shards in this shard's layout.
    pub shards: u16,
    /// The epoch of each of those feeds, and the number of shards at its time.
    pub earlier: Vec<(u64, u16)>,
}

impl FeedRow {
    /// A row with only these of the changes, which keep their offsets.
    pub fn with_only(&self, changes: Vec<(usize, Pointer)>) -> Result<Row, Error> {
        let (offsets, pointers): (Vec<usize>, Vec<Pointer>) = changes.into_iter().unzip();
        let value = [&self.at_ms.to_be_bytes()[..], &encode(&(pointers, Tail(offsets)))?].concat();
        Ok((keys::feed_row(self.index).to_vec().into(), Some(value.into())))
    }
}

impl AppliedFeed {
    /// The index of the first row that the children may lack; `None` if this parent does not send its rows.
    pub fn sent_below(&self, rows: &Overlay) -> Result<Option<u64>, Error> {
        let stored: Option<u64> = rows.value(keys::FEED_SENT)?;
        Ok(stored.map(|index| index.max(self.record.first)))
    }

    /// `None` if the children do not have the rows.
    pub(in crate::replica) fn ancestry_of_children(
        &self,
        rows: &Overlay,
        next_entry: u64,
        of: Move,
    ) -> Result<Option<Ancestry>, Error> {
        let mut earlier = self.ancestry.earlier.clone();
        earlier.push((self.record.epoch, of.from.shards));
        let ancestry = Ancestry { base: self.index_of(next_entry), shards: of.to.shards, earlier };
        Ok(self.sent_below(rows)?.map(|_| ancestry))
    }

    /// Gives a new shard the feed of its parent, or only its settings. It begins another epoch, because a consumer with a
    /// cursor of the parent must learn of the other children.
    pub(in crate::replica) fn inherit(
        &mut self,
        rows: &mut Overlay,
        entry: u64,
        next_entry: u64,
        parent: FeedRecord,
        ancestry: Option<Ancestry>,
    ) -> Result<(), Error> {
        let epoch = parent.epoch.wrapping_add(1);
        let Some(ancestry) = ancestry else {
            let FeedRecord { revision, retention_ms, types, .. } = parent;
            let settings = Settings { revision, types: types.into_keys().collect(), retention_ms };
            return self.step(rows, entry, FeedStep::Set { settings, epoch });
        };
        // The parent may have deleted rows after it had sent them.
        let record = FeedRecord { epoch, deleted_below: 0, ..parent };
        rows.replicated().put(keys::FEED, encode(&record)?);
        rows.replicated().put(keys::FEED_ANCESTRY, encode(&ancestry)?);
        self.load(rows, next_entry)
    }
}
