//! The keys and values of a backup in the present format, for the conversion of format 1.

pub use crate::replica::{
    applied::{
        Delivery, Outgoing, QueuedTask, Timer,
        dead_letters::{DeadLetter, KEY_TYPE as DEAD_LETTER_TYPE},
    },
    entry::{Kept, KeyedAnswer},
    rows::keys::{parse_number, parse_received, parse_timer},
};

use crate::replica::rows::keys;
use quorate_entity::EntityKey;

/// The key of an entity's record.
pub fn entity(entity: &EntityKey) -> Vec<u8> {
    keys::entity(entity).into_vec()
}

/// The key of an entity's history row at `sequence`.
pub fn history(entity: &EntityKey, sequence: u64) -> Vec<u8> {
    keys::history(entity, sequence).into_vec()
}

/// The key of an effect that waits for delivery.
pub fn outbox(number: u64) -> Vec<u8> {
    keys::outbox(number).into_vec()
}

/// The key of a dead letter, by the number that its effect had.
pub fn dead_letter(number: u64) -> Vec<u8> {
    keys::dead_letter(number).into_vec()
}

/// The key of a timer. These keys sort by due time.
pub fn timer(at_ms: u64, number: u64) -> Vec<u8> {
    keys::timer(at_ms, number).into_vec()
}

/// The key of the row that gives the due time and the number of an entity's timer.
pub fn timer_name(entity: &EntityKey, name: &str) -> Vec<u8> {
    keys::timer_name(entity, name).into_vec()
}

/// The key of the answer that an entity keeps under an idempotency key.
pub fn answer(entity: &EntityKey, idempotency_key: &str) -> Vec<u8> {
    keys::answer(entity, idempotency_key).into_vec()
}

/// The key that marks the expiry of an answer. These keys sort by expiry time.
pub fn answer_expiry(expires_at_ms: u64, entity: &EntityKey, idempotency_key: &str) -> Vec<u8> {
    keys::answer_expiry(expires_at_ms, entity, idempotency_key).into_vec()
}

/// The entity in a key that begins with this byte, and the rest of the key after it.
pub fn split_entity(kind: u8, key: &[u8]) -> Option<(EntityKey, &[u8])> {
    keys::entity_in(key.strip_prefix(&[kind])?)
}
