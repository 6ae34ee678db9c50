//! MessagePack with the names of fields and variants.
//!
//! Types with a text form (addresses, UUIDs, dates) are written as text. Serde buffers values for `flatten`, `tag` and
//! `untagged`, and can then read back only the text form (serde issue 2172).

use super::{Checked, Error, check_end, checked::detect_nil_in_some, detect_too_deep, wire::Buffer};
use crate::compare::text;
use rmp_serde::{Deserializer, Serializer};
use serde::{Serialize, de::DeserializeOwned};

/// The deepest nesting that is decoded. Deeper values could overflow the stack.
const DEPTH_MAX: usize = 128;

/// Refuses every `Some` that is written as nil, because it cannot find out whether the reader would lose it.
pub fn encode_unambiguous<T: Serialize + ?Sized>(what: &'static str, value: &T, levels: u16) -> Result<Buffer, Error> {
    match detect_nil_in_some(|| encode(what, value, levels))? {
        (_, true) => Err(Error::Ambiguous { what }),
        (bytes, false) => Ok(bytes),
    }
}

/// Refuses a `Some` that is written as nil, unless the type reads it back.
pub fn encode_lossless<T: Serialize + DeserializeOwned>(
    what: &'static str,
    value: &T,
    levels: u16,
) -> Result<Buffer, Error> {
    let (bytes, has_nil_in_some) = detect_nil_in_some(|| encode(what, value, levels))?;
    if has_nil_in_some && !decode::<T>(what, bytes.as_ref()).is_ok_and(|read| text(&read) == text(value)) {
        return Err(Error::Ambiguous { what });
    }
    Ok(bytes)
}

pub fn encode<T: Serialize + ?Sized>(what: &'static str, value: &T, levels: u16) -> Result<Buffer, Error> {
    let value = Checked::<T, true>(value, levels);
    detect_too_deep(what, || {
        let mut buffer = Buffer::take();
        let written = value.serialize(&mut Serializer::new(&mut buffer.0).with_struct_map().with_human_readable());
        written.map(|()| buffer).map_err(|error| Error::Malformed { what, detail: error.to_string() })
    })
}

pub fn decode<T: DeserializeOwned>(what: &'static str, mut bytes: &[u8]) -> Result<T, Error> {
    let mut deserializer = Deserializer::new(&mut bytes).with_human_readable();
    deserializer.set_max_depth(DEPTH_MAX);
    let value = T::deserialize(&mut deserializer);
    let value = value.map_err(|error| Error::Malformed { what, detail: error.to_string() })?;
    check_end(what, bytes.len())?;
    Ok(value)
}
