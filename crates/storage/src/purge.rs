//! The steps that remove deleted data from all files of a store. The node decides when to take them.
//!
//! ```text
//! CloseSegment ─▶ ExpireSegments ─▶ the replicas checkpoint and drop their entries ─▶ DeleteSegments ─▶ RewriteState
//! ```
//!
//! Afterwards no file has anything that was deleted or overwritten before the first step. A crash can interrupt each
//! step. The purge must then begin again.
//!
//! A purge does not track which entities were deleted. So it covers every deletion of every type, and no lost
//! bookkeeping can break it. The price with the default interval is at most two rewrites of the state each week.

use super::{Done, Error};
use quorate_entity::GroupId;
use std::ops::Range;

/// A step of [`Storage::purge`](super::Storage::purge). Only a step that frees space uses the disk's reserve.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum PurgeStep {
    /// Removes the entries and the purge marks of these groups, so their logs can begin anywhere. Their votes stay.
    /// Nothing else may write to them meanwhile.
    ForgetLogs(Vec<GroupId>),
    /// Begins a new segment of the journal. Until [`PurgeStep::DeleteSegments`], no old file is reused.
    CloseSegment,
    /// Makes [`Storage::outdated`](super::Storage::outdated) name all entries before that segment.
    ExpireSegments,
    /// Deletes all segments before that one. Refused while they have an entry of any group.
    DeleteSegments,
    /// Replaces the files of the state that have deleted or overwritten pairs or name their keys, and deletes the store
    /// that was set aside. Reads and writes go on. A pin keeps its old files until it is dropped.
    RewriteState,
    /// Deletes a group's pairs below this key, and frees their space without reading them. A file that also has many
    /// other pairs stays until its next merge. The key begins with the group's number. Nothing may write below the key
    /// meanwhile. The engine `sled` refuses it.
    DeleteBelow(Vec<u8>),
    /// The same for the pairs in a range, whose ends both begin with the group's number.
    DeleteRange(Range<Vec<u8>>),
}

/// A step for the thread that rewrites the state.
pub(super) struct RewriteRequest {
    /// The keys to delete, in the partition of the range's end; `None` for [`PurgeStep::RewriteState`].
    pub deleted: Option<Range<Vec<u8>>>,
    pub done: Done,
}

pub(super) fn no_room(what: &str) -> Error {
    Error::Refused { detail: format!("the disk has no room for {what}") }
}
