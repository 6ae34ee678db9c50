//! Compares values in MessagePack without their types.

use crate::Codec;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use std::{collections::BTreeSet, fmt};

/// True if `whole` has all values of `part` under the same names. It may have further ones.
pub fn contains(whole: &[u8], part: &[u8]) -> bool {
    let leaves = |bytes| Codec::MessagePack.decode::<Leaves>("state", bytes);
    matches!((leaves(whole), leaves(part)), (Ok(whole), Ok(part)) if part.0.is_subset(&whole.0))
}

/// The numbers and texts in a value, each after the keys that lead to it. Positions in lists do not count.
#[derive(Default)]
struct Leaves(BTreeSet<String>);

impl<'de> Deserialize<'de> for Leaves {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Self::default())
    }
}

macro_rules! leaves {
    ($($method:ident: $type:ty),*) => {$(
        fn $method<E>(self, value: $type) -> Result<Self, E> {
            Ok(Self([format!("{value:?}")].into()))
        }
    )*};
}

impl<'de> Visitor<'de> for Leaves {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    leaves!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str, visit_bytes: &[u8]);

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(Self(item)) = items.next_element()? {
            self.0.extend(item);
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some((Self(key), Self(value))) = entries.next_entry()? {
            self.0.extend(value.iter().map(|leaf| format!("{key:?} {leaf}")));
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn added_field_is_contained_and_a_renamed_or_changed_one_is_not() {
        let bytes = |value| Codec::MessagePack.encode("state", &value).expect("encodes");
        let part = bytes(json!({ "used": 4, "items": [{ "sku": "mug" }] }));
        assert!(contains(&bytes(json!({ "used": 4, "items": [{ "sku": "mug", "count": 1 }], "new": true })), &part));
        assert!(!contains(&bytes(json!({ "total": 4, "items": [{ "sku": "mug" }] })), &part));
        assert!(!contains(&bytes(json!({ "used": 5, "items": [{ "sku": "mug" }] })), &part));
    }
}
