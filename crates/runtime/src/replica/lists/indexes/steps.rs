//! The log items that declare, build and drop indexes.

use super::{Index, Indexes, Scope, Stage, row_value, scope_key};
use crate::replica::{
    applied::EntityWriter,
    rows::{decode, encode, keys, overlay::Overlay},
};
use quorate_entity::EntityKey;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// Maximum number of entities that one step adds to an index. The shard applies nothing else meanwhile.
const STEP_ENTITIES: usize = 256;
/// Maximum number of rows that one step deletes.
const STEP_ROWS: usize = 1024;
/// A step ends when its states and rows have this size, in bytes.
const STEP_BYTES: usize = 256 << 10;

/// All indexes of a scope: the entities of one type whose ids begin with `<scope>:`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexSet {
    /// The name of the scope.
    pub scope: String,
    /// The list that contains all entities of the scope, with the scope's name as its value.
    pub list: String,
    /// A shard ignores a set unless its version is higher than that of the one before.
    pub version: u64,
    /// One text for each index, from which the entity type computes the keys.
    pub definitions: Vec<String>,
}

/// A change of the indexes of a scope, in a log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexStep {
    /// Adds the missing indexes, drops the others, and continues.
    Set { entity_type: String, set: IndexSet },
    /// Builds or deletes the next rows.
    Continue { entity_type: String, scope: String },
}

impl Indexes {
    /// The next step of each scope that has an index to build or to drop.
    pub fn next_steps(&self) -> Vec<IndexStep> {
        let unfinished = self.0.values().filter(|scope| scope.indexes.iter().any(|index| index.stage != Stage::Ready));
        unfinished
            .map(|scope| IndexStep::Continue { entity_type: scope.entity_type.clone(), scope: scope.name.clone() })
            .collect()
    }

    /// The version of the last [`IndexSet`] of a scope; 0 if there was none.
    pub(crate) fn version(&self, rows: &Overlay, entity_type: &str, scope: &str) -> Result<u64, Error> {
        Ok(Scope::load(rows, entity_type, scope)?.version)
    }

    pub(in crate::replica) fn step(&mut self, entities: &mut EntityWriter<'_>, step: IndexStep) -> Result<(), Error> {
        let mut scope = match step {
            IndexStep::Set { entity_type, set } => {
                entities.overlay.track(&scope_key(&entity_type, &set.scope));
                let mut scope = Scope::load(entities.overlay, &entity_type, &set.scope)?;
                scope.set(set);
                scope
            }
            IndexStep::Continue { entity_type, scope } => Scope::load(entities.overlay, &entity_type, &scope)?,
        };
        scope.advance(entities)?;
        let key = scope_key(&scope.entity_type, &scope.name);
        entities.overlay.local().put(key.clone(), encode(&scope)?);
        if scope.indexes.is_empty() {
            self.0.remove(&key);
        } else {
            self.0.insert(key, scope);
        }
        Ok(())
    }

    /// Declares the indexes that another shard has in this row of a scope.
    pub(in crate::replica) fn copy_scope(&mut self, entities: &mut EntityWriter<'_>, row: &[u8]) -> Result<(), Error> {
        let Scope { entity_type, name, list, version, indexes } = decode(row)?;
        let kept = indexes.into_iter().filter(|index| !matches!(index.stage, Stage::Dropping(_)));
        let set = IndexSet { scope: name, list, version, definitions: kept.map(|index| index.definition).collect() };
        self.step(entities, IndexStep::Set { entity_type, set })
    }
}

impl Scope {
    fn set(&mut self, IndexSet { scope, list, version, definitions }: IndexSet) {
        if version <= self.version {
            return;
        }
        (self.name, self.list, self.version) = (scope, list, version);
        let is_dropped = |index: &Index| matches!(index.stage, Stage::Dropping(_));
        for index in &mut self.indexes {
            if !is_dropped(index) && !definitions.contains(&index.definition) {
                index.stage = Stage::Dropping(Vec::new());
            }
        }
        for definition in definitions {
            if !self.indexes.iter().any(|index| !is_dropped(index) && index.definition == definition) {
                let is_free = |number: &u32| self.indexes.iter().all(|index| index.number != *number);
                let number = (0..u32::MAX).find(is_free).unwrap_or(u32::MAX);
                self.indexes.push(Index { number, definition, stage: Stage::Building(Vec::new()) });
            }
        }
    }

    fn load(rows: &Overlay, entity_type: &str, name: &str) -> Result<Scope, Error> {
        match rows.get(&scope_key(entity_type, name))? {
            Some(stored) => decode(&stored),
            None => Ok(Scope { entity_type: entity_type.to_owned(), name: name.to_owned(), ..Scope::default() }),
        }
    }

    /// Works on one index after the other, until one remains unfinished.
    fn advance(&mut self, entities: &mut EntityWriter<'_>) -> Result<(), Error> {
        let mut bytes = 0;
        while let Some(at) = self.indexes.iter().position(|index| index.stage != Stage::Ready) {
            let index = &self.indexes[at];
            let next = match &index.stage {
                Stage::Building(from) => Some(self.add_rows(entities, index, from, &mut bytes)?),
                Stage::Dropping(from) => delete_rows(entities.overlay, &self.prefix(index), from)?.map(Stage::Dropping),
                Stage::Ready => break,
            };
            match next {
                None => _ = self.indexes.remove(at),
                Some(Stage::Ready) => self.indexes[at].stage = Stage::Ready,
                Some(unfinished) => {
                    self.indexes[at].stage = unfinished;
                    break;
                }
            }
        }
        Ok(())
    }

    /// Adds the rows of the next entities, and their size to `bytes`. An entity that has changed since the index was
    /// declared has some of them already.
    fn add_rows(
        &self,
        entities: &mut EntityWriter<'_>,
        index: &Index,
        from: &[u8],
        bytes: &mut usize,
    ) -> Result<Stage, Error> {
        let list = keys::list(&self.entity_type, &self.list, &self.name);
        // Ids are ASCII.
        let end = [keys::place(&list, u64::MAX, ""), vec![0xff]].concat();
        let members = entities.scan_rows(&[list.as_slice(), from].concat(), &end, STEP_ENTITIES + 1)?;
        let entity_type = entities.registry.entity_type(&self.entity_type);
        for (number, (member, _)) in members.iter().enumerate() {
            if number == STEP_ENTITIES || *bytes >= STEP_BYTES {
                return Ok(Stage::Building(member[list.len()..].to_vec()));
            }
            let id = keys::parse_place(&list, member).map(|(_, id)| id);
            let Some(entity) = id.and_then(|id| EntityKey::new(&self.entity_type, id).ok()) else { continue };
            let found = entities.reader().with_state(&entity, |state| {
                let saved = entity_type.and_then(|entity_type| entity_type.save(state).ok());
                (saved.map_or(0, |saved| saved.bytes.len()), self.rows(entities.registry, index, &entity, state))
            })?;
            let Some((_, (state_bytes, rows))) = found else { continue };
            *bytes += state_bytes + rows.iter().map(Vec::len).sum::<usize>();
            for row in rows {
                entities.overlay.local().put(row, row_value(&entity));
            }
        }
        Ok(Stage::Ready)
    }
}

/// Deletes the next rows. Returns the position of those that are left.
fn delete_rows(overlay: &mut Overlay, prefix: &[u8], from: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    let end = [prefix, &[0xff]].concat();
    let rows = overlay.scan(&[prefix, from].concat(), &end, STEP_ROWS)?;
    let rest = rows.last().filter(|_| rows.len() == STEP_ROWS).map(|(last, _)| keys::after(&last[prefix.len()..]));
    for (row, _) in rows {
        overlay.local().delete(row);
    }
    Ok(rest)
}
