//! The part of a parent's state that belongs to no entity. A sealed parent sends it to each child, as its last row.
//!
//! NUMBERS-GO-ON: a child continues the numbers of its parent's effects and timers. So an effect keeps its number, which
//! keeps the tells of each pair in order, and gives a job its old idempotency key.

use super::Row;
use crate::{
    catalog::Move,
    replica::{
        applied::{
            AppliedState,
            feed::{Ancestry, FeedRecord},
            hold::ShardHold,
        },
        rows::{decode, encode, keys},
        transfer::backup::{Restored, Restores},
    },
};
use bytes::Bytes;
use quorate_entity::{ClusterId, GroupId, ShardId, codec::Tail};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Inheritance {
    of: Move,
    effects: u64,
    timers: u64,
    past: Restored,
    version_floor: u64,
    /// For each other parent: the number below which all its tells were received, and the higher numbers that were.
    /// Tells within a parent need no record, because they leave the outbox when they take effect.
    received: Vec<(ShardId, u64, Vec<u64>)>,
    hold: ShardHold,
    feed: FeedRecord,
    /// Exists if the child has the rows of the feed.
    ancestry: Tail<Option<Ancestry>>,
}

impl AppliedState {
    /// The last rows that a sealed parent sends.
    pub fn inheritance(&self, of: Move, cluster: ClusterId) -> Result<Vec<Row>, Error> {
        let inheritance = Inheritance {
            of,
            effects: self.meta.next_effect,
            timers: self.meta.next_timer,
            past: self.restores.past_of_children(cluster, self.head()),
            version_floor: self.restores.version_floor(),
            received: self.received.of_others(self.overlay.group().shard()),
            hold: self.hold.clone(),
            feed: self.feed.record().clone(),
            ancestry: Tail(self.feed.ancestry_of_children(&self.overlay, self.next_index(), of)?),
        };
        let mut rows = Vec::new();
        if let Some(versions) = self.overlay.get(keys::ERASED_VERSIONS)? {
            rows.push((Bytes::from_static(keys::ERASED_VERSIONS), Some(versions)));
        }
        // The outcomes of asks may be too large for one row.
        for (parent, number, outcome) in self.received.outcomes() {
            let key = |source: ShardId| Bytes::copy_from_slice(&keys::received(GroupId(source.0), number));
            rows.extend(of.children(parent).map(|source| (key(source), Some(outcome.clone()))));
        }
        rows.push((Bytes::from_static(keys::INHERITANCE), Some(encode(&inheritance)?.into())));
        Ok(rows)
    }

    /// Makes a child continue where its parent was sealed. Returns `false` if it has no inheritance.
    pub fn open_child(&mut self, at_ms: u64) -> Result<bool, Error> {
        let Some(last_chunk) = self.moving.last_chunk() else { return Ok(true) };
        let Some(row) = self.overlay.get(keys::INHERITANCE)? else { return Ok(false) };
        let Inheritance { of, effects, timers, past, version_floor, received, hold, feed, ancestry } = decode(&row)?;
        self.overlay.replicated().delete(keys::INHERITANCE);
        (self.meta.next_effect, self.meta.next_timer) = (effects, timers);
        self.restores = Restores::inherit(&mut self.overlay, &past, version_floor)?;
        for (parent, below, numbers) in received {
            // Any child of that parent may have the sender.
            for source in of.children(parent).map(|child| GroupId(child.0)) {
                self.overlay.replicated().put(keys::received(source, 0), encode(&below)?);
                for key in numbers.iter().map(|number| keys::received(source, *number)) {
                    if self.overlay.get(&key)?.is_none() {
                        self.overlay.replicated().put(key, Bytes::new());
                    }
                }
            }
        }
        self.load()?;
        self.hold.inherit(&mut self.overlay, &self.outbox, hold, at_ms)?;
        let next_entry = self.next_index();
        self.feed.inherit(&mut self.overlay, self.current_entry.index, next_entry, feed, ancestry.0)?;
        self.moving.end_intake(&mut self.overlay, last_chunk)?;
        Ok(true)
    }
}
