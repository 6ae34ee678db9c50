//! Carries the feed across a move to more shards.
//!
//! A child gets its entities' part of each row, under the same index, and continues its parent's indexes. So a position in
//! the parent names the same place in each child.

use super::{FeedRecord, FeedRow, FeedStep, Pointer, Settings};
use crate::{
    catalog::Move,
    replica::{
        applied::AppliedState,
        rows::{encode, keys},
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

impl AppliedState {
    /// The index of the first row that the children may lack; `None` if this parent does not send its rows.
    pub fn feed_sent_below(&self) -> Result<Option<u64>, Error> {
        let stored: Option<u64> = self.overlay.value(keys::FEED_SENT)?;
        Ok(stored.map(|index| index.max(self.feed.record.first)))
    }

    /// `None` if the children do not have the rows.
    pub(in crate::replica) fn ancestry_of_children(&self, of: Move) -> Result<Option<Ancestry>, Error> {
        let mut earlier = self.feed.ancestry.earlier.clone();
        earlier.push((self.feed.record.epoch, of.from.shards));
        let ancestry = Ancestry { base: self.next_feed_index(), shards: of.to.shards, earlier };
        Ok(self.feed_sent_below()?.map(|_| ancestry))
    }

    /// Gives a new shard the feed of its parent, or only its settings. It begins another epoch, because a consumer with a
    /// cursor of the parent must learn of the other children.
    pub(in crate::replica) fn inherit_feed(
        &mut self,
        parent: FeedRecord,
        ancestry: Option<Ancestry>,
    ) -> Result<(), Error> {
        let epoch = parent.epoch.wrapping_add(1);
        let Some(ancestry) = ancestry else {
            let FeedRecord { revision, retention_ms, types, .. } = parent;
            let settings = Settings { revision, types: types.into_keys().collect(), retention_ms };
            return self.step_feed(FeedStep::Set { settings, epoch });
        };
        // The parent may have deleted rows after it had sent them.
        let record = FeedRecord { epoch, deleted_below: 0, ..parent };
        self.overlay.replicated().put(keys::FEED, encode(&record)?);
        self.overlay.replicated().put(keys::FEED_ANCESTRY, encode(&ancestry)?);
        self.load_feed()
    }
}
