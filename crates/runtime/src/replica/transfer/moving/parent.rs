//! The steps of a parent, and the rows in which it tracks the keys that each log entry has changed.

use super::Position;
use crate::{
    catalog::Move,
    replica::{
        applied::AppliedState,
        rows::{RowKind, encode, keys},
    },
};
use quorate_entity::EntityKey;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// Maximum number of keys in one row. One log entry can delete any number of events.
const KEYS_PER_ROW: usize = 256;
/// Number of such rows that are deleted at once.
const DELETE_STEP: usize = 256;

/// A parent's progress in a move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outflow {
    /// The move, as it was when the parent began to track.
    pub of: Move,
    /// The next owner continues here.
    pub position: Position,
    /// The last attempt for which the parent was sealed, or which it knows to be aborted.
    pub attempt: u32,
    pub is_sealed: bool,
    /// True while the tracked keys of a cancelled move are deleted.
    pub is_cancelled: bool,
}

impl Outflow {
    pub(super) fn tracked_kinds(&self) -> Option<&'static [u8]> {
        (!self.is_cancelled).then(|| self.position.tracked_kinds())
    }
}

impl AppliedState {
    /// Tracks an entity's record with its present version. Records are not written until the next checkpoint.
    pub(in crate::replica) fn track_entity(&mut self, key: &EntityKey) {
        if self.overlay.is_tracking() {
            let version = self.entities.get(key).map_or(0, |entity| entity.version);
            self.overlay.track(&keys::join(&[&keys::entity(key), &version.to_be_bytes()]));
        }
    }

    /// Counts the record of an entity that has just changed, if it is new or erased.
    pub(in crate::replica) fn count_record(&mut self, key: &EntityKey, is_new: bool) {
        if let Some(counter) = self.overlay.row_counter_mut() {
            let exists = self.entities.get(key).is_some_and(|entity| entity.version > 0);
            counter.add(&keys::entity(key), i64::from(exists) - i64::from(!is_new));
        }
    }

    /// Tracks the changes behind the stored position, and counts the rows that are added ahead of it.
    pub(super) fn track_for(&mut self, outflow: Option<&Outflow>) {
        self.overlay.set_tracking(outflow.and_then(Outflow::tracked_kinds));
        if let Some((counter, outflow)) = self.overlay.row_counter_mut().zip(outflow) {
            counter.set_ranges(outflow.position.ranges_ahead());
        }
    }

    /// Writes the keys that the present entry has changed.
    pub(in crate::replica) fn write_tracked(&mut self, index: u64) -> Result<(), Error> {
        for (part, changed) in (0..).zip(self.overlay.take_tracked().chunks(KEYS_PER_ROW)) {
            self.overlay.replicated().put_new(keys::tracked(index, part), encode(&changed)?);
        }
        Ok(())
    }

    pub(super) fn begin_tracking(&mut self, of: Move) -> Result<(), Error> {
        if self.moving.is_under_way() {
            return Ok(());
        }
        let position = Position::default();
        self.store_outflow(Outflow { of, position, attempt: 0, is_sealed: false, is_cancelled: false })
    }

    pub(super) fn note_sent(&mut self, layout: u16, position: Position) -> Result<(), Error> {
        let Some(outflow) = self.outflow_to(layout) else { return Ok(()) };
        let mut start = outflow.position.tracked.clone();
        while let Some(next) = self.delete_tracked(&start, &position.tracked)? {
            start = next;
        }
        self.store_outflow(Outflow { position, ..outflow })
    }

    pub(super) fn note_feed_sent(&mut self, layout: u16, below: u64) -> Result<(), Error> {
        if self.outflow_to(layout).is_some() {
            self.overlay.replicated().put(keys::FEED_SENT, encode(&below)?);
        }
        Ok(())
    }

    pub(super) fn seal(&mut self, layout: u16, attempt: u32) -> Result<(), Error> {
        match self.outflow_to(layout).filter(|outflow| outflow.attempt < attempt) {
            Some(outflow) => self.store_outflow(Outflow { attempt, is_sealed: true, ..outflow }),
            None => Ok(()),
        }
    }

    pub(super) fn unseal(&mut self, layout: u16, attempt: u32, at_ms: u64) -> Result<(), Error> {
        let Some(outflow) = self.outflow_to(layout).filter(|outflow| outflow.attempt <= attempt) else { return Ok(()) };
        if outflow.is_sealed {
            self.hold.note_resumed(&mut self.overlay, at_ms)?;
        }
        self.store_outflow(Outflow { attempt, is_sealed: false, ..outflow })
    }

    pub(super) fn forget_move(&mut self, layout: u16, at_ms: u64) -> Result<(), Error> {
        self.unseal(layout, u32::MAX, at_ms)?;
        let Some(mut outflow) = self.moving.outflow.take_if(|outflow| outflow.of.to.number == layout) else {
            return Ok(());
        };
        self.overlay.set_tracking(None);
        // The running hash covers even the deletion of an absent row, and format 4 has none here.
        if self.feed_sent_below()?.is_some() {
            self.overlay.replicated().delete(keys::FEED_SENT);
        }
        match self.delete_tracked(&outflow.position.tracked, RowKind::TrackedKeys.end())? {
            Some(next) => {
                outflow.position.tracked = next;
                self.store_outflow(Outflow { is_cancelled: true, ..outflow })
            }
            None => {
                self.overlay.replicated().delete(keys::OUTFLOW);
                Ok(())
            }
        }
    }

    fn outflow_to(&self, layout: u16) -> Option<Outflow> {
        self.moving.outflow.clone().filter(|outflow| outflow.of.to.number == layout && !outflow.is_cancelled)
    }

    fn store_outflow(&mut self, outflow: Outflow) -> Result<(), Error> {
        self.overlay.replicated().put(keys::OUTFLOW, encode(&outflow)?);
        self.track_for(Some(&outflow));
        self.moving.outflow = Some(outflow);
        Ok(())
    }

    /// Deletes some rows of tracked keys. Returns the place from which more may follow.
    fn delete_tracked(&mut self, start: &[u8], end: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let rows = self.overlay.scan(start, end, DELETE_STEP)?;
        let next = rows.last().filter(|_| rows.len() == DELETE_STEP).map(|(last, _)| keys::after(last));
        rows.into_iter().for_each(|(key, _)| self.overlay.replicated().delete(key));
        Ok(next)
    }
}
