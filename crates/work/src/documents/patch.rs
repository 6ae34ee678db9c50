//! Merge patches (RFC 7396). They work on the text, so they accept all JSON that a document can contain.

use crate::json::{Unescaped, raw};
use std::{borrow::Cow, collections::BTreeMap};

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
    let read = || -> serde_json::Result<Members<'_>> {
        let fields = raw::fields(json)?.into_iter();
        fields.map(|(name, value)| Ok((serde_json::from_str(name)?, (name, value.into())))).collect()
    };
    json.trim_start().starts_with('{').then(|| read().expect("the JSON is well-formed"))
}
