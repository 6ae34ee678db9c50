//! The steps of a parent.

use super::{Moving, Position, tracking::track_for};
use crate::{
    catalog::Move,
    replica::{
        applied::{feed::AppliedFeed, hold::ShardHold},
        rows::{RowKind, encode, keys, overlay::Overlay},
    },
};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// Number of rows with tracked keys that are deleted at once.
const DELETE_STEP: usize = 256;

/// A parent's progress in a resharding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outflow {
    /// The resharding, as it was when the parent began to track.
    pub of: Move,
    /// The next owner continues here.
    pub position: Position,
    /// The last attempt for which the parent was sealed, or which it knows to be aborted.
    pub attempt: u32,
    pub is_sealed: bool,
    /// True while the tracked keys of a cancelled resharding are deleted.
    pub is_cancelled: bool,
}

impl Outflow {
    pub(super) fn tracked_kinds(&self) -> Option<&'static [u8]> {
        (!self.is_cancelled).then(|| self.position.tracked_kinds())
    }
}

/// Applies the steps of a parent.
pub(crate) struct OutflowWriter<'a> {
    pub overlay: &'a mut Overlay,
    pub moving: &'a mut Moving,
    pub hold: &'a mut ShardHold,
    pub feed: &'a AppliedFeed,
}

impl OutflowWriter<'_> {
    pub fn begin_tracking(&mut self, of: Move) -> Result<(), Error> {
        if self.moving.is_under_way() {
            return Ok(());
        }
        let position = Position::default();
        self.store_outflow(Outflow { of, position, attempt: 0, is_sealed: false, is_cancelled: false })
    }

    pub fn note_sent(&mut self, layout: u16, position: Position) -> Result<(), Error> {
        let Some(outflow) = self.outflow_to(layout) else { return Ok(()) };
        let mut start = outflow.position.tracked.clone();
        while let Some(next) = self.delete_tracked(&start, &position.tracked)? {
            start = next;
        }
        self.store_outflow(Outflow { position, ..outflow })
    }

    pub fn note_feed_sent(&mut self, layout: u16, below: u64) -> Result<(), Error> {
        if self.outflow_to(layout).is_some() {
            self.overlay.replicated().put(keys::FEED_SENT, encode(&below)?);
        }
        Ok(())
    }

    pub fn seal(&mut self, layout: u16, attempt: u32) -> Result<(), Error> {
        match self.outflow_to(layout).filter(|outflow| outflow.attempt < attempt) {
            Some(outflow) => self.store_outflow(Outflow { attempt, is_sealed: true, ..outflow }),
            None => Ok(()),
        }
    }

    pub fn unseal(&mut self, layout: u16, attempt: u32, at_ms: u64) -> Result<(), Error> {
        let Some(outflow) = self.outflow_to(layout).filter(|outflow| outflow.attempt <= attempt) else { return Ok(()) };
        if outflow.is_sealed {
            self.hold.note_resumed(self.overlay, at_ms)?;
        }
        self.store_outflow(Outflow { attempt, is_sealed: false, ..outflow })
    }

    pub fn forget_move(&mut self, layout: u16, at_ms: u64) -> Result<(), Error> {
        self.unseal(layout, u32::MAX, at_ms)?;
        let Some(mut outflow) = self.moving.outflow.take_if(|outflow| outflow.of.to.number == layout) else {
            return Ok(());
        };
        self.overlay.set_tracking(None);
        // The running hash covers even the deletion of an absent row, and format 4 has none here.
        if self.feed.sent_below(self.overlay)?.is_some() {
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
        track_for(self.overlay, Some(&outflow));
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
