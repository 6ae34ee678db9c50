//! Reads an append whose commands stay in the bytes of the request. These bytes can be a part of the batch in which they
//! arrived. The transport ensures that such a batch is at most twice as large as the request.

use super::types::{Command, Entry, LogId, Types, decode, position};
use bytes::Bytes;
use openraft::{
    EntryPayload, LogIdOptionExt as _, Membership, alias::VoteOf, entry::RaftEntry as _, raft::AppendEntriesRequest,
};
use serde::Deserialize;
use std::io;

/// Has the bytes of an [`AppendEntriesRequest`].
#[derive(Deserialize)]
struct AppendRef<'a> {
    vote: VoteOf<Types>,
    prev_log_id: Option<LogId>,
    #[serde(borrow)]
    entries: Vec<(LogId, PayloadRef<'a>)>,
    leader_commit: Option<LogId>,
}

#[derive(Deserialize)]
enum PayloadRef<'a> {
    Blank,
    Normal(&'a [u8]),
    Membership(Membership<u64, ()>),
}

pub(super) fn decode_append(body: &Bytes) -> io::Result<AppendEntriesRequest<Types>> {
    let AppendRef { vote, prev_log_id, entries, leader_commit } = decode(body)?;
    let shared = |payload| match payload {
        PayloadRef::Blank => EntryPayload::Blank,
        PayloadRef::Normal(command) => EntryPayload::Normal(Command(body.slice_ref(command))),
        PayloadRef::Membership(membership) => EntryPayload::Membership(membership),
    };
    let entries = entries.into_iter().map(|(id, payload)| Entry::new(id, shared(payload))).collect();
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

/// Refuses appends that would damage this replica. Some versions of openraft send them from a replaced leader.
///
/// - With a commit position from a later term, a follower of the old term would apply entries that were never committed.
/// - With a gap, which a truncation leaves under the leader's reader, the follower's log would lack entries.
pub(super) fn check_append(request: &AppendEntriesRequest<Types>) -> io::Result<()> {
    if request.leader_commit.as_ref().is_some_and(|commit| position(commit).term > request.vote.leader_id.term) {
        return Err(io::Error::other("the sender of this append no longer leads"));
    }
    if request.entries.iter().zip(request.prev_log_id.next_index()..).any(|(entry, index)| entry.index() != index) {
        return Err(io::Error::other("the entries of this append have a gap"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replication::{
        Position,
        types::{encode, log_id},
    };

    #[test]
    fn append_is_read_with_every_kind_of_entry_and_without_a_copy() {
        let id = |index| log_id(Position { term: 3, index });
        let payloads = [
            EntryPayload::Normal(Command(vec![1; 300].into())),
            EntryPayload::Blank,
            EntryPayload::Membership(Membership::new_with_defaults(vec![[1, 2].into()], [4])),
        ];
        let entries = (8..).zip(payloads).map(|(index, payload)| Entry::new(id(index), payload)).collect();
        let vote = openraft::Vote::new_committed(3, 2);
        let sent =
            AppendEntriesRequest::<Types> { vote, prev_log_id: Some(id(7)), entries, leader_commit: Some(id(5)) };
        let body = Bytes::from(encode(&sent).unwrap());
        let read = decode_append(&body).unwrap();
        assert_eq!(encode(&read).unwrap(), body);
        let EntryPayload::Normal(command) = &read.entries[0].payload else { panic!("the first entry is a command") };
        assert!(body.as_ptr_range().contains(&command.0.as_ptr()));
        assert!((0..body.len()).all(|length| decode_append(&body.slice(..length)).is_err()));
    }
}
