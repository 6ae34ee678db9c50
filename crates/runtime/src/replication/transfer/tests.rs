//! A receiver gets the requests of a transfer from the test, in the orders that faults cause.

mod streaming;
mod turns;

use super::*;
use crate::{
    replica::{
        Registry, ShardMachine,
        generations::has_rows_from,
        rows::{keys, overlay::read_generation},
    },
    replication::{
        Applied, CommittedEntry, EntryKind, Group, Machine, Position, RpcKind,
        messages::{AppendResponse, Appended},
        tests::{NODES, PATIENCE, at, start_on},
        types::{Entry, decode, encode, progress},
    },
};
use futures::FutureExt;
use openraft::{EntryPayload, Vote, entry::RaftEntry, raft::AppendEntriesRequest};
use quorate_net::transport::memory::Network;
use quorate_storage::{DiskStorage, Faults, MemoryStorage, Options, StateEngine, Storage, Write};
use std::{ops::Range, sync::Arc, time::Duration};

const GROUP: GroupId = GroupId(3);
const ROWS: usize = 40;
/// The last entry of the snapshot. Its term is the sender's.
const LAST: Position = Position { term: 2, index: 9 };
const FIRST: TransferId = TransferId { term: 2, number: 1 };

/// The chunks of a snapshot with [`ROWS`] rows of the kind `z`, which no state reads.
struct Snapshot {
    chunks: Vec<Bytes>,
    applied: Applied,
    sum: Option<RowSum>,
}

impl Snapshot {
    async fn new() -> Self {
        let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
        let row = |n: usize| ([keys::prefix(GROUP, 0), format!("z{n:02}").into()].concat(), Some(vec![7; 100].into()));
        storage.write(Write::State((0..ROWS).map(row).collect())).await.unwrap();
        let machine = ShardMachine::open(GROUP, storage, Arc::new(Registry::default()), 100).unwrap();
        machine.apply(blanks(LAST.term, 0..LAST.index + 1)).unwrap();
        machine.checkpoint().await.unwrap();
        let mut source = machine.snapshot().await.unwrap().unwrap();
        let chunks = std::iter::from_fn(|| source.next_chunk(1_000).unwrap()).collect();
        Self { chunks, applied: source.applied(), sum: source.sum() }
    }

    fn end(&self, transfer: u64) -> SnapshotEnd {
        let (last_log_id, membership) = progress(&self.applied).unwrap();
        SnapshotEnd { transfer, chunks: self.chunks.len() as u32, vote: vote(), last_log_id, membership }
    }

    fn piece(&self, transfer: TransferId, chunk: usize) -> Request {
        let at = Place { chunk: chunk as u32, offset: 0 };
        Request::Piece { transfer, at, bytes: compress(&self.chunks[chunk]).unwrap(), is_last: true }
    }

    fn last_request(&self, transfer: TransferId) -> Request {
        Request::End { transfer, end: self.end(0), sum: self.sum }
    }

    async fn send(&self, replica: &Group, transfer: TransferId, chunks: Range<usize>) {
        for chunk in chunks {
            let next = Place { chunk: chunk as u32 + 1, offset: 0 };
            assert_eq!(ask(replica, self.piece(transfer, chunk)).await, Reply::Expects(next));
        }
    }

    async fn send_all(&self, replica: &Group, transfer: TransferId) {
        self.send(replica, transfer, 0..self.chunks.len()).await;
    }
}

fn vote() -> VoteOf<Types> {
    Vote::new_committed(LAST.term, NODES[0].0)
}

fn blanks(term: u64, indexes: Range<u64>) -> Vec<CommittedEntry> {
    indexes.map(|index| CommittedEntry { position: Position { term, index }, kind: EntryKind::Blank }).collect()
}

async fn ask(replica: &Group, request: Request) -> Reply {
    replica.incoming.answer(request).await
}

/// Appends blank entries of a term after `prev`, and commits up to `commit`.
async fn append(replica: &Group, term: u64, indexes: Range<u64>, prev: Option<LogId>, commit: Option<LogId>) -> bool {
    let entries = indexes.map(|index| Entry::new(at(term, index), EntryPayload::Blank)).collect();
    let vote = Vote::new_committed(term, NODES[0].0);
    let request = AppendEntriesRequest::<Types> { vote, prev_log_id: prev, entries, leader_commit: commit };
    let answer = replica.handle(RpcKind::Append, encode(&request).unwrap().into()).await;
    answer.is_ok_and(|answer| decode::<Appended>(&answer).unwrap().response == AppendResponse::Success)
}

async fn receiver(storage: &Arc<dyn Storage>) -> Arc<Group> {
    start_on(&Network::new(), NODES[1], storage.clone()).await
}

fn in_memory() -> (Arc<dyn Storage>, Faults) {
    let faults = Faults::armed();
    (Arc::new(MemoryStorage::with_faults(&Options::default(), faults.clone())), faults)
}

/// The rows of the snapshot in the present generation.
fn rows(storage: &dyn Storage) -> usize {
    let prefix = keys::prefix(GROUP, read_generation(storage, GROUP).unwrap());
    storage.scan(&[&prefix[..], b"z"].concat(), &[&prefix[..], keys::END].concat(), usize::MAX).unwrap().len()
}

async fn until(reason: &str, holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(PATIENCE, wait).await.expect(reason);
}

#[tokio::test(flavor = "multi_thread")]
async fn second_transfer_does_not_touch_the_rows_of_an_installation() {
    let snapshot = Snapshot::new().await;
    for state_engine in [StateEngine::Runs, StateEngine::Sled] {
        let (dir, faults, options) = (tempfile::tempdir().unwrap(), Faults::armed(), Options::default());
        let store = DiskStorage::open_with_faults(dir.path(), &Options { state_engine, ..options }, faults.clone());
        let storage: Arc<dyn Storage> = Arc::new(store.unwrap());
        let replica = receiver(&storage).await;
        snapshot.send_all(&replica, FIRST).await;
        faults.hold_state();
        // The connection is reset while the switch waits for the disk.
        tokio::select! {
            reply = ask(&replica, snapshot.last_request(FIRST)) => assert_eq!(reply, Reply::Busy),
            () = until("the switch is written", || faults.is_holding()) => {}
        }
        until("the switch is written", || faults.is_holding()).await;
        let mut again = Box::pin(ask(&replica, snapshot.piece(TransferId { number: 2, ..FIRST }, 0)));
        assert_eq!(again.as_mut().now_or_never(), None, "it waits for the installation");
        faults.release();
        // A busy machine may refuse it.
        let _ = again.await;
        replica.raft.wait(Some(PATIENCE)).applied_index(Some(LAST.index), "it is installed").await.unwrap();
        snapshot.send(&replica, TransferId { number: 3, ..FIRST }, 0..1).await;
        assert!(replica.delete_broken_transfer(Duration::ZERO).await.unwrap());
        assert_eq!(rows(&*storage), ROWS, "{state_engine:?}");
    }
}

#[tokio::test]
async fn snapshot_that_is_not_whole_is_not_used() {
    let snapshot = Snapshot::new().await;
    let staged = |key: &str| [keys::prefix(GROUP, 1), key.into()].concat();
    let changed = Some(Bytes::from_static(b"other"));
    let damages = [vec![(staged("z07"), None)], vec![(staged("z07"), changed.clone())], vec![(staged("zz"), changed)]];
    let mut ends: Vec<_> = damages.into_iter().map(|damage| (damage, snapshot.end(0))).collect();
    ends.push((Vec::new(), SnapshotEnd { last_log_id: Some(at(2, 10)), ..snapshot.end(0) }));
    // The sum is optional.
    for ((damage, end), sum) in ends.into_iter().flat_map(|end| [(end.clone(), snapshot.sum), (end, None)]) {
        let (storage, _) = in_memory();
        let replica = receiver(&storage).await;
        snapshot.send_all(&replica, FIRST).await;
        storage.write(Write::State(damage)).await.unwrap();
        let reply = ask(&replica, Request::End { transfer: FIRST, end, sum }).await;
        assert!(matches!(&reply, Reply::Refused(why) if why.contains("the received snapshot")), "{reply:?}");
        assert_eq!(read_generation(&*storage, GROUP).unwrap(), 0);
        assert!(!has_rows_from(&*storage, GROUP, 0).unwrap(), "the staged rows are deleted");

        let next = TransferId { number: 2, ..FIRST };
        snapshot.send_all(&replica, next).await;
        assert_eq!(ask(&replica, snapshot.last_request(next)).await, Reply::Ended(vote()));
        assert_eq!(rows(&*storage), ROWS);
    }
}

#[tokio::test]
async fn transfer_continues_after_repeated_requests_and_a_restart_of_its_receiver() {
    let (snapshot, (storage, _)) = (Snapshot::new().await, in_memory());
    let replica = receiver(&storage).await;
    snapshot.send(&replica, FIRST, 0..2).await;
    let third = Reply::Expects(Place { chunk: 2, offset: 0 });
    assert_eq!(ask(&replica, snapshot.piece(FIRST, 0)).await, third, "a late request");
    let earlier = ask(&replica, snapshot.piece(TransferId { term: 1, number: 7 }, 0)).await;
    assert_eq!(earlier, Reply::Refused("a later transfer has begun".into()));
    replica.shutdown().await;
    replica.released().await;

    let replica = receiver(&storage).await;
    assert_eq!(ask(&replica, snapshot.piece(FIRST, 1)).await, third, "its reply was lost");
    snapshot.send(&replica, FIRST, 2..snapshot.chunks.len()).await;
    for _ in 0..2 {
        assert_eq!(ask(&replica, snapshot.last_request(FIRST)).await, Reply::Ended(vote()));
    }
    assert_eq!(rows(&*storage), ROWS);
}

#[tokio::test]
async fn stopped_replica_is_released_only_after_its_installation() {
    let (snapshot, (storage, faults)) = (Snapshot::new().await, in_memory());
    let replica = receiver(&storage).await;
    snapshot.send_all(&replica, FIRST).await;
    assert!(append(&replica, LAST.term, 0..0, None, None).await, "its vote is stored");
    faults.hold();
    tokio::select! {
        reply = ask(&replica, snapshot.last_request(FIRST)) => panic!("it is held: {reply:?}"),
        () = until("the installation writes", || faults.is_holding()) => {}
    }
    replica.shutdown().await;
    assert_eq!(replica.released().now_or_never(), None);
    faults.release();
    replica.released().await;
    assert_eq!(rows(&*storage), ROWS);
}

#[tokio::test]
async fn snapshot_that_the_log_covers_is_acknowledged_only_when_that_log_is_durable() {
    let (snapshot, (storage, faults)) = (Snapshot::new().await, in_memory());
    let replica = receiver(&storage).await;
    snapshot.send_all(&replica, FIRST).await;
    assert!(append(&replica, LAST.term, 0..0, None, None).await, "its vote is stored");
    faults.hold();
    tokio::select! {
        _ = append(&replica, LAST.term, 0..12, None, Some(at(LAST.term, 11))) => panic!("it is held"),
        () = until("the entries are applied", || replica.lag().applied_index == 11) => {}
    }
    assert_eq!(ask(&replica, snapshot.last_request(FIRST)).await, Reply::Busy);
    faults.release();
    assert_eq!(ask(&replica, snapshot.last_request(FIRST)).await, Reply::Ended(vote()));
    assert!(!has_rows_from(&*storage, GROUP, 1).unwrap(), "the snapshot was not needed");
}

#[tokio::test]
async fn snapshot_whose_last_entry_is_in_the_log_only_commits_that_entry() {
    let (snapshot, (storage, _)) = (Snapshot::new().await, in_memory());
    let replica = receiver(&storage).await;
    snapshot.send_all(&replica, FIRST).await;
    assert!(append(&replica, LAST.term, 0..LAST.index + 3, None, None).await);
    assert_eq!(ask(&replica, snapshot.last_request(FIRST)).await, Reply::Ended(vote()));
    until("the entries are applied", || replica.machine.applied().position == Some(LAST)).await;
    assert!(!has_rows_from(&*storage, GROUP, 1).unwrap(), "the snapshot was not needed");
}

#[tokio::test]
async fn no_entry_is_applied_ahead_of_an_installation() {
    let (snapshot, (storage, faults)) = (Snapshot::new().await, in_memory());
    let replica = receiver(&storage).await;
    snapshot.send_all(&replica, FIRST).await;
    assert!(append(&replica, LAST.term, 0..2, None, None).await);
    faults.hold();
    tokio::select! {
        _ = append(&replica, LAST.term, 2..4, Some(at(LAST.term, 1)), None) => panic!("it is held"),
        () = until("the entries are written", || faults.is_holding()) => {}
    }
    assert_eq!(ask(&replica, snapshot.last_request(FIRST)).await, Reply::Busy);
    let next = Position { index: LAST.index + 1, ..LAST };
    let commit = Some(at(next.term, next.index));
    let mut later =
        Box::pin(append(&replica, LAST.term, next.index..next.index + 1, Some(at(LAST.term, LAST.index)), commit));
    let is_committed = async {
        while replica.raft.with_raft_state(|state| state.local_committed().copied()).await != Ok(commit) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::select! {
        _ = &mut later => panic!("it is held"),
        waited = tokio::time::timeout(PATIENCE, is_committed) => waited.expect("the later entry is committed"),
    }
    assert!(replica.machine.applied().position < Some(LAST));
    faults.release();
    assert_eq!(ask(&replica, snapshot.last_request(FIRST)).await, Reply::Ended(vote()));
    assert!(later.await);
    until("the later entry is applied", || replica.machine.applied().position == Some(next)).await;
    assert_eq!(rows(&*storage), ROWS);
}

#[tokio::test]
async fn entries_with_a_gap_are_neither_appended_nor_applied() {
    let (storage, _) = in_memory();
    let replica = receiver(&storage).await;
    assert!(append(&replica, 1, 0..2, None, None).await);
    assert!(!append(&replica, 1, 3..5, Some(at(1, 1)), None).await);
    assert_eq!(storage.group(GROUP).entries, 0..2);

    let machine = ShardMachine::open(GroupId(4), storage, Arc::new(Registry::default()), 100).unwrap();
    machine.apply(blanks(1, 0..2)).unwrap();
    for index in [1, 3] {
        let refused = machine.apply(blanks(1, index..index + 1)).unwrap_err().to_string();
        assert!(refused.contains("the log of group 4 is corrupt"), "{refused}");
    }
}

#[tokio::test]
async fn checkpoint_neither_waits_for_a_transfer_nor_changes_it() {
    let machine = ShardMachine::open(GROUP, in_memory().0, Arc::new(Registry::default()), 100).unwrap();
    machine.apply(blanks(LAST.term, 0..LAST.index + 1)).unwrap();
    machine.checkpoint().await.unwrap();
    let mut source = machine.snapshot().await.unwrap().unwrap();
    machine.apply(blanks(LAST.term, LAST.index + 1..200)).unwrap();
    tokio::time::timeout(PATIENCE, machine.checkpoint()).await.expect("it does not wait").unwrap();

    let copy = ShardMachine::open(GROUP, in_memory().0, Arc::new(Registry::default()), 100).unwrap();
    let mut sink = copy.receive().await.unwrap();
    while let Some(chunk) = source.next_chunk(1).unwrap() {
        sink.put(chunk).await.unwrap();
    }
    copy.install(sink, source.applied()).await.unwrap();
    assert_eq!(copy.position(), Some(LAST));
}

#[tokio::test]
async fn checkpoint_is_completed_if_its_caller_stops_waiting() {
    let (storage, faults) = in_memory();
    let machine = ShardMachine::open(GROUP, storage, Arc::default(), 8).unwrap();
    machine.apply(blanks(1, 0..3)).unwrap();
    faults.hold();
    tokio::select! {
        written = machine.checkpoint() => panic!("it is held: {written:?}"),
        () = until("the checkpoint writes", || faults.is_holding()) => {}
    }
    faults.release();
    assert_eq!(machine.checkpoint().await.unwrap(), machine.applied());
}
