//! Lists the ids of an entity type, for the inspector.

use super::{EntityCache, EntityReader};
use crate::replica::{
    ShardMachine,
    rows::{keys, scan::Scan},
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
    /// The first entities of a type whose ids follow `after`. The empty text comes before every id.
    pub(crate) fn after(
        machine: &ShardMachine,
        entity_type: &str,
        after: &str,
        limit: usize,
    ) -> Result<Vec<ListedId>, Error> {
        // A new entity has no row until the next checkpoint. The cache is read first, so no checkpoint can hide one.
        let mut found = machine.look(|state| cached_ids(&state.entities, entity_type, after, limit));
        let (_, end) = keys::entities_of(entity_type);
        let mut scan = Scan::from(&keys::after(&keys::entity(&EntityKey::unchecked(entity_type, after))));
        let mut rows_read = 0;
        while rows_read < limit {
            let step = machine.look(|state| stored_ids(state.entity_reader(), &mut scan, &end))?;
            if step.is_empty() {
                break;
            }
            rows_read += step.len();
            found.extend(step.into_iter().map(|(key, version)| ((key.id.len(), key.id.to_string()), version)));
        }
        Ok(found.into_iter().take(limit).map(|((_, id), version)| ListedId { id, version }).collect())
    }

    /// The sort key of the list.
    pub(crate) fn order(&self) -> (usize, &str) {
        order(&self.id)
    }
}

fn cached_ids(cache: &EntityCache, entity_type: &str, after: &str, limit: usize) -> BTreeMap<(usize, String), u64> {
    let mut first = BTreeMap::new();
    for (key, entity) in cache.iter() {
        if entity.version > 0 && &*key.entity_type == entity_type && order(&key.id) > order(after) {
            first.insert(order(&key.id), entity.version);
            if first.len() > limit {
                first.pop_last();
            }
        }
    }
    first.into_iter().map(|((length, id), version)| ((length, id.to_owned()), version)).collect()
}

fn stored_ids(entities: EntityReader<'_>, scan: &mut Scan, end: &[u8]) -> Result<Vec<(EntityKey, u64)>, Error> {
    let rows = scan.step(|start, limit| entities.overlay.scan(start, end, limit))?;
    let found = rows.iter().filter_map(|(row, _)| keys::parse_entity(row));
    found.map(|key| entities.version_of(&key).map(|version| (key, version))).collect()
}

/// Ids sort like the keys of their rows: shorter ones come first.
fn order(id: &str) -> (usize, &str) {
    (id.len(), id)
}
