//! A replica's part in a resharding. An old shard is the *parent* of the new shards that get its entities.
//!
//! ```text
//! parent: tracks its changes ─▶ reads all rows and the changed ones ──▶ is sealed ─▶ reads its inheritance
//! child:                        takes chunks of rows ────────────────────────────────▶ opens with that
//! ```
//!
//! COPY-IS-WHOLE: a row is either found by the parent's scan, or its key is tracked. A tracked key is sent with the value
//! that it has then, unless the scan has yet to reach it. So the children have the last value of every row once a sealed
//! parent has sent its last key.

mod child;
mod count;
mod inheritance;
mod parent;
mod reader;
#[cfg(test)]
mod tests;
pub mod tracking;

pub(crate) use child::ChunkWriter;
pub use child::{Chunk, ChunkId};
pub use count::RowCount;
pub use parent::Outflow;
pub(crate) use parent::OutflowWriter;
pub use reader::{Position, Reader, Receiver, size};

use crate::{
    catalog::Move,
    replica::rows::{RowKind, keys, overlay::Overlay},
};
use bytes::Bytes;
use child::Intake;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A key, and the row's value or its deletion.
pub type Row = (Bytes, Option<Bytes>);

/// A step of a resharding, in a log entry. `layout` is the number of the layout to which the resharding leads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Makes a parent track its changes.
    Track(Move),
    /// The children have committed all that comes before the position.
    Sent { layout: u16, position: Position },
    /// Makes a parent refuse all changes, unless this attempt has been aborted.
    Seal { layout: u16, attempt: u32 },
    /// The catalog has aborted this attempt, and all before it.
    Unseal { layout: u16, attempt: u32, at_ms: u64 },
    /// The catalog has cancelled the resharding. Each such step deletes some of the tracked keys.
    Forget { layout: u16, at_ms: u64 },
    /// Rows for a child.
    Chunk(Chunk),
    /// The catalog has switched to the child's layout.
    Open { at_ms: u64 },
    /// The children have the rows of the feed below this index. The first such step precedes them all.
    FeedSent { layout: u16, below: u64 },
}

/// Says whether a shard serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Open,
    /// A parent during an attempt to switch, and for ever after the switch.
    Sealed,
    /// A child before the switch.
    Filling,
}

/// The part of the applied state that belongs to resharding.
#[derive(Default)]
pub struct Moving {
    /// Exists in a parent.
    outflow: Option<Outflow>,
    /// Exists in a child until it opens.
    intake: Option<Intake>,
    /// The keys of the effects that such a child has. Nearly all deletions that it gets are those of other effects.
    effects: BTreeSet<Vec<u8>>,
}

impl Moving {
    pub(in crate::replica) fn load(rows: &mut Overlay) -> Result<Self, Error> {
        let outflow: Option<Outflow> = rows.value(keys::OUTFLOW)?;
        tracking::track_for(rows, outflow.as_ref());
        let intake = Intake::load(rows)?;
        let effects = if intake.is_some() { rows.scan_all(RowKind::Outbox)? } else { Vec::new() };
        Ok(Self { outflow, intake, effects: effects.into_iter().map(|(key, _)| key).collect() })
    }

    pub fn outflow(&self) -> Option<&Outflow> {
        self.outflow.as_ref()
    }

    pub fn access(&self) -> Access {
        match &self.outflow {
            _ if self.intake.is_some() => Access::Filling,
            Some(outflow) if outflow.is_sealed => Access::Sealed,
            _ => Access::Open,
        }
    }

    pub fn is_under_way(&self) -> bool {
        self.outflow.is_some() || self.intake.is_some()
    }

    /// Number of log entries since the first one whose changes the children may lack.
    pub fn backlog(&self, rows: &Overlay, next_entry: u64) -> Result<u64, Error> {
        let Some(outflow) = &self.outflow else { return Ok(0) };
        let first = rows.scan(&outflow.position.tracked, RowKind::TrackedKeys.end(), 1)?;
        let index = first.first().and_then(|(key, _)| keys::parse_tracked(key));
        Ok(index.map_or(0, |index| next_entry.saturating_sub(index)))
    }
}
