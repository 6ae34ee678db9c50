//! Functions for `#[serde(deserialize_with)]` that read a value without a copy. Serde reads an `Arc` into a `Box` first,
//! and a text that is parsed into a `String`.

use serde::{Deserialize, Deserializer, de};
use std::{fmt, str::FromStr, sync::Arc};

pub fn value<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Arc<T>, D::Error> {
    T::deserialize(from).map(Arc::new)
}

pub fn optional<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Option<Arc<T>>, D::Error> {
    Ok(Option::<T>::deserialize(from)?.map(Arc::new))
}

pub fn text<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<str>, D::Error> {
    from.deserialize_str(Text(|text| text.into()))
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
