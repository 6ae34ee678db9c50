//! The indexes that a collection has declared. Backups contain this entity, and the shards follow it.

use quorate_entity::{Context, Decision, Effect, Entity, Row};
use serde::{Deserialize, Serialize};

/// The list of all declarations, sorted by name.
pub const ALL: &str = "all";

/// Its id is the name of its collection. It is never erased, because the shards need its versions to rise.
pub struct Declaration;

/// The fields of each index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declared {
    pub indexes: Vec<Vec<String>>,
}

/// A declaration refuses no command.
#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
pub enum Never {}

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
