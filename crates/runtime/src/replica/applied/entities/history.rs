//! Reads and deletes the events of an entity. Their numbers can have a gap where the shard was restored.

use super::{EntityReader, EntityWriter, EventRecord};
use crate::{
    replica::{
        entry::VersionedRef,
        rows::{decode, decode_borrowed, keys, overlay::first_event},
    },
    request::{HISTORY_BYTES_MAX, StoredEvent, settle::LaterEvent},
};
use quorate_entity::EntityKey;
use quorate_storage::Error;

/// Up to this number of an entity's latest events are read by their keys. A scan would search every run of the store.
const LATEST_EVENTS_MAX: u64 = 32;
/// Number of events in the first scan for a page, when their size is unknown. Each further scan reads up to twice as many.
const FIRST_SCAN_EVENTS: usize = 16;
/// Up to this number of events are deleted by their keys. More are found by scans of this size.
const DELETE_STEP: u64 = 1024;

impl EntityReader<'_> {
    /// Events after number `after`, oldest first: at most `limit`, and at most [`HISTORY_BYTES_MAX`].
    pub fn history(&self, key: &EntityKey, after: u64, limit: usize) -> Result<Vec<StoredEvent>, Error> {
        let mut page = Page { events: Vec::new(), bytes: 0, limit };
        let first = after.saturating_add(1);
        match self.cache.get(key) {
            Some(entity) if entity.version.saturating_sub(after) <= LATEST_EVENTS_MAX => {
                for sequence in first.max(entity.forgotten + 1)..=entity.version {
                    let added =
                        self.overlay.read(&keys::history(key, sequence), |record| page.add(sequence, record))?;
                    if added.transpose()? == Some(false) {
                        break;
                    }
                }
            }
            _ => self.scan_history(key, first, &mut page)?,
        }
        Ok(page.events)
    }

    /// One event, for the reply to a command that has waited for it. `None` if the history lacks it.
    pub(crate) fn later_event(&self, key: &EntityKey, sequence: u64) -> Result<Option<LaterEvent>, Error> {
        let read = |record: &[u8]| {
            let EventRecord { at_ms, event: VersionedRef { version, bytes } } = decode_borrowed(record)?;
            Ok(LaterEvent { sequence, at_ms, version, bytes: bytes.into() })
        };
        self.overlay.read(&keys::history(key, sequence), read)?.transpose()
    }

    fn scan_history(&self, key: &EntityKey, mut first: u64, page: &mut Page) -> Result<(), Error> {
        let (end, mut step) = (keys::history(key, u64::MAX), FIRST_SCAN_EVENTS);
        while page.events.len() < page.limit {
            let wanted = step.min(page.limit - page.events.len());
            let rows = self.overlay.scan(&keys::history(key, first), &end, wanted)?;
            for (row, record) in &rows {
                let Some(sequence) = row.last_chunk().copied().map(u64::from_be_bytes) else { continue };
                if !page.add(sequence, record)? {
                    return Ok(());
                }
                first = sequence + 1;
            }
            if rows.len() < wanted {
                break;
            }
            step *= 2;
        }
        Ok(())
    }
}

impl EntityWriter<'_> {
    /// Deletes an entity's events up to this number, and its rejected tells, whose reasons may quote its data.
    pub(in crate::replica::applied) fn forget_history(&mut self, key: &EntityKey, upto: u64) -> Result<(), Error> {
        self.rejected_tells.forget(self.overlay, key);
        let entity = self.entity_before_deletion(key)?;
        let (forgotten, upto) = (entity.forgotten, upto.min(entity.version));
        entity.forgotten = forgotten.max(upto);
        if upto.saturating_sub(forgotten) >= first_event::EVENTS_MIN {
            self.overlay.detach_from(key, forgotten + 1)?;
        }
        if upto.saturating_sub(forgotten) <= DELETE_STEP {
            for sequence in forgotten + 1..=upto {
                self.overlay.replicated().delete(keys::history(key, sequence));
            }
            return Ok(());
        }
        let (mut start, end) = (keys::history(key, forgotten + 1), keys::history(key, upto + 1));
        loop {
            let rows = self.overlay.scan(&start, &end, DELETE_STEP as usize)?;
            let Some((last, _)) = rows.last() else { return Ok(()) };
            start = keys::join(&[last, &[0]]);
            rows.into_iter().for_each(|(row, _)| self.overlay.replicated().delete(row));
        }
    }
}

/// A page of a history that is being filled.
struct Page {
    events: Vec<StoredEvent>,
    bytes: usize,
    limit: usize,
}

impl Page {
    /// Adds an event. Returns `false` if there is no room for it. The first event may have any size.
    fn add(&mut self, sequence: u64, record: &[u8]) -> Result<bool, Error> {
        let EventRecord { at_ms, event } = decode(record)?;
        let event = StoredEvent { sequence, at_ms, event };
        self.bytes += event.bytes();
        let has_room = self.events.len() < self.limit && (self.bytes <= HISTORY_BYTES_MAX || self.events.is_empty());
        if has_room {
            self.events.push(event);
        }
        Ok(has_room)
    }
}
