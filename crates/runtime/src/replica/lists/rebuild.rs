//! Writes the list rows of a type again when a replica opens, if another version of the lists wrote them.
//!
//! It reads the old rows once to delete them, and then the entities once.

use super::{Versions, of};
use crate::replica::{
    applied::EntityWriter,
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

/// Checks the versions of all rows, and rebuilds those of another version. A rebuild reads all entities of the
/// type.
pub fn open(entities: &mut EntityWriter<'_>) -> Result<(), Error> {
    let stored: Versions = entities.overlay.value(keys::LISTS)?.unwrap_or_default();
    entities.lists.versions.clone_from(&stored);
    let registry = entities.registry;
    for entity_type in registry.entity_types().filter(|entity_type| entity_type.lists_version() > 0) {
        let (name, version) = (entity_type.name(), entity_type.lists_version());
        if stored.get(name) != Some(&version) {
            RowRebuild { entities, entity_type }.run()?;
            entities.lists.versions.insert(name.to_owned(), version);
        }
    }
    let known = |name: &String| registry.entity_type(name).is_some_and(|found| found.lists_version() > 0);
    entities.lists.versions.retain(|name, _| known(name));
    // The versions are written with the next checkpoint. Until then, the stored ones remain true.
    entities.lists.has_changed = entities.lists.versions != stored;
    Ok(())
}

/// The rebuild of the rows of one type.
struct RowRebuild<'a, 'b> {
    entities: &'a mut EntityWriter<'b>,
    entity_type: &'a Arc<dyn EntityType>,
}

impl RowRebuild<'_, '_> {
    fn run(&mut self) -> Result<(), Error> {
        let name = self.entity_type.name();
        let (entities, rows) = (keys::entities_of(name), keys::rows_of(name));
        let is_empty = |(start, end): &KeyRange| Ok::<_, Error>(self.entities.overlay.scan(start, end, 1)?.is_empty());
        if is_empty(&entities)? && is_empty(&rows)? {
            return Ok(());
        }
        tracing::info!(group = self.entities.overlay.group().0, entity_type = name, "rebuilding the rows of its lists");
        // Forget the version first, so that an interrupted rebuild does not look complete.
        self.entities.lists.versions.remove(name);
        self.entities.overlay.local().put(keys::LISTS, encode(&self.entities.lists.versions)?);
        hand_off(|| {
            self.write_now()?;
            self.for_each_key("old rows are deleted", rows, |rebuild, key| {
                rebuild.entities.overlay.local().delete(key);
                Ok(())
            })?;
            self.for_each_key("entities have their new rows", entities, |rebuild, key| rebuild.add_rows(key))
        })
    }

    /// Calls `change` for each key of a range, and writes its changes. `progress` is a text for the log.
    fn for_each_key(
        &mut self,
        progress: &str,
        (start, end): KeyRange,
        mut change: impl FnMut(&mut Self, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let entity_type = self.entity_type.name();
        let mut scan = Scan::from(&start);
        let mut done = 0;
        loop {
            let found = scan.step(|start, limit| self.entities.overlay.scan_as_stored(start, &end, limit))?;
            if found.is_empty() {
                return self.write_now();
            }
            for (key, _) in found {
                change(self, &key)?;
                if self.entities.overlay.dirty_bytes() >= WRITE_BYTES {
                    self.write_now()?;
                }
                done += 1;
                if done % LOG_EVERY == 0 {
                    tracing::info!(
                        group = self.entities.overlay.group().0,
                        entity_type,
                        "rebuilding lists: {done} {progress}"
                    );
                }
            }
        }
    }

    fn add_rows(&mut self, record_key: &[u8]) -> Result<(), Error> {
        let entity_type = self.entity_type;
        let id = keys::parse_entity_of(entity_type.name(), record_key);
        let Some(key) = id.and_then(|id| EntityKey::new(entity_type.name(), id).ok()) else { return Ok(()) };
        let rows = self.entities.reader().with_entity(&key, |entity| {
            let state = entity.state.as_ref().ok_or(entity.has_unknown_event);
            Ok(state.map(|state| of(entity_type, &key, entity.version, state)))
        })?;
        match rows {
            Ok(rows) => self.entities.list_writer().set_rows(&key, &[], rows),
            Err(has_unknown_event) => self.entities.list_writer().rows_are_wrong(&key, has_unknown_event),
        }
        Ok(())
    }

    /// Writes all changes and waits for that. Use it only before the replica applies entries.
    fn write_now(&mut self) -> Result<(), Error> {
        self.entities.list_writer().write_count();
        let changes = self.entities.overlay.begin_checkpoint();
        let written = self.entities.overlay.storage().write_blocking(Write::from(changes));
        self.entities.overlay.flushed();
        written
    }
}
