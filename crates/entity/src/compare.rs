//! Compares values whose types need not implement `PartialEq`, for the runtime and for the test kit.
//!
//! Equal bytes mean equal values. The reverse is false, because each hash map has an order of its own.

mod fingerprint;
mod leaves;
mod text;

pub use fingerprint::fingerprint;
pub use leaves::{Loss, contains, loss};
pub use text::text;

use crate::{Entity, codec};
use serde::Serialize;

/// True if two values of an entity type are equal, as far as serde shows. The order of maps, hash sets and heaps does
/// not count; that of all other sequences does.
pub fn same<E: Entity, T: Serialize>(a: &T, b: &T) -> bool {
    let bytes = |value: &T| codec::encode_as::<E, T>("value", value);
    bytes(a).is_ok_and(|a| Ok(a) == bytes(b)) || text(a) == text(b)
}
