//! The state engine `sled`: every pair of the state is a pair in sled.
//!
//! ```text
//! write ─▶ shown to readers ─▶ old values to the pins ─▶ redo file, fdatasync ─▶ sled, pair by pair ─▶ fdatasync
//! read  ─▶ the write in progress ─▶ sled
//! pin   ─▶ its saved old values ─▶ sled
//! ```
//!
//! | sled 0.34 | so |
//! |---|---|
//! | stops all readers of the process during a batch | a [`redo`] file makes a write atomic, and no batch is used |
//! | has no snapshots | a [`pin`] saves the values that later writes replace |
//! | never syncs the files in which it keeps large pages | [`cells`] splits large values, so no page is large |
//! | reuses space without an fsync | the [`writer`] syncs whenever sled has written |
//! | keeps deleted values in its file | a purge does a [`rewrite`] into a new database |
//! | skips damaged parts of its log without an error | opening checks a sum over all pairs |

mod cells;
mod pin;
mod redo;
mod rewrite;
#[cfg(test)]
mod tests;
mod writer;

pub(super) use writer::{GROWTH_BYTES, SledEngine, Writer};

use crate::Error;
use bytes::Bytes;
use cells::Cells;
use parking_lot::{Mutex, RwLock};
use pin::Pin;
use quorate_entity::GroupId;
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, Weak},
};

/// Maximum memory for the old values of one pin.
const PIN_BYTES_MAX: usize = 128 << 20;

/// Values that hide those in sled. `None` hides a pair.
type Layer = BTreeMap<Vec<u8>, Option<Bytes>>;

type Pairs = Vec<(Vec<u8>, Bytes)>;

/// Reads the store. Cheap to clone.
#[derive(Clone)]
pub(super) struct SledState(Arc<Inner>);

struct Inner {
    cells: Cells,
    /// The write in progress. A reader holds the lock while it reads, so sled changes only keys that this hides.
    writing: RwLock<Arc<Layer>>,
    /// Locked after `writing`.
    pins: Mutex<Vec<Weak<Pin>>>,
}

impl SledState {
    fn new(cells: Cells) -> Self {
        Self(Arc::new(Inner { cells, writing: RwLock::default(), pins: Mutex::default() }))
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.0.cells.get_below(&self.0.writing.read(), key)
    }

    /// Up to `limit` pairs in key order.
    pub fn scan(&self, range: Range<&[u8]>, limit: usize) -> Result<Pairs, Error> {
        self.0.cells.scan_below(&self.0.writing.read(), range, limit)
    }

    /// A view of the group's pairs as they are now, unaffected by later writes.
    pub fn pin(&self, group: GroupId) -> Arc<Pin> {
        self.pin_within(group, PIN_BYTES_MAX)
    }

    fn pin_within(&self, group: GroupId, bytes_max: usize) -> Arc<Pin> {
        // Locked until the pin is listed: each write is either a part of the pin, or saves its old values there.
        let writing = self.0.writing.read();
        let pin = Arc::new(Pin::new(self.0.cells.clone(), group, &writing, bytes_max));
        let mut pins = self.0.pins.lock();
        pins.retain(|pin| pin.strong_count() > 0);
        pins.push(Arc::downgrade(&pin));
        pin
    }

    /// Shows a write to all readers at once. Returns the pins that must not see it.
    fn begin_write(&self, changes: Arc<Layer>) -> Vec<Arc<Pin>> {
        let mut writing = self.0.writing.write();
        *writing = changes;
        self.0.pins.lock().iter().filter_map(Weak::upgrade).collect()
    }

    /// Call this when sled has the whole write.
    fn end_write(&self) {
        *self.0.writing.write() = Arc::default();
    }

    #[cfg(test)]
    pub fn tree(&self) -> sled::Tree {
        self.0.cells.tree()
    }
}

fn corrupt(detail: impl Into<String>) -> Error {
    Error::Corrupt { place: "the state store".to_owned(), detail: detail.into() }
}
