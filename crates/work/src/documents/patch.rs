//! Merge patches (RFC 7396). They work on the text, so they accept all JSON that a document can contain.

use crate::json::Unescaped;
use serde::{
    Deserializer as _,
    de::{Error, MapAccess, Visitor},
};
use serde_json::value::RawValue;
use std::{borrow::Cow, collections::BTreeMap, fmt};

/// The members of an object, by name. Each has its name and its value as JSON text.
type Members<'a> = BTreeMap<Unescaped, (&'a str, Cow<'a, str>)>;

/// Applies a merge patch. Members that the patch does not name stay as they were written.
///
/// # Panics
/// The target or the patch is a malformed object, which no [`JsonText`](crate::json::JsonText) is.
pub(super) fn merge(target: Option<&str>, patch: &str) -> String {
    let Some(changes) = members(patch) else { return patch.to_owned() };
    // The RFC replaces a target that is no object.
    let mut merged = target.and_then(members).unwrap_or_default();
    for (name, (written_name, change)) in changes {
        let old = merged.remove(&name).map(|(_, value)| value);
        if change != "null" {
            merged.insert(name, (written_name, merge(old.as_deref(), &change).into()));
        }
    }
    let merged: Vec<String> = merged.values().map(|(name, value)| format!("{name}:{value}")).collect();
    format!("{{{}}}", merged.join(","))
}

/// Returns `None` if the JSON is no object. The last of several members with one name counts, as in an index.
fn members(json: &str) -> Option<Members<'_>> {
    let read = || serde_json::Deserializer::from_str(json).deserialize_map(Object).expect("the JSON is well-formed");
    json.trim_start().starts_with('{').then(read)
}

struct Object;

impl<'de> Visitor<'de> for Object {
    type Value = Members<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Members<'de>, A::Error> {
        let mut members = Members::new();
        while let Some((name, value)) = object.next_entry::<&RawValue, &RawValue>()? {
            let unescaped = serde_json::from_str(name.get()).map_err(Error::custom)?;
            members.insert(unescaped, (name.get(), value.get().into()));
        }
        Ok(members)
    }
}
