//! Creates a group so that any majority of its first voters can elect a leader.
//!
//! openraft's `initialize` refuses a replica that has voted, and a replica without voters never stands for election. So a
//! group would stay without a leader if its first candidate were lost after the others had voted. Instead, each founder
//! stores the voters before it opens its replica.

use super::{
    Machine, Position, emptied,
    types::{Entry, log_id, to_record},
};
use openraft::{EntryPayload, Membership, entry::RaftEntry};
use quorate_entity::{GroupId, NodeId};
use quorate_storage::{Storage, Write};
use std::{io, sync::Arc};

/// Stores the first entry of a closed replica, the same one as [`super::Group::initialize`] does. Returns `false`, and stores
/// nothing, if the replica has ever been part of the group. All founders must name the same voters.
pub(crate) async fn store_voters(
    storage: &Arc<dyn Storage>,
    group: GroupId,
    machine: &dyn Machine,
    voters: &[NodeId],
) -> io::Result<bool> {
    let found = storage.group(group);
    let has_log = found.vote.is_some() || found.purged.is_some() || !found.entries.is_empty();
    if has_log || machine.applied().position.is_some() || emptied::former_log_end(&**storage, group)?.is_some() {
        return Ok(false);
    }
    let voters = Membership::new_with_defaults(vec![voters.iter().map(|node| node.0).collect()], []);
    let first = Entry::new(log_id(Position { term: 0, index: 0 }), EntryPayload::Membership(voters));
    storage.write(Write::Append { group, entries: vec![to_record(&first)?] }).await.map_err(io::Error::other)?;
    Ok(true)
}
