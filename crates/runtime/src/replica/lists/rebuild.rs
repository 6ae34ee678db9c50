//! Writes the list rows of a type again when a replica opens, if another version of the lists wrote them.
//!
//! It reads the old rows once to delete them, and then the entities once.

use super::{Versions, of};
use crate::replica::{
    applied::AppliedState,
    registry::{EntityType, app_code::hand_off},
    rows::{encode, keys, scan::Scan},
};
use quorate_entity::EntityKey;
use quorate_storage::{Error, Write};
use std::sync::Arc;

/// The changes are written when they have this size. Each write needs a sync.
const WRITE_BYTES: usize = if cfg!(test) { 64 << 10 } else { 4 << 20 };
/// The log gets a line after this number of rows or entities.
const LOG_EVERY: usize = 250_000;

type KeyRange = (Vec<u8>, Vec<u8>);

impl AppliedState {
    /// Checks the versions of all rows, and rebuilds those of another version. A rebuild reads all entities of the
    /// type.
    pub fn open_lists(&mut self) -> Result<(), Error> {
        let stored: Versions = self.overlay.value(keys::LISTS)?.unwrap_or_default();
        self.lists.clone_from(&stored);
        let registry = self.registry.clone();
        for entity_type in registry.entity_types().filter(|entity_type| entity_type.lists_version() > 0) {
            let (name, version) = (entity_type.name(), entity_type.lists_version());
            if stored.get(name) != Some(&version) {
                self.rebuild_rows(entity_type)?;
                self.lists.insert(name.to_owned(), version);
            }
        }
        let known = |name: &String| registry.entity_type(name).is_some_and(|found| found.lists_version() > 0);
        self.lists.retain(|name, _| known(name));
        // The versions are written with the next checkpoint. Until then, the stored ones remain true.
        self.lists_changed = self.lists != stored;
        Ok(())
    }

    fn rebuild_rows(&mut self, entity_type: &Arc<dyn EntityType>) -> Result<(), Error> {
        let name = entity_type.name();
        let (entities, rows) = (keys::entities_of(name), keys::rows_of(name));
        let is_empty = |(start, end): &KeyRange| Ok::<_, Error>(self.overlay.scan(start, end, 1)?.is_empty());
        if is_empty(&entities)? && is_empty(&rows)? {
            return Ok(());
        }
        tracing::info!(group = self.overlay.group().0, entity_type = name, "rebuilding the rows of its lists");
        // Forget the version first, so that an interrupted rebuild does not look complete.
        self.lists.remove(name);
        self.overlay.local().put(keys::LISTS, encode(&self.lists)?);
        hand_off(|| {
            self.write_now()?;
            self.for_each_key(name, "old rows are deleted", rows, |state, key| {
                state.overlay.local().delete(key);
                Ok(())
            })?;
            self.for_each_key(name, "entities have their new rows", entities, |state, key| {
                state.add_rows(entity_type, key)
            })
        })
    }

    /// Calls `change` for each key of a range, and writes its changes. `progress` is a text for the log.
    fn for_each_key(
        &mut self,
        entity_type: &str,
        progress: &str,
        (start, end): KeyRange,
        mut change: impl FnMut(&mut Self, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut scan = Scan::from(&start);
        let mut done = 0;
        loop {
            let found = scan.step(|start, limit| self.overlay.scan_as_stored(start, &end, limit))?;
            if found.is_empty() {
                return self.write_now();
            }
            for (key, _) in found {
                change(self, &key)?;
                if self.overlay.dirty_bytes() >= WRITE_BYTES {
                    self.write_now()?;
                }
                done += 1;
                if done % LOG_EVERY == 0 {
                    tracing::info!(group = self.overlay.group().0, entity_type, "rebuilding lists: {done} {progress}");
                }
            }
        }
    }

    fn add_rows(&mut self, entity_type: &Arc<dyn EntityType>, record_key: &[u8]) -> Result<(), Error> {
        let id = keys::parse_entity_of(entity_type.name(), record_key);
        let Some(key) = id.and_then(|id| EntityKey::new(entity_type.name(), id).ok()) else { return Ok(()) };
        let rows = self.with_entity(&key, |entity| {
            let state = entity.state.as_ref().ok_or(entity.has_unknown_event);
            Ok(state.map(|state| of(entity_type, &key, entity.version, state)))
        })?;
        match rows {
            Ok(rows) => self.set_rows(&key, &[], rows),
            Err(has_unknown_event) => self.rows_are_wrong(&key, has_unknown_event),
        }
        Ok(())
    }

    /// Writes all changes and waits for that. Use it only before the replica applies entries.
    fn write_now(&mut self) -> Result<(), Error> {
        self.write_count();
        let changes = self.overlay.begin_checkpoint();
        let written = self.overlay.storage().write_blocking(Write::from(changes));
        self.overlay.flushed();
        written
    }
}
