//! Finds out when a follower has caught up after its start.
//!
//! The target is the first commit position that a leader tells the replica. It never moves, so a follower reaches it
//! under any load. It covers everything that was committed before the replica was opened.

use super::{
    Group,
    types::{Types, position},
};
use openraft::raft::AppendEntriesRequest;

impl Group {
    /// True if this replica has applied the first commit position that a leader has told it since it was opened.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.catch_up_target.get().is_some_and(|target| self.lag().applied_index >= *target)
    }

    /// Records the commit position of this replica's leader. Only the first call counts.
    pub(super) fn note_leader_commit(&self, index: u64) {
        self.catch_up_target.get_or_init(|| index);
    }
}

/// The commit index of the sender. `None` until it has committed an entry of its own term, because it does not know
/// before that what its predecessors have committed.
pub(super) fn complete_commit(request: &AppendEntriesRequest<Types>) -> Option<u64> {
    let commit = position(request.leader_commit.as_ref()?);
    (commit.term == request.vote.leader_id.term).then_some(commit.index)
}
