//! Functions for `#[serde(deserialize_with)]` that read a value straight into an `Arc`. Serde reads it into a `Box` first,
//! and then copies it.

use serde::{Deserialize, Deserializer, de};
use std::{fmt, sync::Arc};

pub fn value<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Arc<T>, D::Error> {
    T::deserialize(from).map(Arc::new)
}

pub fn optional<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Option<Arc<T>>, D::Error> {
    Ok(Option::<T>::deserialize(from)?.map(Arc::new))
}

pub fn text<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<str>, D::Error> {
    from.deserialize_str(Text(|text| text.into()))
}

/// Reads a text without a `String` in between.
pub(crate) struct Text(pub fn(&str) -> Arc<str>);

impl de::Visitor<'_> for Text {
    type Value = Arc<str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Arc<str>, E> {
        Ok(self.0(text))
    }
}
