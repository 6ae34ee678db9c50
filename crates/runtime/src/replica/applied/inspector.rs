//! Reads of the applied state for the inspector: the ids of a type, and the timers of an entity.

use super::{AppliedState, Timer, Timers};
use crate::replica::{
    ShardMachine,
    rows::{decode, keys, scan::Scan},
};
use quorate_entity::EntityKey;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An entity in the list of its type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedId {
    /// The entity's id.
    pub id: String,
    /// The entity's version.
    pub version: u64,
}

impl ListedId {
    /// The sort key of the list.
    pub(crate) fn order(&self) -> (usize, &str) {
        order(&self.id)
    }
}

impl ShardMachine {
    /// The first entities of a type whose ids follow `after`. The empty text comes before every id.
    pub(crate) fn ids_after(&self, entity_type: &str, after: &str, limit: usize) -> Result<Vec<ListedId>, Error> {
        // A new entity has no row until the next checkpoint. The cache is read first, so no checkpoint can hide one.
        let mut found = self.look(|state| state.cached_ids(entity_type, after, limit));
        let (_, end) = keys::entities_of(entity_type);
        let mut scan = Scan::from(&keys::after(&keys::entity(&EntityKey::unchecked(entity_type, after))));
        let mut rows_read = 0;
        while rows_read < limit {
            let step = self.look(|state| state.stored_ids(&mut scan, &end))?;
            if step.is_empty() {
                break;
            }
            rows_read += step.len();
            found.extend(step.into_iter().map(|(key, version)| ((key.id.len(), key.id.to_string()), version)));
        }
        Ok(found.into_iter().take(limit).map(|((_, id), version)| ListedId { id, version }).collect())
    }
}

impl AppliedState {
    /// Up to `limit` timers of an entity with their due times, in the order of their names.
    pub(crate) fn timers_of(&self, key: &EntityKey, limit: usize) -> Result<Vec<(u64, Timer)>, Error> {
        let start = keys::timer_name(key, "");
        // No text contains this byte.
        let end = keys::join(&[&start, &[0xff]]);
        let mut timers = Vec::new();
        for (_, value) in self.overlay.scan(&start, &end, limit)? {
            let (at_ms, number) = decode(&value)?;
            timers.extend(Timers::get(&self.overlay, at_ms, number)?.map(|timer| (at_ms, timer)));
        }
        Ok(timers)
    }

    /// The version of an entity. It neither decodes the state nor adds the entity to the cache.
    pub(crate) fn version_of(&self, key: &EntityKey) -> Result<u64, Error> {
        match self.entities.get(key) {
            Some(entity) => Ok(entity.version),
            None => Ok(self.record(key)?.0),
        }
    }

    fn cached_ids(&self, entity_type: &str, after: &str, limit: usize) -> BTreeMap<(usize, String), u64> {
        let mut first = BTreeMap::new();
        for (key, entity) in &self.entities {
            if entity.version > 0 && &*key.entity_type == entity_type && order(&key.id) > order(after) {
                first.insert(order(&key.id), entity.version);
                if first.len() > limit {
                    first.pop_last();
                }
            }
        }
        first.into_iter().map(|((length, id), version)| ((length, id.to_owned()), version)).collect()
    }

    fn stored_ids(&self, scan: &mut Scan, end: &[u8]) -> Result<Vec<(EntityKey, u64)>, Error> {
        let rows = scan.step(|start, limit| self.overlay.scan(start, end, limit))?;
        let entities = rows.iter().filter_map(|(row, _)| keys::parse_entity(row));
        entities.map(|key| self.version_of(&key).map(|version| (key, version))).collect()
    }
}

/// Ids sort like the keys of their rows: shorter ones come first.
fn order(id: &str) -> (usize, &str) {
    (id.len(), id)
}
