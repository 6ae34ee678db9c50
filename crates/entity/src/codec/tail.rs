//! Room for new fields at the end of a state that is stored in bincode.
//!
//! Replies contain states, are kept under idempotency keys, and have no version. So a state must keep its bytes. A
//! [`Tail`] writes nothing while its value is the default, and the end of the input reads as the default. An older node
//! can therefore read every state that no newer kind of event has changed.

use super::{LEVELS_MAX, VALUE_BYTES_MAX, check_size, message_pack};
use crate::codec;
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{self, DeserializeOwned, SeqAccess, Visitor},
    ser,
};
use serde_bytes::{ByteBuf, Bytes};
use std::{
    fmt,
    marker::PhantomData,
    ops::{Deref, DerefMut},
};

/// The first byte of a tail that is present.
const PRESENT: u8 = 1;

/// The last field of a state, which must itself be the last field of a reply. The value is written in MessagePack, so `T`
/// can gain fields with `#[serde(default)]`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tail<T>(pub T);

impl<T> Deref for Tail<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for Tail<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T: Serialize + Default + PartialEq> Serialize for Tail<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if to.is_human_readable() {
            self.0.serialize(to)
        } else if self.0 == T::default() {
            to.serialize_unit()
        } else {
            let tail = message_pack::encode("tail", &self.0, LEVELS_MAX);
            let tail = tail.and_then(|tail| check_size(VALUE_BYTES_MAX, "tail", tail)).map_err(ser::Error::custom)?;
            (PRESENT, Bytes::new(tail.as_ref())).serialize(to)
        }
    }
}

impl<'de, T: DeserializeOwned + Default> Deserialize<'de> for Tail<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        match from.is_human_readable() {
            true => T::deserialize(from).map(Self),
            false => from.deserialize_tuple(2, TailVisitor(PhantomData)),
        }
    }
}

struct TailVisitor<T>(PhantomData<T>);

impl<'de, T: DeserializeOwned + Default> Visitor<'de> for TailVisitor<T> {
    type Value = Tail<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the tail of a state, or the end of the input")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<Tail<T>, A::Error> {
        // Reading one byte fails only at the end of the input.
        match fields.next_element::<u8>() {
            Ok(Some(PRESENT)) => {
                let bytes: ByteBuf = fields.next_element()?.unwrap_or_default();
                codec::decode("tail", &bytes).map(Tail).map_err(de::Error::custom)
            }
            Ok(Some(other)) => Err(de::Error::custom(format_args!("a tail begins with {other}"))),
            Ok(None) | Err(_) => Ok(Tail::default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Codec::Bincode;

    type Extended = (String, Tail<Vec<u32>>);

    #[test]
    fn default_tail_has_the_bytes_of_a_state_without_one() {
        let old = Bincode.encode("state", &("mug",)).expect("encodes");
        let extended: Extended = ("mug".into(), Tail::default());
        assert_eq!(Bincode.encode("state", &extended), Ok(old.clone()));
        assert_eq!(Bincode.decode("state", &old), Ok(extended));
    }

    #[test]
    fn tail_is_read_back_and_a_damaged_one_is_an_error() {
        let extended: Extended = ("mug".into(), Tail(vec![7, 300]));
        let mut bytes = Bincode.encode("state", &extended).expect("encodes");
        assert_eq!(Bincode.decode("state", &bytes), Ok(extended));
        assert!(Bincode.decode::<Extended>("state", &bytes[..bytes.len() - 1]).is_err());
        bytes[4] = 2;
        assert!(Bincode.decode::<Extended>("state", &bytes).is_err());
    }
}
