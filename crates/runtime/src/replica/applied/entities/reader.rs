//! Reads entities from the cache or from their rows. Nothing here adds an entity to the cache.

use super::{Entity, EntityCache, EntityRecord, rebuild::Pending};
use crate::replica::{
    registry::{Registry, State, partial},
    rows::{decode, keys, overlay::Overlay},
};
use bytes::Bytes;
use quorate_entity::EntityKey;
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;

#[derive(Clone, Copy)]
pub struct EntityReader<'a> {
    pub overlay: &'a Overlay,
    pub registry: &'a Registry,
    pub cache: &'a EntityCache,
}

impl EntityReader<'_> {
    /// Passes the applied entity to `show`. Does not add it to the cache.
    pub fn with_entity<R>(&self, key: &EntityKey, show: impl FnOnce(&Entity) -> Result<R, Error>) -> Result<R, Error> {
        self.with_entity_without_rebuild(key, |entity| match entity.needs_rebuild() {
            true => show(&self.rebuilt_copy(key, entity)?),
            false => show(entity),
        })
    }

    /// Like [`Self::with_entity`], but an entity that needs a rebuild has no state.
    pub fn with_entity_without_rebuild<R>(
        &self,
        key: &EntityKey,
        show: impl FnOnce(&Entity) -> Result<R, Error>,
    ) -> Result<R, Error> {
        match self.cache.get(key) {
            Some(entity) => show(entity),
            None => show(&self.load(key)?),
        }
    }

    /// Passes an entity's state to `look`, without adding it to the cache. Returns the version and the result. `None`
    /// if the entity has no events or no readable state.
    pub fn with_state<R>(&self, key: &EntityKey, look: impl FnOnce(&State) -> R) -> Result<Option<(u64, R)>, Error> {
        self.with_entity(key, |entity| {
            Ok(entity.state.as_ref().filter(|_| entity.version > 0).map(|state| (entity.version, look(state))))
        })
    }

    /// The version of an entity, and its record as the next checkpoint would have it.
    pub fn record(&self, key: &EntityKey) -> Result<(u64, Option<Bytes>), Error> {
        let record = match self.cache.get(key).filter(|entity| entity.dirty) {
            Some(entity) => {
                let state = entity.save(self.registry.entity_type(&key.entity_type)).unwrap_or(None);
                Some(Bytes::copy_from_slice(entity.record(state)?.as_ref()))
            }
            None => self.overlay.get(&keys::entity(key))?,
        };
        let version = record.as_deref().map(decode::<EntityRecord>).transpose()?.map_or(0, |record| record.version);
        Ok((version, record))
    }

    /// The version of an entity. It neither decodes the state nor adds the entity to the cache.
    pub fn version_of(&self, key: &EntityKey) -> Result<u64, Error> {
        match self.cache.get(key) {
            Some(entity) => Ok(entity.version),
            None => Ok(self.record(key)?.0),
        }
    }

    pub(super) fn load(&self, key: &EntityKey) -> Result<Entity, Error> {
        let record: Option<EntityRecord> = self.overlay.value(&keys::entity(key))?;
        let (version, forgotten, at_ms, stored) =
            record.map_or((0, 0, 0, None), |r| (r.version, r.forgotten, r.at_ms, r.state));
        let Some(entity_type) = self.registry.entity_type(&key.entity_type) else {
            return Ok(Entity::new(version, forgotten, at_ms, None));
        };
        let stored_bytes = stored.as_ref().map_or(0, |state| state.bytes.len());
        let state = match &stored {
            _ if version == 0 => guard("default", entity_type.name(), || entity_type.empty()).ok(),
            Some(stored) => match entity_type.load(stored) {
                // NOTHING-IS-DROPPED: a later build may have added or removed a field.
                Ok(Some(state)) if self.registry.has_successor() && entity_type.has_other_fields(&state, stored) => {
                    None
                }
                Ok(state) => state,
                Err(error) => {
                    tracing::error!(entity = %key, %error, "a stored state cannot be read; folding its history");
                    None
                }
            },
            None => None,
        };
        let pending = state.is_none().then(|| Pending::new(version));
        let loss = stored.as_ref().filter(|_| state.is_some()).and_then(partial::marked_loss);
        Ok(Entity { loss, pending, stored_bytes, ..Entity::new(version, forgotten, at_ms, state) })
    }
}
