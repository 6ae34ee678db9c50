//! The dead letter of a failed task.
//!
//! A letter outlives its task. So it contains the queue, the payload and the unique key, from which the task is created
//! again.

use super::Spec;
use quorate_entity::{Effect, Task as EffectTask};

/// The prefix of the handler name. No handler in Rust has such a name, so none gets the payload of a client.
pub const QUEUE_PREFIX: &str = "queue:";
/// Separates the id of the task from its unique key in the tag. Operators see a tag only up to this character.
pub const KEY_SEPARATOR: char = '\0';

/// The effect that leaves the dead letter of a task.
pub fn effect(id: &str, spec: &Spec, attempts: u32, error: String) -> Effect {
    let tag = spec.unique_key.as_ref().map_or_else(|| id.to_owned(), |key| format!("{id}{KEY_SEPARATOR}{key}"));
    let task = EffectTask::new(format!("{QUEUE_PREFIX}{}", spec.queue), tag, spec.payload.as_str().as_bytes().to_vec());
    Effect::dead_letter(task, attempts, error)
}
