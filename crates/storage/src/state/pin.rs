//! A reader of the state store that outlives merges. It gives way when the disk gets short.
//!
//! A merge would free none of the pinned files, so it waits for the reader. If the disk gets short meanwhile, the
//! reader fails, because that is better than refusing clients.

use super::{List, Pairs, collect, find, manifest::Partition};
use crate::{Error, StateRead};
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::{Arc, Weak};

/// A group's partition at one point in time. It holds its sorted files, so they are not deleted.
#[derive(Debug)]
pub(crate) struct Pin {
    pub(super) partition: Partition,
    /// `None` after the pin was revoked.
    list: Mutex<Option<List>>,
}

/// The pins of a store.
#[derive(Debug, Default)]
pub(super) struct Pins(Mutex<Vec<Weak<Pin>>>);

impl Pins {
    pub fn add(&self, partition: Partition, list: List) -> Arc<Pin> {
        let pin = Arc::new(Pin { partition, list: Mutex::new(Some(list)) });
        let mut pins = self.0.lock();
        pins.retain(|pin| pin.strong_count() > 0);
        pins.push(Arc::downgrade(&pin));
        pin
    }

    /// The pins that exist now.
    pub fn all(&self) -> Vec<Arc<Pin>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

impl Pin {
    pub(super) fn list(&self) -> Result<List, Error> {
        let detail = "the disk is nearly full, so the old state that this reads was deleted";
        self.list.lock().clone().ok_or_else(|| Error::Refused { detail: detail.into() })
    }

    /// Releases the files. All later reads fail.
    pub(super) fn revoke(&self) {
        let list = self.list.lock().take();
        if list.is_some() {
            tracing::warn!(
                group = u16::from_be_bytes(self.partition),
                "the disk is nearly full: a backup, a snapshot or a comparison is ended, because it keeps old files"
            );
        }
    }
}

impl StateRead for Pin {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        // The partition can contain a shorter key, which does not belong to the group.
        if !key.starts_with(&self.partition) {
            return Ok(None);
        }
        find(&self.list()?, key)
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Pairs, Error> {
        // Shorter keys of the partition sort before all keys of the group.
        let range = start.max(&self.partition)..end;
        let mut found = Pairs::new();
        if range.start < range.end {
            collect(&self.list()?, &range, limit, &mut found, None)?;
        }
        Ok(found)
    }
}
