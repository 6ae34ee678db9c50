//! Reads the states and events that the feed shows. Nothing here adds an entity to the cache.

use super::{Deleted, Pointer};
use crate::replica::{
    applied::{Entity, EntityReader, EventRow},
    registry::State,
    rows::{decode, keys, overlay::Overlay, wrong_row},
};
use quorate_entity::{EntityKey, Versioned};
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;

/// A missing state is folded at once from up to this many events. The shard applies nothing meanwhile.
const FOLDED_EVENTS_MAX: u64 = 100;

/// An entity at the time of a read.
pub enum Current {
    Absent,
    /// `state` is a copy; `None` if `evolve` has failed.
    Found {
        version: u64,
        at_ms: u64,
        state: Option<State>,
    },
    /// This build cannot decode one of its events.
    TooNew,
    NeedsRebuild,
}

impl Current {
    pub fn of(entities: EntityReader<'_>, key: &EntityKey) -> Result<Current, Error> {
        let is_folded = |entity: &Entity| {
            entity.needs_rebuild() && entity.version.saturating_sub(entity.forgotten) <= FOLDED_EVENTS_MAX
        };
        let ready = entities.with_entity_without_rebuild(key, |entity| {
            Ok((!is_folded(entity)).then(|| Self::copy(entities, key, entity)))
        })?;
        if let Some(current) = ready {
            return Ok(current);
        }
        Ok(match entities.with_entity(key, |entity| Ok(Self::copy(entities, key, entity)))? {
            // Only a rebuild in the cache records the reason.
            Current::Found { state: None, .. } => Current::NeedsRebuild,
            current => current,
        })
    }

    /// Up to `limit` entities of a type that follow `after`, in the order of their keys. An entity comes with its state
    /// if its row has the latest one. The result lacks entities that were created after the last
    /// `AppliedState::settle`.
    pub fn after(
        entities: EntityReader<'_>,
        entity_type: &str,
        after: Option<&EntityKey>,
        limit: usize,
    ) -> Result<Vec<(EntityKey, Option<Current>)>, Error> {
        let (first, end) = keys::entities_of(entity_type);
        let start = after.map_or(first, |after| [keys::entity(after).as_slice(), &[0]].concat());
        let mut found = Vec::new();
        for (key, record) in entities.overlay.scan(&start, &end, limit)? {
            let damaged = || wrong_row("a key is cut");
            let key = keys::parse_entity(&key).ok_or_else(damaged)?;
            let current =
                if entities.cache.get(&key).is_some() { None } else { Self::stored(entities, &key, &record)? };
            found.push((key, current));
        }
        Ok(found)
    }

    fn copy(entities: EntityReader<'_>, key: &EntityKey, entity: &Entity) -> Current {
        match entities.registry.entity_type(&key.entity_type) {
            _ if entity.version == 0 => Current::Absent,
            _ if entity.needs_rebuild() => Current::NeedsRebuild,
            Some(entity_type) if !entity.has_unknown_event => Current::Found {
                version: entity.version,
                at_ms: entity.at_ms,
                state: entity
                    .state
                    .as_ref()
                    .and_then(|state| guard("clone", entity_type.name(), || entity_type.copy(state)).ok()),
            },
            _ => Current::TooNew,
        }
    }

    /// `None` if the record has no state that this build reads.
    fn stored(entities: EntityReader<'_>, key: &EntityKey, record: &[u8]) -> Result<Option<Current>, Error> {
        let (version, _forgotten, at_ms, state): (u64, u64, u64, Option<Versioned>) = decode(record)?;
        let known = entities.registry.entity_type(&key.entity_type).zip(state);
        let state = known.and_then(|(entity_type, state)| entity_type.load(&state).ok().flatten());
        Ok(state.map(|state| Current::Found { version, at_ms, state: Some(state) }))
    }
}

impl Pointer {
    /// The events of the change that the entity still has, with their numbers.
    pub fn stored_events(&self, rows: &Overlay) -> Result<Vec<(u64, Versioned)>, Error> {
        let mut events = Vec::new();
        if self.deleted == Deleted::Entity {
            return Ok(events);
        }
        for first in self.version + 1 - self.events..=self.version {
            if events.last().is_some_and(|(last, _)| first <= *last) {
                continue;
            }
            let Some(row) = rows.get(&keys::history(&self.key, first))? else { continue };
            let row = EventRow::decode(&row)?;
            // An entity that was erased and created again uses the same numbers for other events.
            if row.at_ms == self.at_ms {
                events.extend((first..=self.version).zip(row.owned_events()));
            }
        }
        Ok(events)
    }
}
