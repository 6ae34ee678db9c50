//! A log keeps the entries that another replica lacks.

use super::*;
use crate::replication::{
    RpcKind,
    tests::{NODES, PATIENCE, at, start_with},
    types::{Entry, Types, encode},
};
use bytes::Bytes;
use openraft::{EntryPayload, Vote, entry::RaftEntry, raft::AppendEntriesRequest};
use quorate_entity::GroupId;
use quorate_net::transport::memory::Network;
use quorate_storage::{DiskSpace, Done, EntryRecord, Error, GroupState, MemoryStorage, StateRead, Storage, Write};
use std::{ops::Range, sync::Arc};

const LAST: u64 = 20;
const OUTDATED: u64 = 15;

struct Store {
    memory: MemoryStorage,
    may_keep_more: bool,
}

impl Storage for Store {
    fn submit(&self, write: Write, done: Done) {
        self.memory.submit(write, done);
    }

    fn group(&self, group: GroupId) -> GroupState {
        self.memory.group(group)
    }

    fn entries(&self, group: GroupId, range: Range<u64>) -> Result<Vec<EntryRecord>, Error> {
        self.memory.entries(group, range)
    }

    fn outdated(&self, _: GroupId) -> Option<u64> {
        None
    }

    fn may_keep_more(&self) -> bool {
        self.may_keep_more
    }

    fn space(&self) -> &DiskSpace {
        self.memory.space()
    }

    fn pin(&self, group: GroupId) -> Arc<dyn StateRead> {
        self.memory.pin(group)
    }
}

impl StateRead for Store {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.memory.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        self.memory.scan(start, end, limit)
    }
}

/// The last entry that a follower without links drops, when its store calls the entries up to [`OUTDATED`] outdated.
async fn dropped(may_keep_more: bool, entries_kept: u64) -> Option<u64> {
    let storage = Arc::new(Store { memory: MemoryStorage::new(), may_keep_more });
    let options = Options { entries_kept, ..Options::default() };
    let follower = start_with(&Network::new(), NODES[1], storage, &options).await;
    let voters = openraft::Membership::new_with_defaults(vec![NODES.iter().map(|node| node.0).collect()], []);
    let mut entries = vec![Entry::new(at(1, 0), EntryPayload::Membership(voters))];
    entries.extend((1..=LAST).map(|index| Entry::new(at(1, index), EntryPayload::Blank)));
    let vote = Vote::new_committed(1, NODES[0].0);
    let request = AppendEntriesRequest::<Types> { vote, prev_log_id: None, entries, leader_commit: Some(at(1, LAST)) };
    follower.handle(RpcKind::Append, encode(&request).unwrap().into()).await.unwrap();
    let wait = follower.raft.wait(Some(PATIENCE));
    wait.applied_index(Some(LAST), "the entries are applied").await.unwrap();
    follower.checkpoint().await.unwrap();
    wait.snapshot(at(1, LAST), "the checkpoint is written").await.unwrap();
    follower.trim_log(Some(OUTDATED)).await.unwrap();
    // Openraft takes its commands in order, so the second checkpoint follows any purge.
    let next = vec![Entry::new(at(1, LAST + 1), EntryPayload::Blank)];
    let commit = Some(at(1, LAST + 1));
    let request =
        AppendEntriesRequest::<Types> { vote, prev_log_id: Some(at(1, LAST)), entries: next, leader_commit: commit };
    follower.handle(RpcKind::Append, encode(&request).unwrap().into()).await.unwrap();
    wait.applied_index(Some(LAST + 1), "the next entry is applied").await.unwrap();
    follower.checkpoint().await.unwrap();
    wait.snapshot(at(1, LAST + 1), "the second checkpoint is written").await.unwrap();
    follower.purged_index()
}

#[tokio::test]
async fn outdated_entries_stay_for_an_absent_voter_within_the_limits() {
    let usual = Options::default().entries_kept;
    assert_eq!(dropped(true, usual).await, None);
    assert_eq!(dropped(false, usual).await, Some(OUTDATED));
    assert_eq!(dropped(true, 12).await, Some(LAST - 12), "a lowered limit stays a limit");
}

#[test]
fn log_is_kept_only_for_replicas_that_it_may_help() {
    let on_leader = |matched: [u64; 2]| first_lacked(&(1..).map(NodeId).zip(matched).collect(), 10, true);
    assert_eq!(on_leader([50, 20]), Some(21));
    assert_eq!(on_leader([50, 9]), Some(10));
    assert_eq!(on_leader([50, 8]), Some(51), "entry 9 is gone");
    assert_eq!(on_leader([50, 0]), Some(10), "its position is unknown");
    assert_eq!([true, false].map(|is_absent| first_lacked(&BTreeMap::new(), 10, is_absent)), [Some(10), None]);
}
