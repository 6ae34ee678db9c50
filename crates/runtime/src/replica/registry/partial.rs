//! Finds the values that this build reads only in part, because another build has written fields that it does not know.
//!
//! NOTHING-IS-DROPPED: a value is decoded, encoded again, and compared with its bytes. That also works below `flatten`
//! and `tag`, where serde does not report the fields that it ignores.
//!
//! A state that was folded from such events is stored and sent with a *mark*, which names the executable. Every other one
//! folds the events again.

use crate::{replica::integrity::digest::EXECUTABLE, request::PartlyRead};
use quorate_entity::{
    Codec, Entity, Versioned, codec,
    compare::{self, Loss},
    decode_command, encode_command,
    wire::Buffer,
};
use serde::{Serialize, de::DeserializeOwned};
use std::sync::atomic::AtomicBool;

/// The version of a marked state, for each loss. No type reaches them.
const MARKED: [(Loss, u16); 2] = [(Loss::Blanks, u16::MAX - 1), (Loss::Values, u16::MAX)];

/// The forms of a type that this process has stored as an owner.
#[derive(Default)]
pub struct Usage {
    pub events: AtomicBool,
    pub commands: AtomicBool,
}

/// The part of `bytes` that is missing in `value`, which was decoded from them.
pub(super) fn loss<E: Entity, T: Serialize + DeserializeOwned>(value: &T, bytes: &[u8]) -> Option<Loss> {
    if const { E::IS_BUILT_IN || !matches!(E::CODEC, Codec::MessagePack) } {
        return None;
    }
    let encode = |value: &T| codec::encode_in_buffer::<E, T>("value", value).ok();
    let read = encode(value)?;
    let loss = compare::loss(read.as_ref(), bytes)?;
    // A type that changes each value that it reads proves nothing.
    let again = encode(&codec::decode_as::<E, T>("value", read.as_ref()).ok()?)?;
    compare::loss(again.as_ref(), read.as_ref()).is_none().then_some(loss)
}

/// True if a state has lost or gained a field when it was decoded from `bytes`.
pub(super) fn has_other_fields<E: Entity>(state: &E::State, bytes: &[u8]) -> bool {
    if const { E::IS_BUILT_IN || !matches!(E::CODEC, Codec::MessagePack) } {
        return false;
    }
    let Ok(read) = codec::encode_state_in_buffer::<E>(state) else { return false };
    compare::loss(read.as_ref(), bytes).or_else(|| compare::loss(bytes, read.as_ref())).is_some()
}

/// This build's reading of a command that has unknown fields or a higher version. `None` for any other command.
pub(super) fn read_command<E: Entity>(command: &Versioned) -> Option<PartlyRead> {
    let is_newer = command.version > E::COMMAND_VERSION;
    let has_names = command.version == E::COMMAND_VERSION && E::CODEC == Codec::MessagePack;
    if E::IS_BUILT_IN || !(is_newer || has_names) {
        return None;
    }
    let value = codec::decode_as::<E, E::Command>("command", &command.bytes).ok()?;
    let loss = if is_newer { Loss::Values } else { loss::<E, _>(&value, &command.bytes)? };
    Some(PartlyRead { command: encode_command::<E>(&value).ok()?, loss })
}

/// True if this build reads two commands as equal.
pub(super) fn is_same_command<E: Entity>(a: &Versioned, b: &Versioned) -> bool {
    !E::IS_BUILT_IN
        && matches!((decode_command::<E>(a), decode_command::<E>(b)), (Ok(a), Ok(b)) if compare::same::<E, _>(&a, &b))
}

/// Marks an encoded state of the code `build`, and returns the version under which it is stored.
pub fn mark(state: &mut Buffer, build: u64, loss: Loss) -> u16 {
    state.append(&build.to_le_bytes());
    MARKED[loss as usize].1
}

/// Like [`mark`], for a state that is sent.
pub fn marked(state: &[u8], build: u64, loss: Loss) -> Versioned {
    Versioned { version: MARKED[loss as usize].1, bytes: [state, &build.to_le_bytes()].concat() }
}

/// The loss that a stored state is marked with.
pub fn marked_loss(stored: &Versioned) -> Option<Loss> {
    MARKED.into_iter().find(|(_, version)| *version == stored.version).map(|(loss, _)| loss)
}

/// The bytes of a stored state, unless it has another version, or the mark of other code.
pub fn own_state<E: Entity>(stored: &Versioned) -> Option<&[u8]> {
    match marked_loss(stored) {
        Some(_) => stored.bytes.strip_suffix(&code_of(std::any::type_name::<E>()).to_le_bytes()),
        None => (stored.version == E::STATE_VERSION).then_some(&stored.bytes),
    }
}

/// Names the code of an entity type: the executable, and the Rust type in it.
pub fn code_of(rust_type: &str) -> u64 {
    *EXECUTABLE ^ u64::from(crc32c::crc32c(rust_type.as_bytes()))
}
