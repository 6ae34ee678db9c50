//! Reads and deletes the events of an entity. Their numbers can have a gap where the shard was restored.

use super::{EntityReader, EntityWriter, EventRow, event_row};
use crate::{
    replica::{
        entry::VersionedRef,
        rows::{keys, overlay::first_event},
    },
    request::{HISTORY_BYTES_MAX, StoredEvent, settle::LaterEvent},
};
use quorate_entity::EntityKey;
use quorate_storage::Error;

/// Up to this number of an entity's latest events are read by their keys. A scan would search every run of the store.
const LATEST_EVENTS_MAX: u64 = 32;
/// Number of rows in the first scan for a page, when their size is unknown. Each further scan reads up to twice as many.
const FIRST_SCAN_ROWS: usize = 16;
/// Up to this number of events are deleted by their keys. More are found by scans of this size.
const DELETE_STEP: u64 = 1024;

impl EntityReader<'_> {
    /// Events after number `after`, oldest first: at most `limit`, and at most [`HISTORY_BYTES_MAX`].
    pub fn history(&self, key: &EntityKey, after: u64, limit: usize) -> Result<Vec<StoredEvent>, Error> {
        let mut page = Page { events: Vec::new(), bytes: 0, limit, after };
        match self.cache.get(key) {
            Some(entity) if entity.version.saturating_sub(after) <= LATEST_EVENTS_MAX => {
                page.after = after.max(entity.forgotten);
                self.read_latest(key, entity.version, &mut page)?;
            }
            _ => self.scan_history(key, &mut page)?,
        }
        Ok(page.events)
    }

    /// One event, for the reply to a command that has waited for it. `None` if the history lacks it.
    pub(crate) fn later_event(&self, key: &EntityKey, sequence: u64) -> Result<Option<LaterEvent>, Error> {
        let found = event_row::read_at(self.overlay, key, sequence, |first, row| {
            let row = EventRow::decode(row)?;
            let Some(&VersionedRef { version, bytes }) = row.events.get((sequence - first) as usize) else {
                return Ok(None);
            };
            Ok(Some(LaterEvent { sequence, at_ms: row.at_ms, version, bytes: bytes.into() }))
        })?;
        Ok(found.flatten())
    }

    fn read_latest(&self, key: &EntityKey, version: u64, page: &mut Page) -> Result<(), Error> {
        while page.after < version {
            let next = page.after + 1;
            if event_row::read_at(self.overlay, key, next, |first, row| page.add(first, row))? == Some(false) {
                break;
            }
            // The history may lack this number.
            page.after = page.after.max(next);
        }
        Ok(())
    }

    fn scan_history(&self, key: &EntityKey, page: &mut Page) -> Result<(), Error> {
        // The page may begin inside a row.
        if page.after > 0 {
            let next = page.after.saturating_add(1);
            if event_row::read_at(self.overlay, key, next, |first, row| page.add(first, row))? == Some(false) {
                return Ok(());
            }
        }
        let mut start = keys::history(key, page.after.saturating_add(1));
        let end = keys::history(key, u64::MAX);
        let mut step = FIRST_SCAN_ROWS;
        while page.events.len() < page.limit {
            let wanted = step.min(page.limit - page.events.len());
            let rows = self.overlay.scan(&start, &end, wanted)?;
            for (row_key, row) in &rows {
                let Some(first) = row_key.last_chunk().copied().map(u64::from_be_bytes) else { continue };
                if !page.add(first, row)? {
                    return Ok(());
                }
                start = keys::history(key, first + 1);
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
            return self.delete_by_keys(key, forgotten + 1, upto);
        }
        let (mut start, end) = (keys::history(key, forgotten + 1), keys::history(key, upto + 1));
        loop {
            let rows = self.overlay.scan(&start, &end, DELETE_STEP as usize)?;
            let Some((last, _)) = rows.last() else { return Ok(()) };
            start = keys::join(&[last, &[0]]);
            rows.into_iter().for_each(|(row, _)| self.overlay.replicated().delete(row));
        }
    }

    /// Deletes the rows of the events from `first` to `last`, which are the bounds of changes.
    fn delete_by_keys(&mut self, key: &EntityKey, mut first: u64, last: u64) -> Result<(), Error> {
        while first <= last {
            let row_key = keys::history(key, first);
            // Only the row tells where the next one begins. A damaged row can be deleted, too.
            let count = |row: &[u8]| EventRow::decode(row).map_or(1, |row| row.events.len() as u64);
            first += if first < last { self.overlay.read(&row_key, count)?.unwrap_or(1) } else { 1 };
            self.overlay.replicated().delete(row_key);
        }
        Ok(())
    }
}

/// A page of a history that is being filled.
struct Page {
    events: Vec<StoredEvent>,
    bytes: usize,
    limit: usize,
    /// The page takes only events with higher numbers.
    after: u64,
}

impl Page {
    /// Adds the events of the row that begins with the number `first`. Returns `false` if one of them has no room. The
    /// first event of a page may have any size.
    fn add(&mut self, first: u64, row: &[u8]) -> Result<bool, Error> {
        let row = EventRow::decode(row)?;
        let at_ms = row.at_ms;
        for (sequence, event) in row.numbered(first) {
            if sequence <= self.after {
                continue;
            }
            let event = StoredEvent { sequence, at_ms, event: event.into() };
            self.bytes += event.bytes();
            if self.events.len() >= self.limit || (self.bytes > HISTORY_BYTES_MAX && !self.events.is_empty()) {
                return Ok(false);
            }
            self.events.push(event);
            self.after = sequence;
        }
        Ok(true)
    }
}
