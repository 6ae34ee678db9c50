//! Changes entities: caches them, folds their events, and writes their records and list rows.

use super::{Entity, EntityCache, EntityReader, event_row};
use crate::replica::{
    applied::rejected_tells::RejectedTells,
    entry::{self, ChangeRef, EffectRef},
    lists::{self, ListWriter, Lists},
    options::ENTITY_BYTES,
    registry::{
        Registry, State,
        app_code::{Code, under_lock},
    },
    rows::{encode, keys, overlay::Overlay},
};
use bytes::Bytes;
use quorate_entity::{__private::invariant, EntityKey, Row, Versioned};
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;

/// Borrows the entities, and the parts that change together with them.
pub struct EntityWriter<'a> {
    pub overlay: &'a mut Overlay,
    pub registry: &'a Registry,
    pub cache: &'a mut EntityCache,
    pub lists: &'a mut Lists,
    pub rejected_tells: &'a mut RejectedTells,
}

impl EntityWriter<'_> {
    pub fn reader(&self) -> EntityReader<'_> {
        EntityReader { overlay: self.overlay, registry: self.registry, cache: self.cache }
    }

    pub fn list_writer(&mut self) -> ListWriter<'_> {
        ListWriter { overlay: self.overlay, registry: self.registry, lists: self.lists }
    }

    /// The applied entity. Version 0 and an empty state if it has no events. Does a pending rebuild at once.
    pub fn entity(&mut self, key: &EntityKey) -> Result<&mut Entity, Error> {
        if self.entity_without_rebuild(key)?.needs_rebuild() {
            self.rebuild_now(key)?;
        }
        self.entity_without_rebuild(key)
    }

    /// Like [`Self::entity`], but leaves a rebuild pending.
    pub fn entity_without_rebuild(&mut self, key: &EntityKey) -> Result<&mut Entity, Error> {
        if !self.cache.entities.contains_key(key) {
            let loaded = self.reader().load(key)?;
            if loaded.needs_rebuild() {
                self.cache.rebuilds.waiting.insert(key.clone());
            }
            self.cache.entities.insert(key.clone(), loaded);
        }
        match self.cache.entities.get_mut(key) {
            Some(entity) => {
                entity.used = true;
                Ok(entity)
            }
            None => Err(Error::Poisoned { detail: format!("entity {key} vanished from the cache") }),
        }
    }

    /// The entity's version, the time of its last change, and a copy of its state.
    pub fn copy_of(&mut self, key: &EntityKey) -> Result<(u64, u64, Option<State>), Error> {
        let entity_type = self.registry.entity_type(&key.entity_type);
        let entity = self.entity(key)?;
        let state = match (entity_type, &entity.state) {
            (Some(entity_type), Some(state)) => Some(entity_type.copy(state)),
            _ => None,
        };
        Ok((entity.version, entity.at_ms, state))
    }

    /// The applied state in encoded form. `None` if the entity has no events, or if its state cannot be encoded; the
    /// caller then folds the history.
    pub fn encoded_state(&mut self, key: &EntityKey) -> Result<(u64, Option<Versioned>), Error> {
        let registry = self.registry;
        let entity = self.entity(key)?;
        let state = match (registry.entity_type(&key.entity_type), &entity.state) {
            (Some(entity_type), Some(state)) if entity.version > 0 => {
                entity_type.save(state).ok().map(|state| entity.marked_for_caller(&**entity_type, state))
            }
            _ => None,
        };
        Ok((entity.version, state))
    }

    /// Appends the events to the history and folds them into the state.
    pub(in crate::replica::applied) fn fold(
        &mut self,
        change: &mut ChangeRef<'_>,
        version_floor: u64,
    ) -> Result<u64, Error> {
        let entity_type = self.registry.entity_type(&change.key.entity_type);
        let start =
            entry::start_version(change.base_version, version_floor, change.events.len(), change.wanted_start());
        let version = start + change.events.len() as u64;
        self.write_events(change, start + 1)?;
        let Some(entity) = self.cache.entities.get_mut(&change.key) else { return Ok(version) };
        invariant!(entity.version == change.base_version, "GAPLESS: {} has another version", change.key);
        if let (Some(entity_type), Some(state), None) = (entity_type, &entity.state, &entity.outdated_rows)
            && !change.events.is_empty()
        {
            entity.outdated_rows =
                Some(self.lists.unlisted.rows_before(entity_type, &change.key, entity.version, state));
            self.lists.unwritten.add(&change.key);
        }
        if let (Some(entity_type), Some(state), false) = (entity_type, &mut entity.state, change.events.is_empty()) {
            let (buffer, loss) = (&mut self.cache.event, &mut entity.loss);
            let evolve = || match change.decoded.take() {
                Some(events) => entity_type.evolve_owned(state, events),
                None => change.events.iter().try_for_each(|event| {
                    *loss = entity_type.evolve_checked(state, event.copy_into(buffer))?.max(*loss);
                    Ok(())
                }),
            };
            let folded = under_lock::run(Code::Evolve, &change.key, || guard("evolve", entity_type.name(), evolve));
            if !matches!(folded, Ok(Ok(()))) {
                tracing::error!(entity = %change.key, version, "an event cannot be folded; the entity is closed");
                (entity.state, entity.has_unknown_event) = (None, folded.is_ok());
            }
        }
        if self.cache.event.bytes.capacity() > ENTITY_BYTES {
            self.cache.event.bytes = Vec::new();
        }
        entity.version = version;
        if change.base_version == 0 {
            entity.forgotten = start;
        }
        // An entity without events needs no row.
        if version > 0 {
            entity.at_ms = entity.at_ms.max(change.at_ms);
            entity.dirty = true;
        }
        if entity.state.is_none() && !change.events.is_empty() {
            match entity.needs_rebuild() {
                true => self.rows_wait_for_rebuild(&change.key),
                false => self.entity_is_lost(&change.key),
            }
        }
        Ok(version)
    }

    /// DETERMINISTIC-APPLY: the change itself says whether its events share rows, so an old log gives the old rows.
    fn write_events(&mut self, change: &ChangeRef<'_>, first: u64) -> Result<(), Error> {
        if change.effects.iter().any(|effect| matches!(effect, EffectRef::JoinEvents)) {
            return event_row::write(self.overlay, &change.key, first, change.at_ms, &change.events);
        }
        for (sequence, event) in (first..).zip(&change.events) {
            event_row::write(self.overlay, &change.key, sequence, change.at_ms, std::slice::from_ref(event))?;
        }
        Ok(())
    }

    /// Writes the rows and the record of the entity that has changed last, and drops it from the cache. At the next
    /// checkpoint, that would take longer, because the processor's cache would no longer have the entity.
    pub(in crate::replica::applied) fn write_through(&mut self, key: &EntityKey) -> Result<(), Error> {
        let has_changed = self.cache.entities.get(key).is_some_and(|entity| entity.dirty && entity.state.is_some());
        if !has_changed || !self.lists.unwritten.take_last(key) {
            return Ok(());
        }
        self.update_rows_of(key);
        let Some(entity) = self.cache.entities.remove(key) else { return Ok(()) };
        let state = entity.save(self.registry.entity_type(&key.entity_type)).unwrap_or(None);
        self.overlay.local().put(keys::entity(key), entity.record(state)?);
        Ok(())
    }

    /// Deletes an entity. The next command finds it without events.
    pub fn erase(&mut self, key: &EntityKey) -> Result<(), Error> {
        self.forget_history(key, u64::MAX)?;
        let entity_type = self.registry.entity_type(&key.entity_type);
        let entity = self.cache.entities.remove(key);
        match (entity_type, entity) {
            (Some(entity_type), Some(Entity { version, state: Some(state), outdated_rows, .. })) => {
                let rows =
                    outdated_rows.unwrap_or_else(|| self.lists.unlisted.rows_before(entity_type, key, version, &state));
                self.list_writer().move_rows(key, &rows, &[]);
                self.lists.unlisted.remove(key);
            }
            (_, entity) => {
                self.list_writer().rows_are_wrong(key, entity.is_some_and(|entity| entity.has_unknown_event))
            }
        }
        self.overlay.local().delete(keys::entity(key));
        Ok(())
    }

    /// Writes the changed entities, their list rows and the versions of those into the overlay.
    pub fn settle(&mut self) -> Result<(), Error> {
        self.update_rows();
        self.write_entities()?;
        if std::mem::take(&mut self.lists.has_changed) | self.lists.unlisted.take_changed() {
            self.overlay.local().put(keys::LISTS, encode(&self.cache.complete_lists(self.lists))?);
        }
        Ok(())
    }

    /// Computes the list rows of an entity whose record has just been copied here, in place of the rows `before`.
    pub fn list_copied(&mut self, key: &EntityKey, before: &[Row]) -> Result<(), Error> {
        let entity_type = self.registry.entity_type(&key.entity_type);
        let entity = self.entity(key)?;
        let has_unknown_event = entity.has_unknown_event;
        let readable = entity_type.zip(entity.state.as_ref());
        match readable.map(|(known, state)| lists::of(known, key, entity.version, state)) {
            Some(after) => self.list_writer().set_rows(key, before, after),
            None => self.list_writer().rows_are_wrong(key, has_unknown_event),
        }
        Ok(())
    }

    /// Writes changed entities into the overlay. A state that cannot be encoded is left out; it is folded from its
    /// history when the entity is next loaded.
    fn write_entities(&mut self) -> Result<(), Error> {
        let mut unstored = Vec::new();
        for (key, entity) in self.cache.entities.iter_mut().filter(|(_, e)| e.dirty) {
            let state = entity.save(self.registry.entity_type(&key.entity_type)).unwrap_or_else(|error| {
                unstored.push((key.clone(), error));
                None
            });
            entity.stored_bytes = state.as_ref().map_or(0, |(_, bytes)| bytes.as_ref().len());
            self.overlay.local().put(keys::entity(key), entity.record(state)?);
            entity.dirty = false;
        }
        // One log line per checkpoint, not one per entity.
        if let Some((entity, error)) = unstored.iter().min_by_key(|(entity, _)| entity) {
            let states = unstored.len();
            tracing::error!(%entity, %error, states, "a state cannot be stored; its history is folded when it is needed");
        }
        Ok(())
    }

    /// Writes the rows of the entities that have changed. Orders and tasks change several times within milliseconds, and
    /// usually nobody reads the rows of the states in between.
    pub fn update_rows(&mut self) {
        for key in self.lists.unwritten.take() {
            self.update_rows_of(&key);
        }
        self.list_writer().write_count();
    }

    fn update_rows_of(&mut self, key: &EntityKey) {
        // An erased entity has no rows any more.
        if let Some(entity) = self.cache.entities.get_mut(key)
            && let (Some(before), Some(state)) = (entity.outdated_rows.take(), &entity.state)
            && let Some(entity_type) = self.registry.entity_type(&key.entity_type)
        {
            let mut buffer = std::mem::take(&mut self.lists.unwritten.buffer);
            let is_written = lists::write_rows(entity_type, key, entity.version, state, &mut buffer);
            self.list_writer().set_rows(key, &before, is_written.then_some(&buffer.rows));
            buffer.clear();
            self.lists.unwritten.buffer = buffer;
        }
    }

    /// Up to `limit` list rows with `start <= key < end`. They show all applied changes.
    pub fn scan_rows(&mut self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        self.rebuild_for_rows(start)?;
        self.update_rows();
        self.overlay.scan(start, end, limit)
    }

    /// Records that a cached entity has changed, and has no state from which its rows could be computed.
    pub(super) fn entity_is_lost(&mut self, key: &EntityKey) {
        let has_unknown_event = self.cache.get(key).is_some_and(|entity| entity.has_unknown_event);
        self.list_writer().rows_are_wrong(key, has_unknown_event);
    }
}
