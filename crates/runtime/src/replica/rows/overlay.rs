//! A write-back cache over the state store: changes since the last checkpoint are in memory, the rest is on disk.

mod changes;
mod detached;
pub mod first_event;
mod order;
mod pages;
mod row_counter;
mod spare;

pub use row_counter::RowCounter;

use super::{RowKind, decode, keys, scan::Pairs};
use crate::replica::integrity::running_hash::RunningHash;
use bytes::Bytes;
use changes::{Change, Changes, Checkpoint};
use quorate_entity::GroupId;
use quorate_storage::{Error, StateChange, StateChanges, StateRead, Storage};
use serde::de::DeserializeOwned;
use std::{collections::BTreeMap, sync::Arc};

pub struct Overlay {
    /// The running hash over all replicated rows.
    pub running_hash: RunningHash,
    storage: Arc<dyn Storage>,
    /// The data below the changes: the store, or a pin of it.
    reads: Arc<dyn StateRead>,
    group: GroupId,
    generation: u32,
    prefix: Vec<u8>,
    dirty: Changes,
    /// Changes submitted to the store. They may not be durable or readable there yet.
    flushing: Option<Arc<Changes>>,
    /// Number of checkpoints that have begun.
    checkpoints: u64,
    /// Exists during a resharding.
    tracked: Option<Tracked>,
}

/// The keys that the present log entry has changed.
struct Tracked {
    /// The first bytes of the keys that a [`Writer`] adds.
    kinds: &'static [u8],
    keys: Vec<Bytes>,
    counter: RowCounter,
}

/// Changes rows: see [`Overlay::replicated`] and [`Overlay::local`].
pub struct Writer<'a> {
    running_hash: Option<&'a mut RunningHash>,
    tracked: Option<&'a mut Tracked>,
    changes: &'a mut Changes,
}

impl Writer<'_> {
    pub fn put(&mut self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        self.set(key.as_ref(), value.as_ref(), false);
    }

    /// Like [`Writer::put`], for a key that is absent now. If the row is deleted before the next checkpoint, it never
    /// reaches the disk, unless the last checkpoint contains a row with this key.
    pub fn put_new(&mut self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        self.set(key.as_ref(), value.as_ref(), true);
    }

    pub fn delete(&mut self, key: impl AsRef<[u8]>) {
        if let Some(running_hash) = &mut self.running_hash {
            running_hash.delete(key.as_ref());
        }
        self.track(key.as_ref(), -1);
        self.changes.delete(key.as_ref());
    }

    fn track(&mut self, key: &[u8], rows_added: i64) {
        if let (Some(tracked), [kind, ..]) = (&mut self.tracked, key) {
            tracked.counter.add(key, rows_added);
            if tracked.kinds.contains(kind) {
                tracked.keys.push(Bytes::copy_from_slice(key));
            }
        }
    }

    fn set(&mut self, key: &[u8], value: &[u8], is_new: bool) {
        #[cfg(simulation)]
        assert!(RowKind::of(key).is_some(), "the key {} has no kind", key.escape_ascii());
        if let Some(running_hash) = &mut self.running_hash {
            running_hash.put(key, value);
        }
        self.track(key, 1);
        self.changes.set(key, Some(value), is_new);
    }
}

impl Overlay {
    pub fn open(storage: Arc<dyn Storage>, group: GroupId) -> Result<Self, Error> {
        let generation = read_generation(&*storage, group)?;
        Ok(Self::at(storage, group, generation))
    }

    /// The rows of any generation.
    pub fn at(storage: Arc<dyn Storage>, group: GroupId, generation: u32) -> Self {
        let prefix = keys::prefix(group, generation);
        Self {
            running_hash: RunningHash::default(),
            reads: storage.clone(),
            storage,
            group,
            generation,
            dirty: Changes::new(&prefix),
            prefix,
            flushing: None,
            checkpoints: 0,
            tracked: None,
        }
    }

    /// A read-only view of the present rows. Later writes and flushes do not change it. Copies the changes in memory,
    /// but not the running hash. Do not write to it or pin it.
    pub fn pin(&self) -> Overlay {
        Overlay {
            running_hash: RunningHash::default(),
            storage: self.storage.clone(),
            reads: self.storage.pin(self.group),
            group: self.group,
            generation: self.generation,
            prefix: self.prefix.clone(),
            dirty: self.dirty.clone(),
            // The store may contain some of these changes already. They replace the same rows, so that does not show.
            flushing: self.flushing.clone(),
            checkpoints: self.checkpoints,
            tracked: None,
        }
    }

    pub fn generation(&self) -> u32 {
        self.generation
    }

    pub fn group(&self) -> GroupId {
        self.group
    }

    pub fn storage(&self) -> &Arc<dyn Storage> {
        &self.storage
    }

    /// The store, or the pin of it.
    pub fn reads(&self) -> &Arc<dyn StateRead> {
        &self.reads
    }

    pub fn dirty_bytes(&self) -> usize {
        self.dirty.bytes()
    }

    /// For rows that every replica writes alike, in the order of the log. They are part of the running hash.
    pub fn replicated(&mut self) -> Writer<'_> {
        Writer { running_hash: Some(&mut self.running_hash), tracked: self.tracked.as_mut(), changes: &mut self.dirty }
    }

    /// For rows that each replica writes at its own time, for example with a checkpoint.
    pub fn local(&mut self) -> Writer<'_> {
        Writer { running_hash: None, tracked: None, changes: &mut self.dirty }
    }

    /// Tracks the changes of the replicated rows whose keys begin with one of these bytes. `None` ends the tracking.
    pub fn set_tracking(&mut self, kinds: Option<&'static [u8]>) {
        let counter = self.row_counter_mut().map(std::mem::take).unwrap_or_default();
        self.tracked = kinds.map(|kinds| Tracked { kinds, keys: self.take_tracked(), counter });
    }

    /// Exists while changes are tracked. It counts every write of a replicated row as a new row.
    pub(crate) fn row_counter_mut(&mut self) -> Option<&mut RowCounter> {
        self.tracked.as_mut().map(|tracked| &mut tracked.counter)
    }

    /// See [`RowCounter::added`].
    pub(crate) fn rows_added(&self) -> i64 {
        self.tracked.as_ref().map_or(0, |tracked| tracked.counter.added())
    }

    pub fn is_tracking(&self) -> bool {
        self.tracked.is_some()
    }

    /// Tracks a key that is not written through [`Overlay::replicated`].
    pub fn track(&mut self, key: &[u8]) {
        if let Some(tracked) = &mut self.tracked {
            tracked.keys.push(Bytes::copy_from_slice(key));
        }
    }

    /// The keys that were tracked since the last call.
    pub fn take_tracked(&mut self) -> Vec<Bytes> {
        self.tracked.as_mut().map(|tracked| std::mem::take(&mut tracked.keys)).unwrap_or_default()
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.changed(key).map_or_else(|| self.stored(key), |change| Ok(change.map(Bytes::copy_from_slice)))
    }

    /// Like [`Overlay::get`], but passes the row to `read` and does not copy it.
    pub(crate) fn read<R>(&self, key: &[u8], read: impl FnOnce(&[u8]) -> R) -> Result<Option<R>, Error> {
        Ok(match self.changed(key) {
            Some(change) => change.map(read),
            None => self.stored(key)?.as_deref().map(read),
        })
    }

    fn changed(&self, key: &[u8]) -> Option<Change<'_>> {
        self.dirty.get(key).or_else(|| self.flushing.as_ref()?.get(key))
    }

    fn stored(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.reads.get(&keys::join(&[&self.prefix, key]))?.map(|stored| self.whole_row(key, stored)).transpose()
    }

    pub(crate) fn scan_all(&self, kind: RowKind) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        self.scan(kind.prefix(), kind.end(), usize::MAX / 2)
    }

    /// The decoded value of a row.
    pub(crate) fn value<T: DeserializeOwned>(&self, key: &[u8]) -> Result<Option<T>, Error> {
        self.read(key, decode)?.transpose()
    }

    /// Up to `limit` pairs with `start <= key < end`, in key order.
    pub fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        let merged = merge((&*self.reads, &self.prefix), (start, end), limit, self.changes(start, end, limit))?;
        let rows = merged.map(|(key, (value, is_stored))| -> Result<_, Error> {
            let value = if is_stored { self.whole_row(&key, value)? } else { value };
            Ok((key, value))
        });
        rows.collect()
    }

    /// Like [`Overlay::scan`], but cheaper, for callers that need only the keys. A value may be a
    /// [difference](first_event).
    pub(crate) fn scan_as_stored(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Pairs, Error> {
        let merged = merge((&*self.reads, &self.prefix), (start, end), limit, self.changes(start, end, limit))?;
        Ok(merged.map(|(key, (value, _))| (key, value)).collect())
    }

    /// Changes in a range, in key order. If there are two changes of a key, the newer one. Ends at the `limit`-th
    /// change that is not a deletion: later ones cannot be among the first `limit` pairs.
    fn changes(&self, start: &[u8], end: &[u8], limit: usize) -> Vec<StateChange> {
        if start >= end || limit == 0 {
            return Vec::new();
        }
        let (older, newer) =
            (self.flushing.as_ref().map(|flushing| flushing.walk(start, end)), self.dirty.walk(start, end));
        let mut older = older.iter().flat_map(|older| older.rows()).peekable();
        let mut newer = newer.rows().peekable();
        let (mut changes, mut pairs) = (Vec::new(), 0);
        while pairs < limit {
            let next = match (older.peek(), newer.peek()) {
                (Some((old, _)), Some((new, _))) if old < new => older.next(),
                (Some((old, _)), Some((new, _))) => {
                    if old == new {
                        older.next();
                    }
                    newer.next()
                }
                (Some(_), None) => older.next(),
                (None, _) => newer.next(),
            };
            let Some((key, change)) = next else { break };
            pairs += usize::from(change.is_some());
            changes.push((key.to_vec(), change.map(Bytes::copy_from_slice)));
        }
        changes
    }

    /// Takes the changes out for one atomic write. Call [`Overlay::flushed`] before the next call.
    pub fn begin_checkpoint(&mut self) -> Box<dyn StateChanges> {
        assert!(self.flushing.is_none(), "one flush at a time");
        self.checkpoints += 1;
        let mut checkpoint = Checkpoint::of(self.flushing.insert(Arc::new(self.dirty.take())).clone());
        self.subtract_first_events(&mut checkpoint);
        Box::new(checkpoint)
    }

    pub(in crate::replica) fn free_spare(&self) {
        self.dirty.free_spare();
    }

    pub fn is_flushing(&self) -> bool {
        self.flushing.is_some()
    }

    /// Call this when the write of [`Overlay::begin_checkpoint`] is durable. Returns the written changes. Dropping them takes
    /// time, so do it outside of any lock.
    pub fn flushed(&mut self) -> impl Sized + use<> {
        self.flushing.take()
    }

    fn whole_row(&self, key: &[u8], stored: Bytes) -> Result<Bytes, Error> {
        first_event::whole_row(&*self.reads, &self.prefix, key, stored)
    }
}

/// The first `limit` rows of a range, from the store and from the result of [`Overlay::changes`]. Each has its value, and
/// `true` if that comes from the store.
fn merge(
    (store, prefix): (&dyn StateRead, &[u8]),
    (start, end): (&[u8], &[u8]),
    limit: usize,
    changes: Vec<StateChange>,
) -> Result<impl Iterator<Item = (Vec<u8>, (Bytes, bool))> + use<>, Error> {
    let mut merged = BTreeMap::new();
    if start < end && limit > 0 {
        // Each deletion may hide one stored pair, so read one more for each.
        let deletions = changes.iter().filter(|(_, change)| change.is_none()).count();
        let stored = store.scan(&[prefix, start].concat(), &[prefix, end].concat(), limit + deletions)?;
        merged = stored.into_iter().map(|(key, value)| (key[prefix.len()..].to_vec(), (value, true))).collect();
    }
    for (key, change) in changes {
        match change {
            Some(value) => merged.insert(key, (value, false)),
            None => merged.remove(&*key),
        };
    }
    Ok(merged.into_iter().take(limit))
}

pub fn read_generation(storage: &dyn Storage, group: GroupId) -> Result<u32, Error> {
    let stored = storage.get(&keys::generation(group))?;
    let bytes = stored.as_deref().and_then(|b| b.try_into().ok());
    Ok(bytes.map_or(0, u32::from_be_bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};
    use quorate_storage::MemoryStorage;

    impl Overlay {
        pub(super) fn full(&self, key: &[u8]) -> Vec<u8> {
            [&self.prefix, key].concat()
        }
    }

    /// Keys with two different first bytes.
    fn key(key: u8) -> Vec<u8> {
        vec![if key < 6 { b'k' } else { b'l' }, key]
    }

    #[derive(Debug, Clone)]
    enum Step {
        Put(u8),
        /// Only if the key is absent.
        PutNew(u8),
        /// Only if the key is present.
        Delete(u8),
        /// Deletes the key even if it is absent.
        Erase(u8),
        Begin,
        Written,
        Flushed,
        Pin,
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let step = prop_oneof![
            4 => (0..12u8).prop_map(Step::Put),
            2 => (0..12u8).prop_map(Step::PutNew),
            5 => (0..12u8).prop_map(Step::Delete),
            1 => (0..12u8).prop_map(Step::Erase),
            1 => Just(Step::Begin),
            1 => Just(Step::Written),
            1 => Just(Step::Flushed),
            1 => Just(Step::Pin),
        ];
        vec(step, 0..80)
    }

    fn assert_shows(overlay: &Overlay, model: &BTreeMap<Vec<u8>, Bytes>) {
        for limit in [1, 3, 100] {
            let expected = model.range(key(2)..key(9)).take(limit).map(|(k, v)| (k.clone(), v.clone()));
            let expected: Vec<_> = expected.collect();
            assert_eq!(overlay.scan(&key(2), &key(9), limit).expect("read"), expected);
        }
        assert_eq!(overlay.get(&key(5)).expect("read"), model.get(&key(5)).cloned());
    }

    /// Compares the overlay with a plain map, whether rows are in memory, being written or on disk. Compares each pin
    /// with the map at the time of the pin.
    fn follows(steps: Vec<Step>) {
        let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
        let mut overlay = Overlay::open(storage.clone(), GroupId(1)).expect("opens");
        let mut model = BTreeMap::new();
        let (mut is_flushing, mut on_its_way) = (false, None);
        let mut pins: Vec<(Overlay, BTreeMap<Vec<u8>, Bytes>)> = Vec::new();
        let write = |changes: Option<Box<dyn StateChanges>>| {
            if let Some(changes) = changes {
                futures::executor::block_on(storage.write_state(changes)).expect("written");
            }
        };
        for (at, step) in steps.into_iter().enumerate() {
            let value = Bytes::from(vec![at as u8]);
            match step {
                Step::Put(k) if model.insert(key(k), value.clone()).is_none() => {
                    overlay.local().put_new(key(k), value);
                }
                Step::Put(k) => overlay.local().put(key(k), value),
                Step::PutNew(k) if model.contains_key(&key(k)) => {}
                Step::PutNew(k) => {
                    model.insert(key(k), value.clone());
                    overlay.replicated().put_new(key(k), value);
                }
                Step::Delete(k) => {
                    if model.remove(&key(k)).is_some() {
                        overlay.local().delete(key(k));
                    }
                }
                Step::Erase(k) => {
                    model.remove(&key(k));
                    overlay.local().delete(key(k));
                }
                Step::Begin if !is_flushing => {
                    on_its_way = Some(overlay.begin_checkpoint());
                    is_flushing = true;
                }
                Step::Written => write(on_its_way.take()),
                Step::Flushed if is_flushing => {
                    write(on_its_way.take());
                    overlay.flushed();
                    is_flushing = false;
                }
                Step::Begin | Step::Flushed => {}
                Step::Pin => pins.push((overlay.pin(), model.clone())),
            }
            assert_shows(&overlay, &model);
            pins.iter().for_each(|(pin, then)| assert_shows(pin, then));
        }
        write(on_its_way.take());
        overlay.flushed();
        write(Some(overlay.begin_checkpoint()));
        overlay.flushed();
        pins.iter().for_each(|(pin, then)| assert_shows(pin, then));
        let reopened = Overlay::open(storage.clone(), GroupId(1)).expect("opens");
        let left: BTreeMap<_, _> = reopened.scan(b"k", b"m", 100).expect("read").into_iter().collect();
        assert_eq!(left, model, "what was deleted must not come back");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn what_is_there_and_what_pins_show_does_not_depend_on_when_it_was_flushed(steps in steps()) {
            follows(steps);
        }
    }
}
