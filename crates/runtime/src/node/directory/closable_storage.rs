//! A store that can be closed while handles of its node still exist, so that its directory can be opened again.

use bytes::Bytes;
use parking_lot::RecursiveRwLock;
use quorate_entity::GroupId;
use quorate_storage::{
    DiskSpace, Done, EntryRecord, Error, GroupState, PurgeStep, StateChanges, StateRead, Storage, Write,
};
use std::{ops::Range, sync::Arc};

/// Passes all calls to a store until it is closed. After that, reads and writes fail.
pub(super) struct ClosableStorage {
    open: RecursiveRwLock<Option<Arc<dyn Storage>>>,
    space: DiskSpace,
}

impl ClosableStorage {
    pub fn new(storage: Arc<dyn Storage>) -> Self {
        Self { space: storage.space().clone(), open: RecursiveRwLock::new(Some(storage)) }
    }

    /// Blocks until the queued writes are complete and the directory is released.
    pub fn close(&self) {
        // Dropped without the lock, because the callbacks of the queued writes may use this store.
        let storage = self.open.write().take();
        drop(storage);
    }

    fn with<T>(&self, call: impl FnOnce(&dyn Storage) -> T) -> Result<T, Error> {
        self.open.read().as_deref().map(call).ok_or_else(closed)
    }
}

impl StateRead for ClosableStorage {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.with(|storage| storage.get(key))?
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        self.with(|storage| storage.scan(start, end, limit))?
    }
}

impl Storage for ClosableStorage {
    fn submit(&self, write: Write, done: Done) {
        match self.open.read().as_deref() {
            Some(storage) => storage.submit(write, done),
            None => done(Err(closed())),
        }
    }

    fn submit_state(&self, changes: Box<dyn StateChanges>, done: Done) {
        match self.open.read().as_deref() {
            Some(storage) => storage.submit_state(changes, done),
            None => done(Err(closed())),
        }
    }

    fn write_blocking(&self, write: Write) -> Result<(), Error> {
        self.with(|storage| storage.write_blocking(write))?
    }

    fn group(&self, group: GroupId) -> GroupState {
        self.with(|storage| storage.group(group)).unwrap_or_default()
    }

    fn entries(&self, group: GroupId, range: Range<u64>) -> Result<Vec<EntryRecord>, Error> {
        self.with(|storage| storage.entries(group, range))?
    }

    fn outdated(&self, group: GroupId) -> Option<u64> {
        self.with(|storage| storage.outdated(group)).ok()?
    }

    fn may_keep_more(&self) -> bool {
        self.with(|storage| storage.may_keep_more()).unwrap_or(false)
    }

    fn space(&self) -> &DiskSpace {
        &self.space
    }

    fn pin(&self, group: GroupId) -> Arc<dyn StateRead> {
        let pin = self.with(|storage| storage.pin(group));
        pin.unwrap_or_else(|_| Arc::new(Self { open: RecursiveRwLock::new(None), space: self.space.clone() }))
    }

    fn format(&self) -> Option<u16> {
        self.with(|storage| storage.format()).ok()?
    }

    fn raise_format(&self, format: u16) -> Result<(), Error> {
        self.with(|storage| storage.raise_format(format))?
    }

    fn purge(&self, step: PurgeStep, done: Done) {
        match self.open.read().as_deref() {
            Some(storage) => storage.purge(step, done),
            None => done(Err(closed())),
        }
    }
}

fn closed() -> Error {
    Error::Poisoned { detail: "the node has stopped".into() }
}
