//! Runs openraft's conformance suite on this log store and on a shard's machine, with both storages.

use crate::{
    replica::{Registry, ShardMachine},
    replication::{
        Applied, CommittedEntry, EntryKind, Group, Machine, Options, PeerClient, Position, SnapshotSink,
        SnapshotSource,
        log_store::LogStore,
        state_machine::StateMachine,
        types::{Types, to_record},
    },
};
use bytes::Bytes;
use futures::future::BoxFuture;
use openraft::{
    StorageError,
    testing::log::{StoreBuilder, Suite},
};
use quorate_entity::{ClusterId, GroupId, NodeId};
use quorate_net::transport::{Class, Counterpart, Handler, memory::Network};
use quorate_storage as storage;
use quorate_storage::{
    DiskSpace, DiskStorage, Done, EntryRecord, Error, GroupState, MemoryStorage, StateRead, Storage, Write,
};
use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio_util::task::TaskTracker;

const CACHE_BYTES: usize = 1 << 20;

/// A store that panics on the next append after `breaks` is set, inside openraft's core.
struct Fragile {
    store: MemoryStorage,
    breaks: AtomicBool,
}

impl Storage for Fragile {
    fn submit(&self, write: Write, done: Done) {
        let is_entry = matches!(write, Write::Append { .. });
        assert!(!is_entry || !self.breaks.load(Ordering::SeqCst), "broken on purpose");
        self.store.submit(write, done);
    }

    fn group(&self, group: GroupId) -> GroupState {
        self.store.group(group)
    }

    fn entries(&self, group: GroupId, range: Range<u64>) -> Result<Vec<EntryRecord>, Error> {
        self.store.entries(group, range)
    }

    fn space(&self) -> &DiskSpace {
        self.store.space()
    }

    fn outdated(&self, group: GroupId) -> Option<u64> {
        self.store.outdated(group)
    }

    fn pin(&self, group: GroupId) -> Arc<dyn StateRead> {
        self.store.pin(group)
    }
}

impl StateRead for Fragile {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.store.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        self.store.scan(start, end, limit)
    }
}

/// A node without peers receives no requests.
struct Nobody;

impl Handler for Nobody {
    fn handle(&self, _: NodeId, _: Class, _: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async { Err("nobody is here".into()) })
    }

    fn introduce(&self, _: Counterpart, _: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async { Err("nobody is here".into()) })
    }
}

#[tokio::test]
async fn a_replica_whose_core_panics_has_stopped_and_does_not_linger() {
    let (id, me) = (GroupId(3), NodeId(1));
    let storage = Arc::new(Fragile { store: MemoryStorage::new(), breaks: AtomicBool::new(false) });
    let transport = Network::new().join("a", "a:1", Arc::new(Nobody));
    let peers = PeerClient { transport, cluster: ClusterId(7) };
    let machine = ShardMachine::open(id, storage.clone(), Arc::new(Registry::default()), 100).unwrap();
    let options = Options::default();
    let alive = TaskTracker::new().token();
    let group = Group::open(id, me, &options, peers, storage.clone(), Arc::new(machine), alive).await.unwrap();
    group.initialize(&[me]).await.unwrap();
    let mut leadership = group.leadership();
    leadership.wait_for(|now| now.is_me).await.unwrap();
    storage.breaks.store(true, Ordering::SeqCst);
    let command = Bytes::from_static(&[crate::replication::COMMAND_TAG]);
    if let Ok(proposed) = group.propose(command).await {
        assert!(proposed.done().await.is_err());
    }
    let why = tokio::time::timeout(Duration::from_secs(20), group.stopped()).await.expect("it tells");
    assert!(why.contains("panicked"), "{why}");
}

/// The suite applies entries with gaps between them, which a shard's machine refuses.
struct WithoutGaps(ShardMachine);

impl Machine for WithoutGaps {
    fn applied(&self) -> Applied {
        self.0.applied()
    }

    fn apply(&self, entries: Vec<CommittedEntry>) -> Result<Vec<Bytes>, Error> {
        let apply = |entry: CommittedEntry| {
            let Position { term, index } = entry.position;
            let gap = self.0.position().map_or(index, |last| last.index + 1)..index;
            let blanks = gap.map(|index| CommittedEntry { position: Position { term, index }, kind: EntryKind::Blank });
            Ok(self.0.apply(blanks.chain([entry]).collect())?.pop().unwrap())
        };
        entries.into_iter().map(apply).collect()
    }

    fn checkpoint(&self) -> BoxFuture<'static, Result<Applied, Error>> {
        self.0.checkpoint()
    }

    fn snapshot(&self) -> BoxFuture<'static, Result<Option<Box<dyn SnapshotSource>>, Error>> {
        self.0.snapshot()
    }

    fn receive(&self) -> BoxFuture<'static, Result<Box<dyn SnapshotSink>, Error>> {
        self.0.receive()
    }

    fn install(&self, received: Box<dyn SnapshotSink>, applied: Applied) -> BoxFuture<'static, Result<(), Error>> {
        self.0.install(received, applied)
    }
}

fn parts(storage: Arc<dyn Storage>) -> (LogStore, StateMachine) {
    let group = GroupId(3);
    let log = LogStore::open(group, storage.clone(), CACHE_BYTES, CACHE_BYTES, TaskTracker::new().token()).unwrap();
    let machine = ShardMachine::open(group, storage, Arc::new(Registry::default()), 100).unwrap();
    (log, StateMachine::new(Arc::new(WithoutGaps(machine)), Vec::new()))
}

struct OnMemory;

impl StoreBuilder<Types, LogStore, StateMachine, ()> for OnMemory {
    async fn build(&self) -> Result<((), LogStore, StateMachine), StorageError<Types>> {
        let (log, machine) = parts(Arc::new(MemoryStorage::new()));
        Ok(((), log, machine))
    }
}

struct OnSled;

impl StoreBuilder<Types, LogStore, StateMachine, tempfile::TempDir> for OnSled {
    async fn build(&self) -> Result<(tempfile::TempDir, LogStore, StateMachine), StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let storage = DiskStorage::open(dir.path(), &storage::Options::default()).unwrap();
        let (log, machine) = parts(Arc::new(storage));
        Ok((dir, log, machine))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_store_passes_the_conformance_suite_on_memory() {
    Suite::test_all(OnMemory).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_store_passes_the_conformance_suite_on_sled() {
    Suite::test_all(OnSled).await.unwrap();
}

#[test]
fn entries_become_records_and_come_back() {
    use crate::replication::types::{Command, from_record, log_id};
    use openraft::{EntryPayload, entry::RaftEntry};
    let id = log_id(Position { term: 3, index: 9 });
    let command = Command(bytes::Bytes::from_static(&[crate::replication::COMMAND_TAG, 7, 7]));
    for payload in [EntryPayload::Blank, EntryPayload::Normal(command)] {
        let entry = crate::replication::types::Entry::new(id, payload);
        assert_eq!(from_record(to_record(&entry).unwrap()).unwrap(), entry);
    }
    let foreign = storage::EntryRecord { index: 1, term: 1, payload: bytes::Bytes::from_static(&[99]) };
    assert!(from_record(foreign).is_err(), "a record of an unknown kind is refused");
}

#[tokio::test]
async fn journal_gets_compressed_entries_and_raft_reads_them_and_plain_ones_whole() {
    use crate::replication::types::{Command, Entry, from_record, log_id};
    use openraft::{EntryPayload, RaftLogReader, entry::RaftEntry, storage::RaftLogStorageExt};
    let dir = tempfile::tempdir().unwrap();
    let storage = Arc::new(DiskStorage::open(dir.path(), &storage::Options::default()).unwrap());
    let command = Command(vec![crate::replication::COMMAND_TAG; 5000].into());
    let entries =
        [0, 1].map(|index| Entry::new(log_id(Position { term: 1, index }), EntryPayload::Normal(command.clone())));
    // The formats before 4 have large entries without compression.
    let plain = storage::EntryRecord { index: 0, term: 1, payload: command.0.clone() };
    let append = storage::Write::Append { group: GroupId(3), entries: vec![plain] };
    (&*storage as &dyn Storage).write(append).await.unwrap();
    parts(storage.clone()).0.blocking_append([entries[1].clone()]).await.unwrap();
    assert_eq!(parts(storage.clone()).0.try_get_log_entries(..).await.unwrap(), entries);

    let [plain, mut compressed] = storage.entries(GroupId(3), 0..2).unwrap().try_into().unwrap();
    assert_eq!(plain.payload, command.0);
    assert!(compressed.payload.starts_with(b"\x03QLZ4") && compressed.payload.len() < 100);
    compressed.payload.truncate(20);
    assert_eq!(from_record(compressed).unwrap_err().to_string(), "entry 1 cannot be decompressed");
}
