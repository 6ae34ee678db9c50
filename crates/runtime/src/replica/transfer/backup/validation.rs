//! Checks that the contents of a backup can be decoded completely. Otherwise they must not get into the log that every
//! replica applies. The same is true of keys that the store would refuse later.

use super::types::{COPIED_STOP, Pairs, ShardHead, decode_chunk};
use crate::replica::{
    applied::{EntityRecord, EventRow, Outgoing, Timer, dead_letters::DeadLetter},
    entry::Kept,
    rows::{RowKind, decode, keys},
};
use bytes::Bytes;
use quorate_entity::{AskOutcome, EntityKey};

/// The pairs of a chunk; `None` if one of them does not belong to the shard that the head describes.
pub fn read_chunk(head: &ShardHead, chunk: &[u8]) -> Option<Pairs> {
    decode_chunk(chunk).ok().filter(|pairs| pairs.iter().all(|(key, value)| is_valid(head, key, value)))
}

fn is_valid(head: &ShardHead, key: &[u8], value: &Bytes) -> bool {
    let is_effect = keys::parse_number(key).is_some_and(|number| number <= head.effects);
    match RowKind::of(key) {
        Some(RowKind::DeadLetter) => {
            is_effect && decode::<DeadLetter>(value).is_ok_and(|letter| is_sendable(&letter.outgoing))
        }
        Some(RowKind::Entity) => {
            keys::parse_entity(key).is_some_and(|entity| is_name(&entity)) && EntityRecord::is_valid(value)
        }
        Some(RowKind::Event) => {
            let sequence = of_entity(RowKind::Event, key).and_then(|rest| rest.try_into().ok()).map(u64::from_be_bytes);
            sequence.is_some_and(|sequence| sequence > 0) && EventRow::decode(value).is_ok()
        }
        Some(RowKind::Answer) => is_answer(key) && decode::<Kept>(value).is_ok(),
        Some(RowKind::TimerName) => {
            of_entity(RowKind::TimerName, key).is_some_and(|name| std::str::from_utf8(name).is_ok())
                && decode::<(u64, u64)>(value).is_ok_and(|(_, number)| number <= head.timers)
        }
        Some(RowKind::Outbox) => is_effect && decode::<Outgoing>(value).is_ok_and(|outgoing| is_sendable(&outgoing)),
        Some(RowKind::Received) => match keys::parse_received(key) {
            Some((_, 0)) => decode::<u64>(value).is_ok(),
            found => found.is_some() && (value.is_empty() || decode::<AskOutcome>(value).is_ok()),
        },
        Some(RowKind::Stopped) => {
            of_entity(RowKind::Stopped, key).is_some_and(<[u8]>::is_empty) && value == COPIED_STOP
        }
        Some(RowKind::Timer) => {
            let is_timer = keys::parse_timer(key).is_some_and(|(_, number)| number <= head.timers);
            is_timer && decode::<Timer>(value).is_ok_and(|timer| is_settable(&timer))
        }
        Some(RowKind::AnswerExpiry) => {
            keys::parse_answer_expiry(key).is_some_and(|(_, answer)| is_answer(&answer)) && value.is_empty()
        }
        _ => false,
    }
}

/// The rest of a key of this kind, after the entity.
fn of_entity(kind: RowKind, key: &[u8]) -> Option<&[u8]> {
    keys::split_entity(kind, key).filter(|(entity, _)| is_name(entity)).map(|(_, rest)| rest)
}

fn is_answer(key: &[u8]) -> bool {
    of_entity(RowKind::Answer, key).is_some_and(|key| !key.is_empty() && key.len() <= 255 && key.is_ascii())
}

/// True if keys can contain the entity. Entity types are not checked further, here or elsewhere.
fn is_name(entity: &EntityKey) -> bool {
    entity.entity_type.len() <= usize::from(u8::MAX) && has_id(entity)
}

fn has_id(entity: &EntityKey) -> bool {
    EntityKey::new(entity.entity_type.clone(), entity.id.clone()).is_ok()
}

fn is_sendable(outgoing: &Outgoing) -> bool {
    // A tell to an unknown type is refused by its receiver.
    outgoing.delivery.tell().is_none_or(|(to, _)| has_id(to)) && is_name(&outgoing.from)
}

fn is_settable(timer: &Timer) -> bool {
    is_name(&timer.entity) && keys::timer_name(&timer.entity, &timer.name).len() <= keys::BYTES_MAX
}
