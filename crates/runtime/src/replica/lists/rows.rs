//! The rows of a shard's lists. They are updated before a list is read and before a checkpoint.

use super::{ListEntry, ListPart, ListQuery, Room, counts::CountChange};
use crate::{
    replica::{
        applied::AppliedState,
        registry::{
            EntityType, State,
            app_code::{Code, under_lock},
        },
        rows::keys,
    },
    request::{StoredState, Unavailable},
};
use bytes::Bytes;
use quorate_entity::{__private::RowBuffer, EntityKey, Place, Row, Versioned};
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;
use std::{collections::BTreeMap, sync::Arc};

/// The version of the stored list rows, by entity type. If a type is missing, its rows are incomplete or there are
/// none.
pub type Versions = BTreeMap<String, u16>;

/// The changes of lists that wait for [`AppliedState::update_rows`].
#[derive(Default)]
pub struct UnwrittenRows {
    entities: Vec<EntityKey>,
    pub(super) count: Option<CountChange>,
    /// Empty between the updates of two entities.
    buffer: RowBuffer,
}

impl UnwrittenRows {
    pub fn add(&mut self, key: &EntityKey) {
        self.entities.push(key.clone());
    }

    /// Removes the entity if it was added last. The caller must then update its rows.
    pub fn take_last(&mut self, key: &EntityKey) -> bool {
        self.entities.pop_if(|last| last == key).is_some()
    }
}

/// The list rows of an entity in this state; `None` if they cannot be computed.
pub fn of(entity_type: &Arc<dyn EntityType>, key: &EntityKey, version: u64, state: &State) -> Option<Vec<Row>> {
    let mut buffer = RowBuffer::default();
    write(entity_type, key, version, state, &mut buffer).then_some(buffer.rows)
}

/// Like [`of`], into an empty buffer. Returns `false` after a failure.
fn write(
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

impl AppliedState {
    /// Writes the rows of the entities that have changed. Orders and tasks change several times within milliseconds, and
    /// usually nobody reads the rows of the states in between.
    pub fn update_rows(&mut self) {
        for key in std::mem::take(&mut self.unwritten_rows.entities) {
            self.update_rows_of(&key);
        }
        self.write_count();
    }

    pub(in crate::replica) fn update_rows_of(&mut self, key: &EntityKey) {
        // An erased entity has no rows any more.
        if let Some(entity) = self.entities.get_mut(key)
            && let (Some(before), Some(state)) = (entity.outdated_rows.take(), &entity.state)
            && let Some(entity_type) = self.registry.entity_type(&key.entity_type)
        {
            let mut buffer = std::mem::take(&mut self.unwritten_rows.buffer);
            let is_written = write(entity_type, key, entity.version, state, &mut buffer);
            self.set_rows(key, &before, is_written.then_some(&buffer.rows));
            buffer.clear();
            self.unwritten_rows.buffer = buffer;
        }
    }

    /// Up to `limit` list rows with `start <= key < end`. They show all applied changes.
    pub fn scan_rows(&mut self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        self.rebuild_for_rows(start)?;
        self.update_rows();
        self.overlay.scan(start, end, limit)
    }

    /// Replaces an entity's rows by the result of [`of`].
    pub(in crate::replica) fn set_rows(&mut self, key: &EntityKey, before: &[Row], after: Option<impl AsRef<[Row]>>) {
        match after {
            Some(_) => self.unlisted.remove(key),
            None => self.unlisted.add(key),
        }
        self.move_rows(key, before, after.as_ref().map_or(&[], AsRef::as_ref));
    }

    /// Replaces an entity's rows. Most changes of an entity change none of them.
    pub fn move_rows(&mut self, key: &EntityKey, before: &[Row], after: &[Row]) {
        for row in before.iter().filter(|row| !after.contains(row)) {
            self.overlay.local().delete(keys::row(key, row));
            self.count_row(&key.entity_type, row, -1);
        }
        for row in after.iter().filter(|row| !before.contains(row)) {
            // A plain value has only the counts of its counted lists. The loop above still deletes such rows, because
            // releases up to 0.1.2 wrote them.
            if !(row.is_counted() && self.registry.is_plain_value(key)) {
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

    /// Marks the rows of a type as incomplete, because an entity changed whose rows cannot be computed. They are
    /// rebuilt when that is possible.
    pub fn rows_are_lost(&mut self, entity_type: &str) {
        self.lists_changed |= self.lists.remove(entity_type).is_some();
    }

    /// Records that a cached entity has changed, and has no state from which its rows could be computed.
    pub(in crate::replica) fn entity_is_lost(&mut self, key: &EntityKey) {
        self.rows_are_wrong(key, self.entities.get(key).is_some_and(|entity| entity.has_unknown_event));
    }

    /// Records that the stored rows of an entity without a state may be wrong.
    pub(in crate::replica) fn rows_are_wrong(&mut self, key: &EntityKey, has_unknown_event: bool) {
        if self.has_lists(key) {
            self.unlisted.spoil(&key.entity_type, Unavailable::closed(key, has_unknown_event));
        }
        self.rows_are_lost(&key.entity_type);
    }

    /// Reads the next rows of a list, with the states of their entities.
    pub fn list(&mut self, asked: &ListQuery, room: Room) -> Result<ListPart, Error> {
        let prefixes = asked.lists.iter().map(|(list, of)| keys::list(&asked.entity_type, list, of));
        let prefixes: Vec<_> = prefixes.collect();
        let Some((walked, others)) = prefixes.split_first() else { return Ok(ListPart::default()) };
        let (start, end) = range(walked, asked);
        let rows = self.scan_rows(&start, &end, room.rows)?;
        let applied_index = self.meta.progress.position.map_or(0, |position| position.index);
        let (mut entries, mut bytes, mut looked_at) = (Vec::new(), 0, asked.after.clone());
        for (at, (key, _)) in rows.iter().enumerate() {
            let Some((order, id)) = keys::parse_place(walked, key) else { continue };
            let place = Place { order, id: id.to_owned() };
            if self.is_in(others, &place)? {
                let (version, state) = self.listed_state(&asked.entity_type, id)?;
                let state = StoredState { state, version, applied_index, stopped: false };
                bytes += state.bytes();
                if bytes > room.bytes && !(room.is_empty && entries.is_empty()) {
                    return Ok(ListPart { entries, rest_after: looked_at });
                }
                entries.push(ListEntry { place: place.clone(), state });
            }
            looked_at = Some(place);
            if entries.len() >= asked.limit as usize && at + 1 < rows.len() {
                return Ok(ListPart { entries, rest_after: looked_at });
            }
        }
        let rest_after = looked_at.filter(|_| rows.len() == room.rows);
        Ok(ListPart { entries, rest_after })
    }

    fn is_in(&self, lists: &[Vec<u8>], place: &Place) -> Result<bool, Error> {
        for list in lists {
            if self.overlay.get(&keys::place(list, place.order, &place.id))?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The listed part of an entity's state. Reads the cache but adds nothing to it, so that reading a long list does
    /// not evict entities in use. An entity that needs a rebuild has no state.
    fn listed_state(&self, entity_type: &str, id: &str) -> Result<(u64, Option<Versioned>), Error> {
        let damaged = |detail: String| Error::Corrupt { place: "a list".into(), detail };
        let key = EntityKey::new(entity_type, id).map_err(|e| damaged(e.to_string()))?;
        let registered = self.registry.entity_type(entity_type).cloned();
        self.with_entity_without_rebuild(&key, |entity| match (&registered, entity.state_for_callers(&self.registry)) {
            (Some(registered), Some(state)) => Ok((entity.version, registered.save_listed(state).ok())),
            _ => Ok((entity.version, None)),
        })
    }
}

/// The key range of a query: from the position to continue from, or from the lowest order, up to the highest order.
fn range(list: &[u8], asked: &ListQuery) -> (Vec<u8>, Vec<u8>) {
    let (lowest, highest) = asked.orders;
    let lowest = keys::place(list, lowest, "");
    let after = asked.after.as_ref().map(|after| [keys::place(list, after.order, &after.id), vec![0]].concat());
    // Ids are ASCII.
    let end = [keys::place(list, highest, ""), vec![0xff]].concat();
    (after.map_or(lowest.clone(), |after| after.max(lowest)), end)
}
