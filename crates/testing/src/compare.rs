//! Compares states and decisions, whose types need not implement `PartialEq`.
//!
//! Equal bytes mean equal values. The reverse is false, because each hash map has an order of its own.

use crate::text::text;
use quorate_entity::{Decision, Effect, Entity, codec, wire};
use serde::Serialize;

/// True if two values of an entity type are equal, as far as their encodings show.
pub fn same<E: Entity, T: Serialize>(a: &T, b: &T) -> bool {
    let bytes = |value: &T| codec::encode_as::<E, T>("value", value);
    bytes(a).is_ok_and(|a| Ok(a) == bytes(b)) || text(a) == text(b)
}

pub fn same_decision<E: Entity>(a: &Decision<E>, b: &Decision<E>) -> bool {
    match (a, b) {
        (Decision::Reject(a), Decision::Reject(b)) => same::<E, _>(a, b),
        (Decision::Accept { events, effects, reply }, Decision::Accept { events: b, effects: others, reply: c }) => {
            same::<E, _>(&(events, reply), &(b, c))
                && effects.len() == others.len()
                && effects.iter().zip(others).all(|(a, b)| same_effect(a, b))
        }
        _ => false,
    }
}

/// True if two decisions differ at most in the order of their parts.
pub fn same_decision_in_any_order<E: Entity>(a: &Decision<E>, b: &Decision<E>) -> bool {
    same_bytes_in_any_order(describe(a).as_bytes(), describe(b).as_bytes())
}

/// True if two encodings can be those of one value with hash maps in it.
pub fn same_bytes_in_any_order(a: &[u8], b: &[u8]) -> bool {
    let sorted = |bytes: &[u8]| {
        let mut bytes = bytes.to_vec();
        bytes.sort_unstable();
        bytes
    };
    sorted(a) == sorted(b)
}

pub fn describe<E: Entity>(decision: &Decision<E>) -> String {
    match decision {
        Decision::Reject(rejection) => format!("rejection {}", text(rejection)),
        Decision::Accept { events, effects, reply } => {
            format!("events {}, reply {}, effects {effects:?}", text(events), text(reply))
        }
    }
}

/// The commands and payloads of effects are encoded already, and their types are unknown here.
fn same_effect(a: &Effect, b: &Effect) -> bool {
    let bytes = |effect: &Effect| wire::encode_any_size("effect", effect).unwrap_or_default();
    a == b || same_bytes_in_any_order(&bytes(a), &bytes(b))
}
