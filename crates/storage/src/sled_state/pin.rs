//! A reader that later writes do not affect. The writer saves a key's value here before it changes the key in sled.

use super::{Layer, Pairs, cells::Cells};
use crate::{Error, STATE_KEY_BYTES_MAX, StateRead};
use bytes::Bytes;
use parking_lot::Mutex;
use quorate_entity::GroupId;

/// Approximate memory that a saved value takes besides its bytes and its key's.
const OVERHEAD_BYTES: usize = 96;

/// A group's pairs at one point in time.
pub(crate) struct Pin {
    cells: Cells,
    prefix: [u8; 2],
    bytes_max: usize,
    /// `None` once it has exceeded `bytes_max`. Locked during a whole read, so sled changes only keys that it hides.
    saved: Mutex<Option<Saved>>,
}

#[derive(Default)]
struct Saved {
    values: Layer,
    bytes: usize,
}

impl Pin {
    /// The pin includes the write in progress, of which sled may have only a part.
    pub(super) fn new(cells: Cells, group: GroupId, writing: &Layer, bytes_max: usize) -> Self {
        let pin = Self { cells, prefix: group.0.to_be_bytes(), bytes_max, saved: Mutex::new(Some(Saved::default())) };
        writing.iter().for_each(|(key, value)| pin.save(key, value.as_ref()));
        pin
    }

    /// Keeps showing this value, unless the key has a saved one or belongs to another group.
    pub(super) fn save(&self, key: &[u8], value: Option<&Bytes>) {
        if !key.starts_with(&self.prefix) {
            return;
        }
        let mut saved = self.saved.lock();
        if let Some(saved) = saved.as_mut().filter(|saved| !saved.values.contains_key(key)) {
            saved.bytes += key.len() + value.map_or(0, Bytes::len) + OVERHEAD_BYTES;
            saved.values.insert(key.to_vec(), value.cloned());
        }
        saved.take_if(|saved| saved.bytes > self.bytes_max);
    }

    fn read<T>(&self, read: impl FnOnce(&Layer) -> Result<T, Error>) -> Result<T, Error> {
        match &*self.saved.lock() {
            Some(saved) => read(&saved.values),
            None => Err(Error::Refused {
                detail: format!(
                    "more than {} bytes of state have changed since it was pinned, which is the limit of the state \
                     engine `sled`: try again with less load",
                    self.bytes_max
                ),
            }),
        }
    }
}

impl StateRead for Pin {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        if !key.starts_with(&self.prefix) {
            return Ok(None);
        }
        self.read(|saved| self.cells.get_below(saved, key))
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Pairs, Error> {
        // Longer than any key, so it is after all keys of the group.
        let group_end = [&self.prefix[..], &[0xff; STATE_KEY_BYTES_MAX]].concat();
        let range = start.max(&self.prefix[..])..end.min(&group_end[..]);
        self.read(|saved| self.cells.scan_below(saved, range, limit))
    }
}
