//! Keeps elections safe after a purge has emptied a closed replica.
//!
//! The replica starts empty if its group returns to this node, and an outdated replica may still count it as a voter. So
//! it remembers where its log ended. It votes for no shorter log, and starts no election with a shorter one:
//! see [`super::elections`].

use super::{
    Position,
    types::{LogId, decode, encode, position},
};
use quorate_entity::GroupId;
use quorate_storage::{Storage, Write};
use std::{io, sync::Arc};

/// Durably notes the end of a closed replica's log. Call this before the log is removed.
pub(crate) async fn note_log_end(storage: &Arc<dyn Storage>, group: GroupId) -> io::Result<()> {
    let found = storage.group(group);
    let purged: Option<LogId> = found.purged.map(|(_, mark)| decode(&mark)).transpose()?;
    let last = found.entries.end.saturating_sub(1)..found.entries.end;
    let last = storage.entries(group, last).map_err(io::Error::other)?.pop();
    let last = last.map(|entry| Position { term: entry.term, index: entry.index });
    match last.max(purged.as_ref().map(position)).max(former_log_end(&**storage, group)?) {
        Some(end) => {
            let note = Write::State(vec![(key(group), Some(encode(&end)?.into()))]);
            storage.write(note).await.map_err(io::Error::other)
        }
        None => Ok(()),
    }
}

/// `None` if the replica was never emptied.
pub(super) fn former_log_end(storage: &dyn Storage, group: GroupId) -> io::Result<Option<Position>> {
    storage.get(&key(group)).map_err(io::Error::other)?.map(|bytes| decode(&bytes)).transpose()
}

fn key(group: GroupId) -> Vec<u8> {
    [b"identity:emptied:".as_slice(), &group.0.to_be_bytes()].concat()
}
