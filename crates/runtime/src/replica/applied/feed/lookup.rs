//! Reads the states and events that the feed shows. Nothing here adds an entity to the cache.

use super::{Deleted, Pointer};
use crate::replica::{
    applied::{AppliedState, Entity, EventRecord},
    registry::State,
    rows::{decode, keys, wrong_row},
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

impl AppliedState {
    pub fn current(&self, key: &EntityKey) -> Result<Current, Error> {
        let is_folded = |entity: &Entity| {
            entity.needs_rebuild() && entity.version.saturating_sub(entity.forgotten) <= FOLDED_EVENTS_MAX
        };
        let ready =
            self.with_entity_without_rebuild(key, |entity| Ok((!is_folded(entity)).then(|| self.copy(key, entity))))?;
        if let Some(current) = ready {
            return Ok(current);
        }
        Ok(match self.with_entity(key, |entity| Ok(self.copy(key, entity)))? {
            // Only a rebuild in the cache records the reason.
            Current::Found { state: None, .. } => Current::NeedsRebuild,
            current => current,
        })
    }

    /// Up to `limit` entities of a type that follow `after`, in the order of their keys. An entity comes with its state
    /// if its row has the latest one. The result lacks entities that were created after the last
    /// [`AppliedState::settle`].
    pub fn entities_after(
        &self,
        entity_type: &str,
        after: Option<&EntityKey>,
        limit: usize,
    ) -> Result<Vec<(EntityKey, Option<Current>)>, Error> {
        let (first, end) = keys::entities_of(entity_type);
        let start = after.map_or(first, |after| [keys::entity(after).as_slice(), &[0]].concat());
        let mut found = Vec::new();
        for (key, record) in self.overlay.scan(&start, &end, limit)? {
            let damaged = || wrong_row("a key is cut");
            let key = keys::parse_entity(&key).ok_or_else(damaged)?;
            let current = if self.entities.contains_key(&key) { None } else { self.stored(&key, &record)? };
            found.push((key, current));
        }
        Ok(found)
    }

    /// The events of a change that the entity still has, with their numbers.
    pub fn events_of(&self, change: &Pointer) -> Result<Vec<(u64, Versioned)>, Error> {
        let mut events = Vec::new();
        if change.deleted == Deleted::Entity {
            return Ok(events);
        }
        for sequence in change.version + 1 - change.events..=change.version {
            let Some(record) = self.overlay.get(&keys::history(&change.key, sequence))? else { continue };
            let record: EventRecord = decode(&record)?;
            // An entity that was erased and created again uses the same numbers for other events.
            if record.at_ms == change.at_ms {
                events.push((sequence, record.event));
            }
        }
        Ok(events)
    }

    fn copy(&self, key: &EntityKey, entity: &Entity) -> Current {
        match self.registry.entity_type(&key.entity_type) {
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
    fn stored(&self, key: &EntityKey, record: &[u8]) -> Result<Option<Current>, Error> {
        let (version, _forgotten, at_ms, state): (u64, u64, u64, Option<Versioned>) = decode(record)?;
        let known = self.registry.entity_type(&key.entity_type).zip(state);
        let state = known.and_then(|(entity_type, state)| entity_type.load(&state).ok().flatten());
        Ok(state.map(|state| Current::Found { version, at_ms, state: Some(state) }))
    }
}
