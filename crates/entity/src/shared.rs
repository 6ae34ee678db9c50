//! Functions for `#[serde(deserialize_with)]` that read a value without a copy. Serde reads an `Arc` into a `Box` first,
//! and a text that is parsed into a `String`.

use serde::{Deserialize, Deserializer, de};
use std::{
    fmt,
    str::FromStr,
    sync::{Arc, Mutex},
};

/// Number of places for recent ids.
const RECENT_IDS_MAX: usize = 4096;
/// A longer id is always copied.
const RECENT_ID_BYTES_MAX: usize = 64;

/// A copy of an entity's id, which shares its memory with a recent copy if possible. While an entity is busy, its id comes
/// in many tells and events, also of other shards. Each id has one place, and replaces the id that is there.
pub fn id(id: &str) -> Arc<str> {
    static RECENT: [Mutex<Option<Arc<str>>>; RECENT_IDS_MAX] = [const { Mutex::new(None) }; RECENT_IDS_MAX];
    if id.len() > RECENT_ID_BYTES_MAX {
        return id.into();
    }
    let Ok(mut place) = RECENT[place_of(id)].try_lock() else { return id.into() };
    match &*place {
        Some(recent) if **recent == *id => recent.clone(),
        _ => place.insert(id.into()).clone(),
    }
}

/// A weak hash is enough, because a collision only costs a copy.
fn place_of(id: &str) -> usize {
    let mix = |hash: u64, word: u64| (hash.rotate_left(26) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let (words, rest) = id.as_bytes().as_chunks();
    let rest = rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
    let hash = words.iter().fold(mix(0, rest), |hash, word| mix(hash, u64::from_le_bytes(*word)));
    (hash >> (u64::BITS - RECENT_IDS_MAX.ilog2())) as usize
}

pub fn value<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Arc<T>, D::Error> {
    T::deserialize(from).map(Arc::new)
}

pub fn optional<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Option<Arc<T>>, D::Error> {
    Ok(Option::<T>::deserialize(from)?.map(Arc::new))
}

pub fn text<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<str>, D::Error> {
    from.deserialize_str(Text(id))
}

pub fn parsed<'de, D: Deserializer<'de>, T: FromStr<Err: fmt::Display>>(from: D) -> Result<T, D::Error> {
    from.deserialize_str(Text(T::from_str))?.map_err(de::Error::custom)
}

/// Reads a text without a `String` in between.
pub(crate) struct Text<T>(pub fn(&str) -> T);

impl<T> de::Visitor<'_> for Text<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
        Ok(self.0(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_ids_share_memory_and_keep_their_text_when_they_collide() {
        let texts: Vec<_> = (0..4 * RECENT_IDS_MAX).map(|number| format!("order-{number}")).collect();
        let copies: Vec<_> = texts.iter().map(|text| id(text)).collect();
        assert!(copies.iter().zip(&texts).all(|(copy, text)| **copy == **text));
        let kept: Vec<_> = copies.iter().filter(|copy| Arc::strong_count(copy) > 1).collect();
        assert!(kept.len() <= RECENT_IDS_MAX);
        let shared = kept.into_iter().filter(|copy| Arc::ptr_eq(copy, &id(copy))).count();
        assert!(shared > RECENT_IDS_MAX * 3 / 4, "{shared} places are in use");
        assert_eq!(Arc::strong_count(&id(&"x".repeat(RECENT_ID_BYTES_MAX + 1))), 1);
    }
}
