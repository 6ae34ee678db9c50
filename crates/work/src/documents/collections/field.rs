//! The fields of an index: those of the document, and the id and the times of its entry.
//!
//! | a client writes | it is stored as | it has the value of |
//! |---|---|---|
//! | `total` | `total` | the document |
//! | `.id` | `.id` | the entry |
//! | `.document.id` | `.document.id` | the document |
//! | `id` | `..id` | the document if that has the field, and otherwise the entry |
//!
//! Releases up to 0.1.5 refuse a leading dot, and store `id` as `id`. Such an index keeps the value of the document.
//!
//! One more row for each document says whether it has such a field. So a query learns from two rows of each shard
//! whether the collection mixes both meanings, and refuses to guess.

use super::value::{Precision, Value, json_at, member};
use crate::{
    documents::{State, id_of},
    json::{JsonText, Unescaped},
};
use quorate_http::time::rfc3339;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// Maximum length of the name of a field, in bytes.
const NAME_BYTES_MAX: usize = 128;
/// Maximum number of names between the dots of a field.
const DEPTH_MAX: usize = 8;
const ENTRY_MARK: &str = ".";
const DOCUMENT_MARK: &str = ".document.";
const EITHER_MARK: &str = "..";

/// A field that each entry has beside its document. Indexes store these numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OwnField {
    Id = 0,
    CreatedAt = 1,
    UpdatedAt = 2,
}

/// A document with its id and its times.
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    /// The id of its entity.
    pub key: &'a str,
    pub state: &'a State,
}

/// One value of a field, before it is encoded.
pub enum Scalar<'a> {
    Json(Cow<'a, str>),
    /// An id is a text, also if it looks like a number or a time.
    Id(&'a str),
}

impl OwnField {
    pub const ALL: [Self; 3] = [Self::Id, Self::CreatedAt, Self::UpdatedAt];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|own| own.name() == name)
    }

    /// The own field of a stored name that can have the value of the document or of the entry.
    pub fn of_either(stored: &str) -> Option<Self> {
        stored.strip_prefix(EITHER_MARK).and_then(Self::named)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Id => "id",
            Self::CreatedAt => "created_at",
            Self::UpdatedAt => "updated_at",
        }
    }

    /// The name that always means the field of the entry.
    pub fn in_entry(self) -> String {
        [ENTRY_MARK, self.name()].concat()
    }

    /// The name that always means the field of the document.
    pub fn in_document(self) -> String {
        [DOCUMENT_MARK, self.name()].concat()
    }

    /// The stored name that can mean either field.
    pub fn in_either(self) -> String {
        [EITHER_MARK, self.name()].concat()
    }
}

impl<'a> Entry<'a> {
    /// True if the document has a field with the same name.
    pub fn document_has(self, own: OwnField) -> bool {
        member(self.document().trim(), own.name()).is_some()
    }

    /// The values of the field with this stored name. Each element of an array counts.
    pub fn scalars(self, field: &str) -> Vec<Scalar<'a>> {
        let path = match OwnField::of_either(field) {
            Some(own) if self.document_has(own) => own.name(),
            Some(own) => return vec![self.own(own)],
            None => field.strip_prefix(DOCUMENT_MARK).unwrap_or(field),
        };
        match path.strip_prefix(ENTRY_MARK).and_then(OwnField::named) {
            Some(own) => vec![self.own(own)],
            None => json_at(self.document(), path).into_iter().map(|json| Scalar::Json(json.into())).collect(),
        }
    }

    /// The different values of a field as an index stores them, sorted; at least one.
    pub fn values(self, field: &str) -> Vec<Value> {
        let mut values: Vec<Value> =
            self.scalars(field).iter().filter_map(|scalar| scalar.value(Precision::Key)).collect();
        values.sort_unstable();
        values.dedup();
        if values.is_empty() { vec![Value::missing()] } else { values }
    }

    fn own(self, own: OwnField) -> Scalar<'a> {
        let time = |ms: u64| Scalar::Json(format!("\"{}\"", rfc3339(ms)).into());
        match own {
            OwnField::Id => Scalar::Id(id_of(self.key)),
            OwnField::CreatedAt => time(self.state.created_at_ms),
            OwnField::UpdatedAt => time(self.state.updated_at_ms),
        }
    }

    fn document(self) -> &'a str {
        self.state.json.as_ref().map_or("null", JsonText::as_str)
    }
}

impl Scalar<'_> {
    /// `None` for an object or an array.
    pub fn value(&self, precision: Precision) -> Option<Value> {
        match self {
            Self::Json(json) => Value::encode_json(json, precision),
            Self::Id(id) => Some(Value::encode_text(id.as_bytes(), precision)),
        }
    }

    /// The bytes of a text, without its quotes; `None` for any other value.
    pub fn text(&self) -> Option<Vec<u8>> {
        match self {
            Self::Json(json) if json.starts_with('"') => serde_json::from_str(json).ok().map(|Unescaped(text)| text),
            Self::Json(_) => None,
            Self::Id(id) => Some(id.as_bytes().to_vec()),
        }
    }
}

/// The name that clients use for a stored name.
pub fn shown(stored: &str) -> &str {
    stored.strip_prefix(EITHER_MARK).unwrap_or(stored)
}

/// The names that clients use for the fields of an index.
pub fn all_shown(stored: &[String]) -> Vec<String> {
    stored.iter().map(|field| shown(field).to_owned()).collect()
}

/// True if a client's name chooses between the entry and the document.
pub fn is_qualified(name: &str) -> bool {
    name.strip_prefix(DOCUMENT_MARK).or_else(|| name.strip_prefix(ENTRY_MARK)).and_then(OwnField::named).is_some()
}

/// Checks a client's name for a field of an index, and returns the rule that it breaks.
pub fn check_name(name: &str) -> Result<(), String> {
    if is_qualified(name) {
        return Ok(());
    }
    if name.starts_with(ENTRY_MARK) {
        return Err("only `id`, `created_at` and `updated_at` can follow a leading `.` or `.document.`".to_owned());
    }
    check_path(name)
}

/// Checks the path of a field in a document, and returns the rule that it breaks.
pub fn check_path(path: &str) -> Result<(), String> {
    if path.len() > NAME_BYTES_MAX || path.split('.').any(str::is_empty) || path.split('.').count() > DEPTH_MAX {
        return Err(format!(
            "a field has at most {NAME_BYTES_MAX} bytes: 1 to {DEPTH_MAX} names with dots between them"
        ));
    }
    if path.starts_with('-') || path.contains(',') || path.contains(char::is_control) {
        return Err("a field has no `-` at its beginning, no comma and no control character".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(document: &str, field: &str) -> Vec<Value> {
        let state = State { json: Some(JsonText::from_checked(document)), created_at_ms: 1, ..State::default() };
        Entry { key: "users:7", state: &state }.values(field)
    }

    fn value(text: &str) -> Value {
        Value::of_parameter(text).expect("no object and no array")
    }

    #[test]
    fn fields_are_found_in_objects_and_in_arrays() {
        let document =
            r#"{"\ud800": 0, "a": [{"b": [2, 1, [7]]}, {"b": 2.0}, {"c": 3}, 4], "d": {"e": null}, "f": []}"#;
        assert_eq!(values(document, "a.b"), [value("1"), value("2")]);
        assert_eq!(values(document, "a"), [value("4")]);
        assert_eq!(values(document, "d.e"), [value("null")]);
        for (document, field) in [(document, "d"), (document, "f"), (document, "d.e.f"), ("7", "a"), ("[]", "a")] {
            assert_eq!(values(document, field), [Value::missing()], "{field}");
        }
    }

    #[test]
    fn stored_name_chooses_between_the_document_and_its_entry() {
        let of_both = |field: &str| [values(r#"{"id": 1}"#, field), values("{}", field)].concat();
        assert_eq!(of_both("id"), [value("1"), Value::missing()]);
        assert_eq!(of_both(".document.id"), [value("1"), Value::missing()]);
        assert_eq!(of_both(".id"), [value(r#""7""#), value(r#""7""#)]);
        assert_eq!(of_both("..id"), [value("1"), value(r#""7""#)]);
        assert_eq!(values("{}", ".created_at"), [value("1970-01-01T00:00:00.001Z")]);
    }
}
