//! A store for tests that count reads and writes, or act during a read.

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_entity::GroupId;
use quorate_storage::{DiskSpace, Done, EntryRecord, Error, GroupState, MemoryStorage, StateRead, Storage, Write};
use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

type Action = Box<dyn FnOnce() + Send>;

pub struct ObservedStorage {
    store: MemoryStorage,
    pub writes: AtomicUsize,
    /// The first key of each scan.
    pub scans: Mutex<Vec<Vec<u8>>>,
    /// It runs before the next scan.
    pub before_scan: Mutex<Option<Action>>,
    /// While it is true, new pins are revoked at once.
    pub revokes_pins: AtomicBool,
}

struct Revoked;

impl ObservedStorage {
    pub fn new() -> Arc<Self> {
        let (writes, scans, before_scan, revokes_pins) = Default::default();
        Arc::new(Self { store: MemoryStorage::new(), writes, scans, before_scan, revokes_pins })
    }
}

impl Storage for ObservedStorage {
    fn submit(&self, write: Write, done: Done) {
        self.writes.fetch_add(1, Ordering::Relaxed);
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
        if self.revokes_pins.load(Ordering::Relaxed) { Arc::new(Revoked) } else { self.store.pin(group) }
    }
}

impl StateRead for ObservedStorage {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.store.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        self.scans.lock().push(start.to_vec());
        let action = self.before_scan.lock().take();
        if let Some(action) = action {
            action();
        }
        self.store.scan(start, end, limit)
    }
}

impl StateRead for Revoked {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, Error> {
        Err(Error::Refused { detail: "the pin is revoked".into() })
    }

    fn scan(&self, _: &[u8], _: &[u8], _: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        Err(Error::Refused { detail: "the pin is revoked".into() })
    }
}
