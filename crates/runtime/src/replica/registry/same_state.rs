//! Compares two states of a type that need not implement `PartialEq`.
//!
//! Equal hash maps and hash sets are encoded in different orders, and serde does not tell a set from a list. So states
//! whose encodings differ only in the order of elements count as the same.

use quorate_entity::{Entity, codec};
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, SeqAccess, Visitor},
};
use std::{
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
};

/// False if the states are known to differ. States that cannot be encoded cannot be compared.
pub fn is_same<E: Entity>(one: &E::State, other: &E::State) -> bool {
    match (codec::encode_state::<E>(one), codec::encode_state::<E>(other)) {
        (Ok(one), Ok(other)) if one == other => true,
        (Ok(first), Ok(second)) => {
            first.len() == second.len() && digest::<E>(one).zip(digest::<E>(other)).is_none_or(|(a, b)| a == b)
        }
        (Err(codec::Error::TooLarge { bytes: one, .. }), Err(codec::Error::TooLarge { bytes: other, .. })) => {
            one == other
        }
        (Err(_), Err(_)) => true,
        (Ok(_), Err(_)) | (Err(_), Ok(_)) => false,
    }
}

fn digest<E: Entity>(state: &E::State) -> Option<Digest> {
    // The default codec describes the structure of its values.
    codec::decode("state", &codec::encode("state", state).ok()?).ok()
}

/// A hash of a value that ignores the order within its sequences and maps.
#[derive(PartialEq, Eq, Hash)]
struct Digest(u64);

impl Digest {
    fn of(value: impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        Self(hasher.finish())
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(DigestVisitor)
    }
}

struct DigestVisitor;

impl<'de> Visitor<'de> for DigestVisitor {
    type Value = Digest;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<Digest, E> {
        Ok(Digest::of("unit"))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Digest, E> {
        Ok(Digest::of(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Digest, E> {
        Ok(Digest::of(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Digest, E> {
        Ok(Digest::of(value))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Digest, E> {
        Ok(Digest::of(value.to_bits()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Digest, E> {
        Ok(Digest::of(value))
    }

    fn visit_bytes<E>(self, value: &[u8]) -> Result<Digest, E> {
        Ok(Digest::of(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Digest, A::Error> {
        let mut sum = 0_u64;
        while let Some(Digest(element)) = elements.next_element()? {
            sum = sum.wrapping_add(element);
        }
        Ok(Digest::of(("sequence", sum)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Digest, A::Error> {
        let mut sum = 0_u64;
        while let Some(entry) = entries.next_entry::<Digest, Digest>()? {
            sum = sum.wrapping_add(Digest::of(entry).0);
        }
        Ok(Digest::of(("map", sum)))
    }
}
