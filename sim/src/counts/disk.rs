//! The real store in virtual time. The world stands still during a write, and learns of its end a fixed time later.

use crate::world_clock;
use bytes::Bytes;
use quorate_entity::GroupId;
use quorate_storage::{
    DiskSpace, DiskStorage, Done, EntryRecord, Error, GroupState, Options, StateChanges, StateRead, Storage, Write,
};
use std::{fs, ops::Range, path::Path, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, sleep_until},
};

const SYNC_TAKES: Duration = Duration::from_millis(1);
/// Longer than any merge waits for further runs.
const BURST_ENDS_AFTER: Duration = Duration::from_secs(600);
/// One look can miss a merge, because valgrind lets a thread sleep while another one runs.
const QUIET_LOOKS: u32 = 10;

struct Store {
    real: DiskStorage,
    written: mpsc::UnboundedSender<(Instant, Done)>,
}

/// A store whose syncs overlap.
pub fn open(dir: &Path) -> Arc<dyn Storage> {
    let (store, mut waiting) = Store::open(dir);
    tokio::spawn(async move {
        while let Some((at, done)) = waiting.recv().await {
            sleep_until(at + SYNC_TAKES).await;
            done(Ok(()));
        }
    });
    store
}

/// A store that syncs like the journal: a write that arrives during a sync waits for the next one.
pub fn open_with_serial_syncs(dir: &Path, sync_takes: watch::Receiver<Duration>) -> Arc<dyn Storage> {
    let (store, mut waiting) = Store::open(dir);
    tokio::spawn(async move {
        let mut writes = Vec::new();
        while waiting.recv_many(&mut writes, usize::MAX).await > 0 {
            let time = *sync_takes.borrow();
            // A sleep takes until the next tick of the timer, even if its time has passed.
            if !time.is_zero() {
                sleep(time).await;
            }
            for (_, done) in writes.drain(..) {
                done(Ok(()));
            }
        }
    });
    store
}

/// Runs the merges that wait for the end of a burst of writes, so that they count. In virtual time, only a write wakes the
/// thread that merges.
pub fn end_bursts(stores: &[Arc<dyn Storage>]) {
    world_clock::look_ahead(BURST_ENDS_AFTER);
    for store in stores {
        store.write_blocking(Write::State(vec![(b"no key".to_vec(), None)])).expect("the disk takes a write");
    }
    wait_for_merges();
    world_clock::follow();
}

/// A store merges its files in real time. Waits until this thread is the only one that runs or waits for a disk.
fn wait_for_merges() {
    let is_busy = |thread: &fs::DirEntry| {
        fs::read_to_string(thread.path().join("stat")).is_ok_and(|stat| stat.contains(") R ") || stat.contains(") D "))
    };
    let mut quiet_looks = 0;
    while quiet_looks < QUIET_LOOKS {
        std::thread::sleep(Duration::from_millis(100));
        let busy = fs::read_dir("/proc/self/task").expect("Linux lists threads").flatten().filter(is_busy).count();
        quiet_looks = if busy <= 1 { quiet_looks + 1 } else { 0 };
    }
}

impl Store {
    /// The receiver gets each write that has ended, with its time.
    fn open(dir: &Path) -> (Arc<Self>, mpsc::UnboundedReceiver<(Instant, Done)>) {
        let (written, waiting) = mpsc::unbounded_channel();
        let real = DiskStorage::open(dir, &Options::default()).expect("the store opens");
        (Arc::new(Self { real, written }), waiting)
    }

    /// Waits in real time for the write that `submit` begins, and calls `done` later, in virtual time.
    fn wait_for(&self, submit: impl FnOnce(Done), done: Done) {
        let (ended, result) = std::sync::mpsc::sync_channel(1);
        submit(Box::new(move |result| drop(ended.send(result))));
        result.recv().expect("the store answers").expect("the disk takes a write");
        // The receiver ends only with the runtime.
        let _ = self.written.send((Instant::now(), done));
    }
}

impl Storage for Store {
    fn submit(&self, write: Write, done: Done) {
        self.wait_for(|ended| self.real.submit(write, ended), done);
    }

    fn submit_state(&self, changes: Box<dyn StateChanges>, done: Done) {
        self.wait_for(|ended| self.real.submit_state(changes, ended), done);
    }

    fn write_blocking(&self, write: Write) -> Result<(), Error> {
        self.real.write_blocking(write)
    }

    fn group(&self, group: GroupId) -> GroupState {
        self.real.group(group)
    }

    fn entries(&self, group: GroupId, range: Range<u64>) -> Result<Vec<EntryRecord>, Error> {
        self.real.entries(group, range)
    }

    fn outdated(&self, group: GroupId) -> Option<u64> {
        self.real.outdated(group)
    }

    fn space(&self) -> &DiskSpace {
        self.real.space()
    }

    fn pin(&self, group: GroupId) -> Arc<dyn StateRead> {
        self.real.pin(group)
    }

    fn format(&self) -> Option<u16> {
        self.real.format()
    }

    fn raise_format(&self, format: u16) -> Result<(), Error> {
        self.real.raise_format(format)
    }
}

impl StateRead for Store {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.real.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        self.real.scan(start, end, limit)
    }
}
