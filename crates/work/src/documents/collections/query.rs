//! A query, the indexes that fit it, and its range in one of them.

use super::{
    index::Section,
    value::{Kind, Value},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    ops::{Bound, Range},
};

/// It sorts after every byte that can follow a value in a position: a kind, or a character of an id.
const END: u8 = 0xff;
/// Separates the parts of a cursor. No id contains it.
pub const CURSOR_MARK: char = '/';
/// Length of the check in a cursor, in characters.
const CHECK_CHARS: usize = 12;

/// The conditions and the order that a client asks for.
#[derive(Debug, Default)]
pub struct Query {
    pub equal: BTreeMap<String, Value>,
    /// The field that sorts the result. It is not in `equal`.
    pub order: Option<String>,
    pub descending: bool,
    /// Limits the last field of the index.
    pub bounds: Option<Bounds>,
}

/// A range of numbers or of times.
#[derive(Debug, Clone)]
pub struct Bounds {
    pub kind: Kind,
    pub low: Bound<Value>,
    pub high: Bound<Value>,
}

/// A query on one index. A *position* is a key of the index, followed by the id of the document's entity.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    pub fields: Vec<String>,
    /// The values of the leading fields.
    equal: Vec<Value>,
    descending: bool,
    /// The range of the bytes of the other fields' values.
    low: Vec<u8>,
    high: Vec<u8>,
}

impl Query {
    /// The plans for all indexes that fit, the shortest index first.
    pub fn plans(&self, indexes: &[Vec<String>]) -> Vec<Plan> {
        let mut plans: Vec<Plan> = indexes.iter().filter_map(|fields| self.plan(fields)).collect();
        plans.sort_by_key(|plan| plan.fields.len());
        plans
    }

    /// The fields of an index that would fit. One is missing if there are bounds without an order.
    pub fn wanted_index(&self) -> Vec<String> {
        self.equal.keys().chain(&self.order).cloned().collect()
    }

    fn plan(&self, fields: &[String]) -> Option<Plan> {
        let (leading, rest) = fields.split_at_checked(self.equal.len())?;
        let equal = leading.iter().map(|field| self.equal.get(field).cloned()).collect::<Option<Vec<_>>>()?;
        let fits = match (&self.order, &self.bounds) {
            (Some(order), _) => rest == std::slice::from_ref(order),
            (None, Some(_)) => rest.len() == 1,
            (None, None) => true,
        };
        let (low, high) = self.bounds.as_ref().map_or((Vec::new(), vec![END]), |bounds| bounds.bytes(self.descending));
        fits.then(|| Plan { fields: fields.to_vec(), equal, descending: self.descending, low, high })
    }
}

impl Bounds {
    /// The start and the end of the range in one direction.
    fn bytes(&self, descending: bool) -> (Vec<u8>, Vec<u8>) {
        let (first, last) = if descending { (&self.high, &self.low) } else { (&self.low, &self.high) };
        let after = |value: &Value| [value.bytes(descending), vec![END]].concat();
        let start = match first {
            Bound::Included(value) => value.bytes(descending),
            Bound::Excluded(value) => after(value),
            Bound::Unbounded => vec![self.kind as u8],
        };
        let end = match last {
            Bound::Included(value) => after(value),
            Bound::Excluded(value) => value.bytes(descending),
            Bound::Unbounded => vec![self.kind as u8 + 1],
        };
        (start, end)
    }
}

impl Plan {
    /// The range of the index that contains the result.
    pub fn positions(&self) -> Range<Vec<u8>> {
        [self.prefix(), self.low.clone()].concat()..[self.prefix(), self.high.clone()].concat()
    }

    /// True if the ids alone sort the result.
    pub fn is_sorted_by_id(&self) -> bool {
        self.equal.len() == self.fields.len()
    }

    /// The place of a document in the result: its first position in the range. `None` if it does not match.
    pub fn position(&self, id: &str, document: &str) -> Option<Vec<u8>> {
        let mut leading = self.fields.iter().zip(&self.equal);
        leading.all(|(field, value)| Value::all_at(document, field).contains(value)).then_some(())?;
        self.position_if_equal(id, document)
    }

    /// Like [`Plan::position`], as if the leading fields had the values of the query.
    pub fn position_if_equal(&self, id: &str, document: &str) -> Option<Vec<u8>> {
        let mut position = self.prefix();
        for field in self.fields.iter().skip(self.equal.len()) {
            let values = Value::all_at(document, field).into_iter().map(|value| value.bytes(self.descending));
            position.extend(values.filter(|bytes| self.low <= *bytes && *bytes < self.high).min()?);
        }
        position.extend_from_slice(id.as_bytes());
        Some(position)
    }

    /// A position of this plan as text for a client.
    pub fn cursor(&self, position: &[u8]) -> String {
        let mut hasher = blake3::Hasher::new();
        hasher.update(self.fields.join(",").as_bytes()).update(position);
        let check = hasher.finalize().to_hex();
        let rest = URL_SAFE_NO_PAD.encode(position.get(self.prefix().len()..).unwrap_or_default());
        format!("{}{CURSOR_MARK}{rest}", &check.as_str()[..CHECK_CHARS])
    }

    /// The position in a cursor; `None` if it is damaged, or of another index, direction or values.
    pub fn position_in(&self, cursor: &str) -> Option<Vec<u8>> {
        let (_, rest) = cursor.split_once(CURSOR_MARK)?;
        let position = [self.prefix(), URL_SAFE_NO_PAD.decode(rest).ok()?].concat();
        (self.cursor(&position) == cursor).then_some(position)
    }

    fn prefix(&self) -> Vec<u8> {
        let section = if self.descending { Section::Descending } else { Section::Ascending };
        std::iter::once(section as u8).chain(self.equal.iter().flat_map(|value| value.bytes(false))).collect()
    }
}
