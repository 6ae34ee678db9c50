//! Indexes that an app declares at run time, for the entities of one *scope*: those whose ids begin with `<scope>:`.
//!
//! ```text
//! Set ─▶ Building ─ Continue* ─▶ Ready ─ Set ─▶ Dropping ─ Continue* ─▶ gone
//! ```
//!
//! Apply changes the rows of an entity together with the entity, from the moment at which an index is declared. The rows
//! of older entities are added in steps. Each step is a log item, so every replica has the same progress, and the next
//! owner continues from there. An index changes no entity. A backup contains no index: the app declares it again.

mod steps;
#[cfg(test)]
mod tests;

pub use steps::{IndexSet, IndexStep};

use crate::replica::{
    applied::{EntityReader, EntityWriter},
    registry::{
        Registry, State,
        app_code::{Code, under_lock},
    },
    rows::{RowKind, decode, keys, overlay::Overlay},
};
use bytes::Bytes;
use quorate_entity::EntityKey;
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

/// The first bytes of the keys of scopes, and of the keys of their rows.
const SCOPES: &[u8] = RowKind::IndexScope.prefix();
const ROWS: &[u8] = RowKind::IndexRow.prefix();
/// Number of scopes that are read at once when a replica opens.
const LOAD_STEP: usize = 256;

/// The scopes that have indexes, by their keys.
#[derive(Default)]
pub struct Indexes(BTreeMap<Vec<u8>, Scope>);

/// It stays on disk without indexes, too, so that an older declaration cannot come back.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Scope {
    entity_type: String,
    name: String,
    /// See [`IndexSet`].
    list: String,
    version: u64,
    indexes: Vec<Index>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Index {
    /// Names the index in the keys of its rows.
    number: u32,
    definition: String,
    stage: Stage,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Stage {
    /// The entities before this position in the scope's list have their rows.
    Building(Vec<u8>),
    Ready,
    /// The rows before this position are deleted.
    Dropping(Vec<u8>),
}

/// A row of an index. Its *position* is its key, followed by the id of its entity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct IndexRow {
    /// The key of the row, followed by the id of its entity.
    pub position: Vec<u8>,
    /// The id of the entity.
    pub id: Arc<str>,
}

impl Scope {
    /// The common prefix of the rows of an index.
    fn prefix(&self, index: &Index) -> Vec<u8> {
        [ROWS, self.entity_type.as_bytes(), &[0], self.name.as_bytes(), &[0], &index.number.to_be_bytes()].concat()
    }

    fn rows(&self, registry: &Registry, index: &Index, entity: &EntityKey, state: &State) -> Vec<Vec<u8>> {
        let Some(entity_type) = registry.entity_type(&entity.entity_type) else { return Vec::new() };
        let keys =
            || guard("index_keys", entity_type.name(), || entity_type.index_keys(&index.definition, &entity.id, state));
        let keys = under_lock::run(Code::Rows, entity, keys).unwrap_or_else(|_| {
            tracing::error!(%entity, index = %index.definition, "cannot compute the keys of an entity; it is not indexed");
            Vec::new()
        });
        let prefix = self.prefix(index);
        keys.iter().map(|key| [prefix.as_slice(), key.as_slice(), entity.id.as_bytes()].concat()).collect()
    }
}

impl Indexes {
    pub(in crate::replica) fn load(rows: &Overlay) -> Result<Self, Error> {
        let mut loaded = Self::default();
        let mut start = SCOPES.to_vec();
        loop {
            let found = rows.scan(&start, ROWS, LOAD_STEP)?;
            let Some((last, _)) = found.last() else { return Ok(loaded) };
            start = keys::after(last);
            for (key, value) in found {
                let scope: Scope = decode(&value)?;
                if !scope.indexes.is_empty() {
                    loaded.0.insert(key, scope);
                }
            }
        }
    }

    /// Number of scopes that have indexes.
    pub fn scopes(&self) -> usize {
        self.0.len()
    }

    /// The definitions of a scope's indexes that have the rows of all entities.
    pub fn ready(&self, entity_type: &str, scope: &str) -> Vec<String> {
        let indexes = self.0.get(&scope_key(entity_type, scope)).into_iter().flat_map(|scope| &scope.indexes);
        indexes.filter(|index| index.stage == Stage::Ready).map(|index| index.definition.clone()).collect()
    }

    fn scope_of(&self, entity: &EntityKey) -> Option<&Scope> {
        if self.0.is_empty() {
            return None;
        }
        let (scope, _) = entity.id.split_once(':')?;
        self.0.get(&scope_key(&entity.entity_type, scope))
    }

    /// True if the entity is in a scope with indexes. Each change of it must then be between [`Self::rows_before`] and
    /// [`Self::replace_rows`].
    pub(in crate::replica) fn cover(&self, entity: &EntityKey) -> bool {
        self.scope_of(entity).is_some()
    }

    /// The rows of an entity that is about to change.
    pub(in crate::replica) fn rows_before(
        &self,
        entities: &mut EntityWriter<'_>,
        entity: &EntityKey,
    ) -> Result<BTreeSet<Vec<u8>>, Error> {
        // Caches the entity, so that it is read only once.
        entities.entity(entity)?;
        self.rows_of(entities.reader(), entity)
    }

    /// Updates the rows of an entity that has changed.
    pub(in crate::replica) fn replace_rows(
        &self,
        entities: &mut EntityWriter<'_>,
        entity: &EntityKey,
        before: &BTreeSet<Vec<u8>>,
    ) -> Result<(), Error> {
        let after = self.rows_of(entities.reader(), entity)?;
        for row in before.difference(&after) {
            entities.overlay.local().delete(row);
        }
        for row in after.difference(before) {
            entities.overlay.local().put_new(row, row_value(entity));
        }
        Ok(())
    }

    /// Up to `limit` rows of an index; `None` unless it is ready.
    pub(crate) fn scan(
        &self,
        rows: &Overlay,
        (entity_type, scope, definition): (&str, &str, &str),
        positions: Range<&[u8]>,
        limit: usize,
    ) -> Result<Option<Vec<IndexRow>>, Error> {
        let Some(scope) = self.0.get(&scope_key(entity_type, scope)) else { return Ok(None) };
        let is_asked = |index: &&Index| index.stage == Stage::Ready && index.definition == definition;
        let Some(index) = scope.indexes.iter().find(is_asked) else { return Ok(None) };
        let prefix = scope.prefix(index);
        let (start, end) = ([prefix.as_slice(), positions.start].concat(), [prefix.as_slice(), positions.end].concat());
        let row = |(key, value): (Vec<u8>, Bytes)| {
            let position = key[prefix.len()..].to_vec();
            Ok(IndexRow { id: entity_of(entity_type, &position, &value)?.id, position })
        };
        rows.scan(&start, &end, limit)?.into_iter().map(row).collect::<Result<_, _>>().map(Some)
    }

    fn rows_of(&self, entities: EntityReader<'_>, entity: &EntityKey) -> Result<BTreeSet<Vec<u8>>, Error> {
        let Some(scope) = self.scope_of(entity) else { return Ok(BTreeSet::new()) };
        let rows = entities.with_state(entity, |state| {
            let kept = scope.indexes.iter().filter(|index| !matches!(index.stage, Stage::Dropping(_)));
            kept.flat_map(|index| scope.rows(entities.registry, index, entity, state)).collect::<BTreeSet<_>>()
        })?;
        Ok(rows.map(|(_, rows)| rows).unwrap_or_default())
    }
}

fn scope_key(entity_type: &str, scope: &str) -> Vec<u8> {
    [SCOPES, entity_type.as_bytes(), &[0], scope.as_bytes()].concat()
}

/// The value of a row: the length of the id at the end of its key.
fn row_value(entity: &EntityKey) -> [u8; 1] {
    [u8::try_from(entity.id.len()).unwrap_or(u8::MAX)]
}

fn entity_of(entity_type: &str, position: &[u8], value: &[u8]) -> Result<EntityKey, Error> {
    let start = value.first().and_then(|length| position.len().checked_sub(usize::from(*length)));
    let id = start.and_then(|start| std::str::from_utf8(&position[start..]).ok());
    let entity = id.and_then(|id| EntityKey::new(entity_type, id).ok());
    entity.ok_or_else(|| Error::Corrupt { place: "an index".into(), detail: "a row names no entity".into() })
}
