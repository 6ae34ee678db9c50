//! Finds out when a follower has caught up after its start.
//!
//! The target is the first commit position that a leader tells the replica. It never moves, so a follower reaches it
//! under any load. It covers everything that was committed before the replica was opened.
//!
//! openraft's `wait_for_recovery` needs an append, and a follower of a resting group may get none.
//!
//! The log store does not implement `save_committed`. That would add a journal record to each commit, which could still
//! be lost without an fsync. So after a crash, a replica returns to its last checkpoint until it hears from a leader,
//! and its local reads can be older than before. The node is not ready meanwhile, so a load balancer sends it no
//! clients. It does not refuse those reads, because no others work without a quorum.

use super::types::{Types, position};
use openraft::raft::AppendEntriesRequest;
use std::sync::OnceLock;

#[derive(Default)]
pub(super) struct CatchUp(OnceLock<u64>);

impl CatchUp {
    /// `None` until a leader has told its commit position.
    pub fn target(&self) -> Option<u64> {
        self.0.get().copied()
    }

    /// Records the commit position of this replica's leader. Only the first call counts.
    pub fn note_leader_commit(&self, index: u64) {
        self.0.get_or_init(|| index);
    }
}

/// The commit index of the sender. `None` until it has committed an entry of its own term, because it does not know
/// before that what its predecessors have committed.
pub(super) fn complete_commit(request: &AppendEntriesRequest<Types>) -> Option<u64> {
    let commit = position(request.leader_commit.as_ref()?);
    (commit.term == request.vote.leader_id.term).then_some(commit.index)
}
