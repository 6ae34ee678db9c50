//! The interface for the conversion of backups of format 1. The package `quorate` has the conversion itself.

use super::{Pairs, ShardHead};
use crate::replica::Registry;

/// The contents of a whole backup.
pub struct Unpacked {
    /// The time of the backup, in milliseconds since the epoch.
    pub taken_at_ms: u64,
    /// All shards, starting with 0.
    pub shards: Vec<(ShardHead, Pairs)>,
}

/// Converts a backup of format 1 to the present format, or names what it cannot convert.
///
/// Any shard of the result may have an entity's pairs, with its history before its record. The result has no tells that
/// their receivers already have.
pub type Convert = fn(&Registry, Unpacked) -> Result<Unpacked, String>;

/// The keys and values of a backup in the present format.
pub mod rows {
    pub use crate::replica::{
        applied::{Delivery, Outgoing, QueuedTask, Timer},
        dead_letters::{DeadLetter, KEY_TYPE as DEAD_LETTER_TYPE},
        entry::{Kept, KeyedAnswer},
        keys::{parse_number, parse_received, parse_timer, split_entity},
    };

    // The functions below keep their released return type, `Vec<u8>`.
    use crate::replica::keys;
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
}
