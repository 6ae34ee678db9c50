//! Compares values in MessagePack without their types.

use crate::{Codec, codec};
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use std::{collections::BTreeMap, fmt};

/// The part of a value that a type has ignored when it read the value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum Loss {
    /// Only `None`, 0, `false` and empty values, as the defaults of added fields usually are.
    Blanks,
    /// At least one other value.
    Values,
}

/// True if `whole` has all values of `part` under the same names, blanks aside. It may have further ones.
pub fn contains(whole: &[u8], part: &[u8]) -> bool {
    lacking(whole, part).is_ok_and(|loss| loss < Some(Loss::Values))
}

/// The part of `written` that is missing in `read`, which is the same value after a type has decoded and encoded it.
pub fn loss(read: &[u8], written: &[u8]) -> Option<Loss> {
    // A hash map has its entries in any order.
    if read.len() == written.len() && (read == written || byte_counts(read) == byte_counts(written)) {
        return None;
    }
    lacking(read, written).ok()?
}

fn byte_counts(bytes: &[u8]) -> [u32; 256] {
    let mut counts = [0; 256];
    bytes.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
    counts
}

fn lacking(whole: &[u8], part: &[u8]) -> Result<Option<Loss>, codec::Error> {
    let leaves = |bytes| Codec::MessagePack.decode::<Leaves>("value", bytes);
    let whole = leaves(whole)?;
    Ok(leaves(part)?.0.into_iter().filter(|(leaf, _)| !whole.0.contains_key(leaf)).map(|(_, loss)| loss).max())
}

/// The numbers, texts and blanks in a value, each after the keys that lead to it, and with the loss that its absence
/// would be. Positions in lists do not count.
#[derive(Default)]
struct Leaves(BTreeMap<String, Loss>);

impl Leaves {
    fn or_blank(self) -> Self {
        if self.0.is_empty() { Self([("empty".into(), Loss::Blanks)].into()) } else { self }
    }
}

impl<'de> Deserialize<'de> for Leaves {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Self::default())
    }
}

macro_rules! leaves {
    ($($method:ident: $type:ty),*) => {$(
        fn $method<E>(self, value: $type) -> Result<Self, E> {
            let loss = if value == <$type>::default() { Loss::Blanks } else { Loss::Values };
            Ok(Self([(format!("{value:?}"), loss)].into()))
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
        Ok(Self([("nil".into(), Loss::Blanks)].into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(Self(item)) = items.next_element()? {
            self.0.extend(item);
        }
        Ok(self.or_blank())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some((Self(key), Self(value))) = entries.next_entry()? {
            self.0.extend(value.into_iter().map(|(leaf, loss)| (format!("{:?} {leaf}", key.keys()), loss)));
        }
        Ok(self.or_blank())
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

    #[test]
    fn loss_tells_blanks_from_values_and_ignores_the_order() {
        let bytes = |value| Codec::MessagePack.encode("event", &value).expect("encodes");
        let read = bytes(json!({ "items": [{ "sku": "mug" }] }));
        for (added, expected) in [
            (json!(null), Loss::Blanks),
            (json!(0), Loss::Blanks),
            (json!([]), Loss::Blanks),
            (json!({ "a": "", "b": false }), Loss::Blanks),
            (json!("NL"), Loss::Values),
            (json!([0, 1]), Loss::Values),
        ] {
            let written = bytes(json!({ "items": [{ "sku": "mug", "added": added }] }));
            assert_eq!((loss(&read, &written), loss(&written, &read)), (Some(expected), None), "{added}");
        }
        assert_eq!(loss(&bytes(json!([1, 2])), &bytes(json!([2, 1]))), None);
    }
}
