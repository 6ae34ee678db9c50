//! The indexes that a collection has declared. Backups contain this entity, and the shards follow it.

use super::field::{OwnField, all_shown};
use quorate_entity::{Context, Decision, Effect, Entity, Row};
use serde::{Deserialize, Serialize};

/// The list of all declarations, sorted by name.
pub const ALL: &str = "all";

/// Its id is the name of its collection. It is never erased, because the shards need its versions to rise.
pub struct Declaration;

/// The stored names of the fields of each index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declared {
    pub indexes: Vec<Vec<String>>,
}

/// A declaration refuses no command.
#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
pub enum Never {}

impl Declared {
    /// True if an index has a field with this stored name.
    pub fn has(&self, stored: &str) -> bool {
        self.indexes.iter().flatten().any(|field| field == stored)
    }

    /// An index of 0.1.5 on a name such as `id` has only the field of the documents. While such an index stays, the name
    /// has that meaning in all indexes of the collection.
    fn with_meanings_of(mut self, present: &Self) -> Self {
        let stays = |old: &&Vec<String>| self.indexes.iter().any(|new| all_shown(new) == all_shown(old));
        let staying = Self { indexes: present.indexes.iter().filter(stays).cloned().collect() };
        for field in self.indexes.iter_mut().flatten() {
            if let Some(own) = OwnField::of_either(field)
                && staying.has(own.name())
            {
                own.name().clone_into(field);
            }
        }
        self
    }
}

impl Entity for Declaration {
    const TYPE: &'static str = "quorate_document_indexes";
    const IS_BUILT_IN: bool = true;
    const LISTS_VERSION: u16 = 1;
    const SKIPS_UNDONE_VERSIONS: bool = true;

    type State = Declared;
    type Command = Declared;
    type Event = Declared;
    type Reply = Declared;
    type Rejection = Never;

    fn decide(state: &Declared, declared: Declared, _: &Context<'_>) -> Decision<Self> {
        let declared = declared.with_meanings_of(state);
        // A new entity has no indexes either, and needs an event to exist.
        if declared == *state && !declared.indexes.is_empty() {
            return Decision::reply(declared);
        }
        Decision::accept(vec![declared.clone()], declared).with(Effect::forget_history())
    }

    fn evolve(state: &mut Declared, event: &Declared) {
        state.clone_from(event);
    }

    fn rows(_: &Declared) -> Vec<Row> {
        vec![Row::new(ALL, "", 0)]
    }
}
