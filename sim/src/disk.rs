//! A node's disk. Writes become durable some virtual time after they were queued, and a crash loses the others.
//!
//! As on a real disk, the journal and the state store have a queue each, so either can overtake the other.

use crate::counters;
use bytes::Bytes;
use bytesize::ByteSize;
use parking_lot::Mutex;
use quorate_entity::GroupId;
use quorate_storage::{
    DiskSpace, Done, EntryRecord, Error, FORMAT, GroupState, MemoryStorage, Options, PurgeStep, StateChange, StateRead,
    Steps, Storage, Write,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

/// Log numbers from here on belong to no group. See [`Logs`].
const SPARE_LOGS: u16 = 2_000;
/// The share of a node's runs in which its disk loses one row of a snapshot, and the chunks that it may be in.
const LOSES_ROW: (f64, Range<u32>) = (0.15, 0..100);
const ROW_IS_LOST: &str = "disk loses a row of a snapshot";
const ROW_BY_ROW: &str = "disk deletes old generations row by row";
const DROPS_STAGED: &str = "disk drops the files of a broken transfer";
const KEEPS_MORE: &str = "disk keeps a longer journal for a replica";
/// The entries of a group that a short journal keeps, and those that it keeps while a replica lacks them.
const SHORT_JOURNAL: [u64; 2] = [64, 1_024];

/// The time that a flush takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Speed {
    Usual,
    Slow,
    /// Longer than the timeouts of Raft.
    VerySlow,
    /// No flush ends.
    Stalled,
}

/// The speed of each queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Speeds {
    pub journal: Speed,
    pub state: Speed,
}

impl Speeds {
    pub const USUAL: Self = Self { journal: Speed::Usual, state: Speed::Usual };
}

/// A disk that outlives its node's crashes.
pub struct Disk {
    store: Arc<Store>,
    speeds: watch::Sender<Speeds>,
    random: StdRng,
}

/// The store of one run of a node.
pub struct Store {
    journal: MemoryStorage,
    state: MemoryStorage,
    state_steps: Weak<Mutex<Steps>>,
    logs: Arc<Mutex<Logs>>,
    purge: Mutex<Purge>,
    kind: Kind,
    /// Number of chunks of snapshots that are stored whole before one loses a row.
    whole_chunks: Mutex<Option<u32>>,
    /// The time of the first checkpoint that was requested since the last write of state, and the number of requests.
    waiting_checkpoints: Mutex<Option<(Instant, u32)>>,
}

#[derive(Clone, Copy)]
struct Kind {
    /// False for a store that refuses [`PurgeStep::DeleteBelow`] and [`PurgeStep::DeleteRange`], as sled does.
    drops_files: bool,
    /// True if entries become outdated by their number, and not only by a purge.
    has_short_journal: bool,
}

/// The number under which the journal has each group's log. A store in memory cannot forget a log, so a forgotten log is
/// replaced by an unused one.
#[derive(Default, Clone)]
struct Logs {
    moved: BTreeMap<GroupId, GroupId>,
    used: u16,
}

/// The purge in progress. A store in memory has no segments, so this has the end of each log in the closed ones.
#[derive(Default)]
struct Purge {
    ends: BTreeMap<GroupId, u64>,
    is_expired: bool,
}

impl Disk {
    /// Creates an empty disk.
    pub fn new(seed: u64, has_short_journal: bool) -> Self {
        [ROW_IS_LOST, ROW_BY_ROW, DROPS_STAGED, KEEPS_MORE].into_iter().for_each(counters::declare);
        let (mut random, speeds) = (StdRng::seed_from_u64(seed), watch::Sender::new(Speeds::USUAL));
        let kind = Kind { drops_files: seed.is_multiple_of(2), has_short_journal };
        let store = Store::open(None, kind, &speeds, &mut random);
        Self { store, speeds, random }
    }

    pub fn store(&self) -> Arc<Store> {
        self.store.clone()
    }

    pub fn set_speeds(&self, speeds: Speeds) {
        self.speeds.send_if_modified(|old| std::mem::replace(old, speeds) != speeds);
    }

    /// Discards unflushed writes. The old store returns errors from now on.
    pub fn cut_power(&mut self) {
        self.store = Store::open(Some(&self.store), self.store.kind, &self.speeds, &mut self.random);
    }

    /// Discards everything.
    pub fn wipe(&mut self) {
        self.store = Store::open(None, self.store.kind, &self.speeds, &mut self.random);
    }
}

impl Store {
    /// An empty store, or one with the durable writes of `crashed`.
    fn open(crashed: Option<&Self>, kind: Kind, speeds: &watch::Sender<Speeds>, random: &mut StdRng) -> Arc<Self> {
        let mut part = |crashed: Option<&MemoryStorage>, speed: fn(&Speeds) -> Speed| {
            let wake = Arc::new(Notify::new());
            let waker = wake.clone();
            let waker = Arc::new(move || waker.notify_one());
            let (store, steps) = match crashed {
                Some(crashed) => crashed.crash_stepped(waker),
                None => MemoryStorage::stepped(&options(), waker),
            };
            let steps = Arc::new(Mutex::new(steps));
            tokio::spawn(flush(steps.clone(), wake, speeds.subscribe(), speed, StdRng::from_rng(random)));
            (store, Arc::downgrade(&steps))
        };
        let (journal, _) = part(crashed.map(|store| &store.journal), |speeds| speeds.journal);
        let (state, state_steps) = part(crashed.map(|store| &store.state), |speeds| speeds.state);
        Arc::new(Self {
            journal,
            state,
            state_steps,
            logs: Arc::new(Mutex::new(crashed.map(|store| store.logs.lock().clone()).unwrap_or_default())),
            purge: Mutex::default(),
            kind,
            waiting_checkpoints: Mutex::default(),
            whole_chunks: Mutex::new(random.random_bool(LOSES_ROW.0).then(|| random.random_range(LOSES_ROW.1))),
        })
    }

    /// Notes the request for a checkpoint. Returns the age and the number of the requests that no write has followed.
    pub fn expect_checkpoint(&self) -> (Duration, u32) {
        let mut waiting = self.waiting_checkpoints.lock();
        let (since, count) = waiting.get_or_insert((Instant::now(), 0));
        *count += 1;
        (since.elapsed(), *count)
    }

    /// A chunk is written together with the number of stored chunks.
    fn may_lose_row(&self, changes: &mut Vec<StateChange>) {
        let [_, .., (last, _)] = &changes[..] else { return };
        let mut whole_chunks = self.whole_chunks.lock();
        let Some(left) = whole_chunks.filter(|_| last.starts_with(b"staged:")) else { return };
        *whole_chunks = left.checked_sub(1);
        if left == 0 {
            counters::count(ROW_IS_LOST);
            changes.remove(0);
        }
    }

    /// True if a row or a log entry has these bytes.
    pub fn contains(&self, bytes: &[u8]) -> bool {
        let has = |stored: &[u8]| stored.windows(bytes.len()).any(|part| part == bytes);
        let rows = self.scan(&[], &[u8::MAX; 8], usize::MAX).unwrap_or_default();
        let mut entries = groups().flat_map(|group| self.entries(group, 0..u64::MAX).unwrap_or_default());
        let is_in_frame = |payload: &[u8]| {
            quorate_storage::__private::lz4::decompress(&payload[1..]).is_some_and(|plain| has(&plain))
        };
        rows.iter().any(|(key, value)| has(key) || has(value))
            || entries.any(|entry| has(&entry.payload) || is_in_frame(&entry.payload))
    }

    /// The last entry in the segments that a purge is about to delete.
    fn expired(&self, group: GroupId) -> Option<u64> {
        let purge = self.purge.lock();
        let (end, present) = (purge.ends.get(&group).filter(|_| purge.is_expired)?, self.group(group).entries);
        (present.start..present.end.min(*end)).next_back()
    }

    fn log_of(&self, group: GroupId) -> GroupId {
        self.logs.lock().moved.get(&group).copied().unwrap_or(group)
    }

    /// Moves each group's vote to an unused log. The groups change over when all votes are durable.
    fn forget_logs(&self, groups: Vec<GroupId>, done: Done) {
        let mut moved = BTreeMap::new();
        for group in groups {
            let mut logs = self.logs.lock();
            let spare = GroupId(SPARE_LOGS + logs.used);
            logs.used += 1;
            drop(logs);
            if let Some(vote) = self.group(group).vote {
                self.journal.submit(Write::Vote { group: spare, vote }, Box::new(drop));
            }
            moved.insert(group, spare);
        }
        let logs = self.logs.clone();
        self.flush_journal(Box::new(move |flushed| {
            if flushed.is_ok() {
                logs.lock().moved.extend(moved);
            }
            done(flushed);
        }));
    }

    /// Deletes the rows of a range in one write.
    fn drop_files(&self, start: &[u8], end: &[u8], done: Done) {
        let rows = self.scan(start, end, usize::MAX).unwrap_or_default();
        self.state.submit(Write::State(rows.into_iter().map(|(key, _)| (key, None)).collect()), done);
    }

    fn flush_journal(&self, done: Done) {
        self.journal.submit(Write::Append { group: GroupId::CATALOG, entries: Vec::new() }, done);
    }
}

impl Storage for Store {
    fn submit(&self, mut write: Write, done: Done) {
        // An entry that is written again is in the open segment.
        if let Write::Append { group, entries } = &write
            && let Some((first, end)) = entries.first().zip(self.purge.lock().ends.get_mut(group))
        {
            *end = first.index.min(*end);
        }
        match &mut write {
            Write::State(changes) => {
                self.waiting_checkpoints.lock().take();
                self.may_lose_row(changes);
                return self.state.submit(write, done);
            }
            Write::Append { group, .. }
            | Write::Truncate { group, .. }
            | Write::Vote { group, .. }
            | Write::Purge { group, .. } => *group = self.log_of(*group),
        }
        self.journal.submit(write, done);
    }

    /// The caller has the only thread, so the write takes no time.
    fn write_blocking(&self, write: Write) -> Result<(), Error> {
        assert!(matches!(write, Write::State(_)), "the journal is never written with a blocked thread");
        let (done, written) = std::sync::mpsc::channel();
        self.submit(write, Box::new(move |result| drop(done.send(result))));
        while self.state_steps.upgrade().is_some_and(|steps| steps.lock().step()) {}
        written.try_recv().expect("all queued writes have ended")
    }

    fn group(&self, group: GroupId) -> GroupState {
        self.journal.group(self.log_of(group))
    }

    fn entries(&self, group: GroupId, range: Range<u64>) -> Result<Vec<EntryRecord>, Error> {
        self.journal.entries(self.log_of(group), range)
    }

    fn outdated(&self, group: GroupId) -> Option<u64> {
        let present = self.group(group).entries;
        let too_many = (present.start..present.end.saturating_sub(SHORT_JOURNAL[0])).next_back();
        self.expired(group).max(too_many.filter(|_| self.kind.has_short_journal))
    }

    fn may_keep_more(&self) -> bool {
        let fits = |group| {
            let present = self.group(group).entries;
            present.end - present.start < SHORT_JOURNAL[1]
        };
        let may = self.kind.has_short_journal && !self.purge.lock().is_expired && groups().all(fits);
        if may {
            counters::count(KEEPS_MORE);
        }
        may
    }

    fn space(&self) -> &DiskSpace {
        self.state.space()
    }

    fn pin(&self, group: GroupId) -> Arc<dyn StateRead> {
        self.state.pin(group)
    }

    fn format(&self) -> Option<u16> {
        Some(FORMAT)
    }

    fn purge(&self, step: PurgeStep, done: Done) {
        match step {
            PurgeStep::ForgetLogs(groups) => return self.forget_logs(groups, done),
            PurgeStep::CloseSegment => {
                let ends = groups().map(|group| (group, self.group(group).entries.end)).collect();
                *self.purge.lock() = Purge { ends, is_expired: false };
            }
            PurgeStep::ExpireSegments => self.purge.lock().is_expired = true,
            PurgeStep::DeleteSegments if groups().any(|group| self.expired(group).is_some()) => {
                return done(Err(Error::Refused { detail: "a group still needs old entries".into() }));
            }
            PurgeStep::DeleteSegments => *self.purge.lock() = Purge::default(),
            PurgeStep::RewriteState => return self.state.submit(Write::State(Vec::new()), done),
            PurgeStep::DeleteBelow(_) | PurgeStep::DeleteRange(_) if !self.kind.drops_files => {
                counters::count(ROW_BY_ROW);
                return done(Err(Error::Refused { detail: "this store has no files to drop".into() }));
            }
            PurgeStep::DeleteBelow(key) => return self.drop_files(&key[..2], &key, done),
            PurgeStep::DeleteRange(keys) => {
                counters::count(DROPS_STAGED);
                return self.drop_files(&keys.start, &keys.end, done);
            }
            step => panic!("the simulated disk does not know {step:?}"),
        }
        self.flush_journal(done);
    }
}

impl StateRead for Store {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.state.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        self.state.scan(start, end, limit)
    }
}

/// Flushes group after group, as a writer thread would, in virtual time.
async fn flush(
    steps: Arc<Mutex<Steps>>,
    wake: Arc<Notify>,
    mut speeds: watch::Receiver<Speeds>,
    speed: fn(&Speeds) -> Speed,
    mut random: StdRng,
) {
    while !steps.lock().is_closed() {
        if !steps.lock().is_waiting() {
            wake.notified().await;
            continue;
        }
        let now = speed(&speeds.borrow());
        let range_us = match now {
            Speed::Usual | Speed::Stalled => 80..=2_000,
            Speed::Slow => 20_000..=300_000,
            Speed::VerySlow => 300_000..=2_000_000,
        };
        tokio::time::sleep(Duration::from_micros(random.random_range(range_us))).await;
        // An error means that the disk is gone.
        let _ = speeds.wait_for(|speeds| speed(speeds) != Speed::Stalled).await;
        steps.lock().step();
    }
}

/// All groups that a world may have.
fn groups() -> impl Iterator<Item = GroupId> {
    (0..16).map(GroupId).chain([GroupId::CATALOG])
}

/// The queue limit is unreachable on purpose. A full queue blocks its caller, and here the same thread drains the
/// queue.
fn options() -> Options {
    Options { queue_writes_max: usize::MAX, queue_bytes_max: ByteSize::gib(64), ..Options::default() }
}
