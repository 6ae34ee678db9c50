//! [`Unlisted`]: the entities whose list rows this replica lacks.
//!
//! LIST-IS-WHOLE: a replica answers no list of their types. Nothing here is stored. A checkpoint leaves out the version
//! of such a type's rows, so the next start computes them again and finds the same entities.

use super::of;
use crate::{
    replica::registry::{EntityType, State},
    request::Unavailable,
};
use quorate_entity::{EntityKey, Row};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Maximum number of entities without rows. A further one spoils the lists of its type until the next start.
const ENTITIES_MAX: usize = 4096;

#[derive(Default)]
pub struct Unlisted {
    /// `rows` has panicked on the present states of these entities, so they have no rows. A later state can have some.
    entities: BTreeSet<EntityKey>,
    /// The types with rows that may be wrong, each with the error for its lists. Only the next start corrects them.
    spoiled: BTreeMap<Arc<str>, Unavailable>,
    has_changed: bool,
}

impl Unlisted {
    /// Fails if the lists of this type lack an entity.
    pub fn check(&self, entity_type: &str) -> Result<(), Unavailable> {
        let unlisted = || self.entities.iter().find(|key| &*key.entity_type == entity_type).map(failed);
        self.spoiled.get(entity_type).cloned().or_else(unlisted).map_or(Ok(()), Err)
    }

    /// The stored rows of an entity, which has this state and is about to change.
    pub fn rows_before(
        &mut self,
        known: &Arc<dyn EntityType>,
        key: &EntityKey,
        version: u64,
        state: &State,
    ) -> Vec<Row> {
        match self.entities.contains(key) {
            true => Vec::new(),
            false => self.or_none(key, of(known, key, version, state)),
        }
    }

    /// The stored rows of an entity, given those that were computed for its former state.
    pub fn or_none(&mut self, key: &EntityKey, computed: Option<Vec<Row>>) -> Vec<Row> {
        if computed.is_none() && !self.entities.contains(key) {
            // Another build has written its rows, and this one cannot find them.
            self.spoil(&key.entity_type, failed(key));
        }
        computed.unwrap_or_default()
    }

    pub fn add(&mut self, key: &EntityKey) {
        match self.entities.len() < ENTITIES_MAX {
            true => self.has_changed |= self.entities.insert(key.clone()),
            false => self.spoil(&key.entity_type, failed(key)),
        }
    }

    pub fn remove(&mut self, key: &EntityKey) {
        self.has_changed |= self.entities.remove(key);
    }

    /// Makes all lists of a type fail. The first reason is kept.
    pub fn spoil(&mut self, entity_type: &Arc<str>, why: Unavailable) {
        if !self.spoiled.contains_key(entity_type) {
            tracing::error!(%entity_type, %why, "this replica answers no lists of a type until its next start");
            self.spoiled.insert(entity_type.clone(), why);
            self.has_changed = true;
        }
    }

    /// True if the result of [`Unlisted::check`] may have changed since the last call.
    pub fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }
}

fn failed(key: &EntityKey) -> Unavailable {
    Unavailable::EntityFailed { key: key.to_string() }
}
