//! The rows of a shard's lists. They are updated before a list is read and before a checkpoint.
//!
//! They are not updated at each change, because an order changes several times within milliseconds.

use super::{Unlisted, by_id::is_found_by_id, counts::CountChange};
use crate::{
    replica::{
        registry::{
            EntityType, Registry, State,
            app_code::{Code, under_lock},
        },
        rows::{keys, overlay::Overlay},
    },
    request::Unavailable,
};
use bytes::Bytes;
use quorate_entity::{__private::RowBuffer, EntityKey, Row};
use quorate_net::__private::supervision::guard;
use std::{collections::BTreeMap, sync::Arc};

/// The version of the stored list rows, by entity type. If a type is missing, its rows are incomplete or there are
/// none.
pub type Versions = BTreeMap<String, u16>;

/// The lists in a replica's applied state.
#[derive(Default)]
pub struct Lists {
    pub versions: Versions,
    /// True if the next checkpoint must write the versions.
    pub has_changed: bool,
    pub unwritten: UnwrittenRows,
    pub unlisted: Unlisted,
}

/// Writes the rows and the counts of lists.
pub struct ListWriter<'a> {
    pub overlay: &'a mut Overlay,
    pub registry: &'a Registry,
    pub lists: &'a mut Lists,
}

/// The changes of lists that wait for `EntityWriter::update_rows`.
#[derive(Default)]
pub struct UnwrittenRows {
    entities: Vec<EntityKey>,
    pub(super) count: Option<CountChange>,
    /// Empty between the updates of two entities.
    pub buffer: RowBuffer,
}

impl UnwrittenRows {
    pub fn add(&mut self, key: &EntityKey) {
        self.entities.push(key.clone());
    }

    /// Removes all entities. The caller must then update their rows.
    pub fn take(&mut self) -> Vec<EntityKey> {
        std::mem::take(&mut self.entities)
    }

    /// Removes the entity if it was added last. The caller must then update its rows.
    pub fn take_last(&mut self, key: &EntityKey) -> bool {
        self.entities.pop_if(|last| last == key).is_some()
    }
}

/// The list rows of an entity in this state; `None` if they cannot be computed.
pub fn of(entity_type: &Arc<dyn EntityType>, key: &EntityKey, version: u64, state: &State) -> Option<Vec<Row>> {
    let mut buffer = RowBuffer::default();
    write_rows(entity_type, key, version, state, &mut buffer).then_some(buffer.rows)
}

/// Like [`of`], into an empty buffer. Returns `false` after a failure.
pub fn write_rows(
    entity_type: &Arc<dyn EntityType>,
    key: &EntityKey,
    version: u64,
    state: &State,
    buffer: &mut RowBuffer,
) -> bool {
    if version == 0 || entity_type.lists_version() == 0 {
        return true;
    }
    let write = || guard("rows", entity_type.name(), || entity_type.write_rows(state, buffer));
    let is_written = matches!(under_lock::run(Code::Rows, key, write), Ok(Ok(())));
    if !is_written {
        tracing::error!(entity = %key, version, "cannot compute the list rows of an entity; lists of its type fail");
    }
    is_written
}

impl ListWriter<'_> {
    pub fn has_lists(&self, key: &EntityKey) -> bool {
        self.registry.entity_type(&key.entity_type).is_some_and(|known| known.lists_version() > 0)
    }

    /// Marks the rows of a type as incomplete, because an entity changed whose rows cannot be computed. They are
    /// rebuilt when that is possible.
    pub(super) fn rows_are_lost(&mut self, entity_type: &str) {
        self.lists.has_changed |= self.lists.versions.remove(entity_type).is_some();
    }

    /// Replaces an entity's rows by the result of [`of`].
    pub fn set_rows(&mut self, key: &EntityKey, before: &[Row], after: Option<impl AsRef<[Row]>>) {
        match after {
            Some(_) => self.lists.unlisted.remove(key),
            None => self.lists.unlisted.add(key),
        }
        self.move_rows(key, before, after.as_ref().map_or(&[], AsRef::as_ref));
    }

    /// Replaces an entity's rows. Most changes of an entity change none of them.
    pub fn move_rows(&mut self, key: &EntityKey, before: &[Row], after: &[Row]) {
        for row in before.iter().filter(|row| !after.contains(row)) {
            if !is_found_by_id(self.registry, key, row) {
                self.overlay.local().delete(keys::row(key, row));
            }
            self.count_row(&key.entity_type, row, -1);
        }
        for row in after.iter().filter(|row| !before.contains(row)) {
            // A plain value has only the counts of its counted lists. The loop above still deletes such rows, because
            // data of format 3 and earlier has them.
            let is_only_counted = row.is_counted() && self.registry.is_plain_value(key);
            if !is_only_counted && !is_found_by_id(self.registry, key, row) {
                self.overlay.local().put_new(keys::row(key, row), Bytes::new());
            }
            self.count_row(&key.entity_type, row, 1);
        }
        if before.is_empty() != after.is_empty()
            && let Some(entity_type) = self.registry.entity_type(&key.entity_type)
        {
            for row in entity_type.rows_of_id(&key.id) {
                if after.is_empty() {
                    self.overlay.local().delete(keys::row(key, &row));
                } else {
                    self.overlay.local().put_new(keys::row(key, &row), Bytes::new());
                }
            }
        }
    }

    /// Records that the stored rows of an entity without a state may be wrong.
    pub fn rows_are_wrong(&mut self, key: &EntityKey, has_unknown_event: bool) {
        if self.has_lists(key) {
            self.lists.unlisted.spoil(&key.entity_type, Unavailable::closed(key, has_unknown_event));
        }
        self.rows_are_lost(&key.entity_type);
    }
}
