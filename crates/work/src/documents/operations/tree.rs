//! A document in the form that `json-patch` changes.
//!
//! A [`Value`] would round numbers, and cannot hold all that a document can contain. So a node of this tree is *closed*
//! at first: it is a `Value::String` with its JSON text. Only the objects and arrays on the path of an operation are
//! opened, and everything else stays as it was written.

use super::{Refusal, source, too_deep};
use crate::{
    documents::collections::value,
    json::{DEPTH_MAX, Unescaped, raw},
};
use json_patch::{
    PatchErrorKind, PatchOperation,
    jsonptr::{Pointer, PointerBuf},
};
use serde_json::Value;
use std::collections::BTreeMap;

/// Maximum number of bytes that one patch reads, copies and compares. A short patch could otherwise double the document
/// with each operation.
const WORK_BYTES_MAX: usize = 16 << 20;
/// The memory of a node beside its text, in bytes.
const NODE_BYTES: usize = 48;
/// A name that no path can express has this mark in the tree, followed by its JSON text. Such a name has half of a
/// surrogate pair, or the mark itself.
pub const NAME_MARK: char = '\u{ffff}';

pub struct Tree {
    root: Value,
    work: Work,
}

/// The bytes that are left of [`WORK_BYTES_MAX`].
struct Work(usize);

pub fn closed(json: &str) -> Value {
    Value::String(json.to_owned())
}

impl Tree {
    pub fn of(document: &str) -> Self {
        Self { root: closed(document.trim()), work: Work(WORK_BYTES_MAX) }
    }

    /// Returns the reason if the operation does not fit the document. The tree must not be used after that.
    pub fn apply(&mut self, operation: &PatchOperation) -> Result<Option<PatchErrorKind>, Refusal> {
        let path = operation.path();
        self.open(path)?;
        if let Some(from) = source(operation) {
            self.open(from)?;
            if let Some(shifted) = before_removal(from, path) {
                self.open(&shifted)?;
            }
            let (bytes, levels) = self.root.pointer(from.as_str()).map_or((0, 0), size);
            self.work.spend(bytes)?;
            if path.count() + levels > DEPTH_MAX {
                return Err(too_deep());
            }
        }
        let PatchOperation::Test(test) = operation else {
            let applied = json_patch::patch_unsafe(&mut self.root, std::slice::from_ref(operation));
            return Ok(applied.err().map(|error| error.kind));
        };
        // The library would compare the spellings in closed nodes.
        let Some(found) = self.root.pointer(path.as_str()) else { return Ok(Some(PatchErrorKind::InvalidPointer)) };
        let is_equal = self.work.compare(&text(found), &text(&test.value))?;
        Ok((!is_equal).then_some(PatchErrorKind::TestFailed))
    }

    pub fn to_text(&self) -> String {
        text(&self.root)
    }

    /// Opens the nodes that lead to `path`, as far as they exist.
    fn open(&mut self, path: &Pointer) -> Result<(), Refusal> {
        let mut node = &mut self.root;
        for token in path.tokens() {
            if let Some(json) = node.as_str() {
                self.work.spend(json.len())?;
                let Some(opened) = opened(json) else { break };
                self.work.spend(size(&opened).0)?;
                *node = opened;
            }
            let Some(child) = node.pointer_mut(&format!("/{}", token.encoded())) else { break };
            node = child;
        }
        Ok(())
    }
}

impl Work {
    fn spend(&mut self, bytes: usize) -> Result<(), Refusal> {
        let detail = || format!("the patch would read and copy more than {} MiB; split it", WORK_BYTES_MAX >> 20);
        self.0 = self.0.checked_sub(bytes).ok_or_else(|| Refusal::TooLarge(detail()))?;
        Ok(())
    }

    /// True if two JSON texts have the same value. Numbers are compared exactly.
    fn compare(&mut self, one: &str, other: &str) -> Result<bool, Refusal> {
        self.spend(one.len() + other.len())?;
        let unescaped = |json: &str| serde_json::from_str::<Unescaped>(json).ok();
        let (ones, others) = match (one.as_bytes().first(), other.as_bytes().first()) {
            (Some(b'{'), Some(b'{')) => {
                let [ones, others] = [one, other].map(|json| {
                    let fields = raw::fields(json).unwrap_or_default().into_iter();
                    fields.map(|(name, value)| (unescaped(name), value)).collect::<BTreeMap<_, _>>()
                });
                if !ones.keys().eq(others.keys()) {
                    return Ok(false);
                }
                (ones.into_values().collect(), others.into_values().collect())
            }
            (Some(b'['), Some(b'[')) => {
                (raw::elements(one).unwrap_or_default(), raw::elements(other).unwrap_or_default())
            }
            (Some(b'"'), Some(b'"')) => return Ok(unescaped(one) == unescaped(other)),
            _ => return Ok(value::Value::of_json(one).is_some_and(|one| Some(one) == value::Value::of_json(other))),
        };
        for (one, other) in ones.iter().zip(&others) {
            if !self.compare(one, other)? {
                return Ok(false);
            }
        }
        Ok(ones.len() == others.len())
    }
}

/// An object or an array with closed children; `None` for any other value.
fn opened(json: &str) -> Option<Value> {
    if json.starts_with('[') {
        return Some(raw::elements(json).ok()?.into_iter().map(closed).collect());
    }
    let name = |written: &str| match serde_json::from_str::<String>(written) {
        Ok(name) if !name.contains(NAME_MARK) => name,
        _ => format!("{NAME_MARK}{written}"),
    };
    let fields = raw::fields(json).ok()?.into_iter();
    Some(Value::Object(fields.map(|(written, value)| (name(written), closed(value))).collect()))
}

/// A `move` out of an array shifts the later elements before it follows `path`. This is their place until then.
fn before_removal(from: &Pointer, path: &Pointer) -> Option<PointerBuf> {
    let (array, _) = from.split_back()?;
    let (index, rest) = path.strip_prefix(array)?.split_front()?;
    let next = index.encoded().parse::<usize>().ok()?.checked_add(1)?;
    Some(array.with_trailing_token(next).concat(rest))
}

/// The memory of a node in bytes, and the number of its open levels.
fn size(node: &Value) -> (usize, usize) {
    let add = |(bytes, levels): (usize, usize), (name_bytes, child): (usize, &Value)| {
        let (child_bytes, child_levels) = size(child);
        (bytes + name_bytes + child_bytes, levels.max(child_levels + 1))
    };
    match node {
        Value::Array(elements) => elements.iter().map(|child| (0, child)).fold((NODE_BYTES, 1), add),
        Value::Object(fields) => fields.iter().map(|(name, child)| (name.len(), child)).fold((NODE_BYTES, 1), add),
        closed => (NODE_BYTES + closed.as_str().map_or(0, str::len), 0),
    }
}

fn text(node: &Value) -> String {
    let field = |(name, child): (&String, &Value)| match name.strip_prefix(NAME_MARK) {
        Some(written) => format!("{written}:{}", text(child)),
        None => format!("{}:{}", Value::from(name.as_str()), text(child)),
    };
    match node {
        Value::Array(elements) => format!("[{}]", elements.iter().map(text).collect::<Vec<_>>().join(",")),
        Value::Object(fields) => format!("{{{}}}", fields.iter().map(field).collect::<Vec<_>>().join(",")),
        closed => closed.as_str().unwrap_or_default().to_owned(),
    }
}
