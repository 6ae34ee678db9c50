//! JSON Patch (RFC 6902). The crate `json-patch` reads the operations, and changes a [`Tree`] of the document.
//!
//! The document's entity applies the patch, so concurrent patches need no retries. The operation `test` is implemented
//! here, because the tree keeps values as their text.

mod tree;

use super::DOCUMENT_BYTES_MAX;
use crate::json::{DEPTH_MAX, JsonText, depth, raw};
use json_patch::{PatchErrorKind, PatchOperation, jsonptr::Pointer};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tree::{NAME_MARK, Tree};

/// Maximum number of operations in one patch.
pub const OPERATIONS_MAX: usize = 1000;

/// The result of a patch. All of its operations apply, or none.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Applied(JsonText),
    Refused(Refusal),
}

/// The reason why a patch has changed nothing. It is stored under idempotency keys.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// The patch fits no document. `field` is a place in the patch, such as `[2]`.
    Malformed { field: String, detail: String },
    /// The operation with this number, from 0, does not fit the document.
    Conflict { operation: usize, detail: String },
    /// The result, or the work for it, is above a limit.
    TooLarge(String),
}

impl Outcome {
    pub fn of(document: &JsonText, patch: &JsonText) -> Self {
        apply(document.as_str(), patch.as_str()).map_or_else(Self::Refused, Self::Applied)
    }

    pub fn to_json(&self) -> JsonText {
        JsonText::from_checked(serde_json::to_string(self).expect("the document is well-formed JSON"))
    }
}

/// Reads the operations of a patch. Each `value` becomes a closed node of a [`Tree`].
pub fn parse(patch: &str) -> Result<Vec<PatchOperation>, Refusal> {
    let malformed = |field: &str, detail: String| Refusal::Malformed { field: field.to_owned(), detail };
    let operations = raw::elements(patch).map_err(|_| malformed("body", "must be an array of operations".into()))?;
    if operations.len() > OPERATIONS_MAX {
        return Err(malformed("body", format!("has {} operations; the limit is {OPERATIONS_MAX}", operations.len())));
    }
    let read = |(number, json)| operation(json).map_err(|detail| malformed(&format!("[{number}]"), detail));
    operations.into_iter().enumerate().map(read).collect()
}

fn operation(json: &str) -> Result<PatchOperation, String> {
    let fields = raw::fields(json).map_err(|_| "must be an object with `op` and `path`")?;
    let mut known = Map::new();
    for name in ["op", "path", "from", "value"] {
        for (_, json) in fields.iter().filter(|field| raw::is_named(field, name)) {
            let value = match name {
                "value" => tree::closed(json),
                _ => serde_json::from_str(json).map_or(Value::Null, Value::String),
            };
            if known.insert(name.to_owned(), value).is_some() {
                return Err(format!("has `{name}` twice"));
            }
        }
    }
    let has_invalid_text = ["op", "path", "from"].into_iter().any(|name| known.get(name).is_some_and(Value::is_null));
    let operation: PatchOperation = serde_json::from_value(known.into()).map_err(|error| {
        if has_invalid_text {
            "`op`, `path` and `from` must be texts in valid Unicode".to_owned()
        } else {
            error.to_string().chars().take(200).collect()
        }
    })?;
    for pointer in source(&operation).into_iter().chain([operation.path()]) {
        if pointer.count() > DEPTH_MAX || pointer.as_str().contains(NAME_MARK) {
            return Err(format!("a path has at most {DEPTH_MAX} levels, and no U+FFFF"));
        }
    }
    Ok(operation)
}

fn source(operation: &PatchOperation) -> Option<&Pointer> {
    match operation {
        PatchOperation::Move(operation) => Some(&operation.from),
        PatchOperation::Copy(operation) => Some(&operation.from),
        _ => None,
    }
}

fn apply(document: &str, patch: &str) -> Result<JsonText, Refusal> {
    let mut tree = Tree::of(document);
    for (number, operation) in parse(patch)?.into_iter().enumerate() {
        if let Some(kind) = tree.apply(&operation)? {
            return Err(Refusal::Conflict { operation: number, detail: explain(&operation, &kind) });
        }
    }
    let patched = tree.to_text();
    match (patched.len(), depth(&patched)) {
        (0..=DOCUMENT_BYTES_MAX, 0..=DEPTH_MAX) => Ok(JsonText::from_checked(patched)),
        (0..=DOCUMENT_BYTES_MAX, _) => Err(too_deep()),
        (bytes, _) => Err(Refusal::TooLarge(super::Rejection::TooLarge { bytes }.to_string())),
    }
}

fn explain(operation: &PatchOperation, kind: &PatchErrorKind) -> String {
    let shown = |pointer: &Pointer| pointer.as_str().chars().take(200).collect::<String>();
    let (path, from) = (shown(operation.path()), source(operation).map(shown).unwrap_or_default());
    match kind {
        PatchErrorKind::TestFailed => format!("the test has failed, because `{path}` has another value"),
        PatchErrorKind::InvalidFromPointer => format!("the document has nothing at `{from}`"),
        PatchErrorKind::CannotMoveInsideItself => format!("`{from}` cannot be moved into itself"),
        _ => format!("the document has no place `{path}`"),
    }
}

fn too_deep() -> Refusal {
    Refusal::TooLarge(format!("the document would be nested more than {DEPTH_MAX} levels deep"))
}
