//! A query, the indexes that fit it, and its range in one of them.

use super::{
    index::Section,
    texts::TextRange,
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
/// Maximum number of values of one field.
pub const VALUES_MAX: usize = 100;
/// Maximum number of combinations of the values of all fields. Each one is a range of the index.
pub const COMBINATIONS_MAX: usize = 1000;

/// The conditions and the order that a client asks for.
#[derive(Debug, Default)]
pub struct Query {
    /// Each of these fields has one of its values, which are sorted and different.
    pub equal: BTreeMap<String, Vec<Value>>,
    /// The field that sorts the result. It is not in `equal`.
    pub order: Option<String>,
    pub descending: bool,
    /// Limits the last field of the index.
    pub last: Option<Condition>,
}

/// A condition on the last field of an index.
#[derive(Debug)]
pub enum Condition {
    Between(Bounds),
    Texts(TextRange),
    OneOf(Vec<Value>),
}

/// A range of the values of one kind.
#[derive(Debug, Clone)]
pub struct Bounds {
    pub kind: Kind,
    pub low: Bound<Value>,
    pub high: Bound<Value>,
}

/// A query on one index.
///
/// A *position* is a key of the index, followed by the id of the document's entity. It has a *prefix* with the values of
/// the leading fields, and a *suffix*, which sorts the result. If a query has several prefixes, a position in its result
/// always has the first one.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    pub fields: Vec<String>,
    /// The values of each leading field.
    pub equal: Vec<Vec<Value>>,
    pub descending: bool,
    /// The ranges of suffixes, sorted.
    pub ranges: Vec<Range<Vec<u8>>>,
    /// If it is set, the ranges have other values, too.
    pub texts: Option<TextRange>,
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
        let fits = match (&self.order, &self.last) {
            (Some(order), _) => rest == std::slice::from_ref(order),
            (None, Some(_)) => rest.len() == 1,
            (None, None) => true,
        };
        fits.then(|| {
            let texts = if let Some(Condition::Texts(texts)) = &self.last { Some(texts.clone()) } else { None };
            Plan { fields: fields.to_vec(), equal, descending: self.descending, ranges: self.ranges(), texts }
        })
    }

    fn ranges(&self) -> Vec<Range<Vec<u8>>> {
        let descending = self.descending;
        let mut ranges: Vec<_> = match &self.last {
            None => vec![Range { start: Vec::new(), end: vec![END] }],
            Some(Condition::Between(bounds)) => vec![bounds.bytes(descending)],
            Some(Condition::Texts(texts)) => texts.candidates().iter().map(|bounds| bounds.bytes(descending)).collect(),
            Some(Condition::OneOf(values)) => {
                values.iter().map(|value| value.bytes(descending)..after(value, descending)).collect()
            }
        };
        ranges.sort_unstable_by(|one, other| one.start.cmp(&other.start));
        ranges
    }
}

impl Bounds {
    /// The start and the end of the range in one direction.
    fn bytes(&self, descending: bool) -> Range<Vec<u8>> {
        let (first, last) = if descending { (&self.high, &self.low) } else { (&self.low, &self.high) };
        let start = match first {
            Bound::Included(value) => value.bytes(descending),
            Bound::Excluded(value) => after(value, descending),
            Bound::Unbounded => vec![self.kind as u8],
        };
        let end = match last {
            Bound::Included(value) => after(value, descending),
            Bound::Excluded(value) => value.bytes(descending),
            Bound::Unbounded => vec![self.kind as u8 + 1],
        };
        start..end
    }
}

impl Plan {
    /// The prefixes of all combinations of the leading fields' values.
    pub fn prefixes(&self) -> Vec<Vec<u8>> {
        self.equal.iter().fold(vec![vec![self.section()]], |prefixes, values| {
            let extended =
                |prefix: Vec<u8>| values.iter().map(move |value| [prefix.clone(), value.bytes(false)].concat());
            prefixes.into_iter().flat_map(extended).collect()
        })
    }

    /// True if each row in this one of the ranges belongs to the result, unless its document has expired.
    pub fn is_exact(&self, range: &Range<Vec<u8>>) -> bool {
        let is_of_texts = range.start.first() == Some(&(Kind::Text as u8));
        self.texts.as_ref().is_none_or(|texts| is_of_texts && texts.has_short_bounds())
    }

    /// True if the ids alone sort the result.
    pub fn is_sorted_by_id(&self) -> bool {
        self.equal.len() == self.fields.len()
    }

    /// The place of a document in the result: its first position in the ranges. `None` if it does not match.
    pub fn position(&self, id: &str, document: &str) -> Option<Vec<u8>> {
        let mut leading = self.fields.iter().zip(&self.equal);
        let has_one = |(field, wanted): (&String, &Vec<Value>)| {
            Value::all_at(document, field).iter().any(|value| wanted.binary_search(value).is_ok())
        };
        leading.all(has_one).then_some(())?;
        self.position_if_equal(id, document)
    }

    /// Like [`Plan::position`], as if the leading fields had the values of the query.
    pub fn position_if_equal(&self, id: &str, document: &str) -> Option<Vec<u8>> {
        let mut position = self.prefix();
        for field in self.fields.iter().skip(self.equal.len()) {
            let values = match &self.texts {
                Some(texts) => texts.values_at(document, field),
                None => Value::all_at(document, field),
            };
            let values = values.into_iter().map(|value| value.bytes(self.descending));
            position.extend(values.filter(|bytes| self.ranges.iter().any(|range| range.contains(bytes))).min()?);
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

    /// The prefix of the positions in the result.
    pub fn prefix(&self) -> Vec<u8> {
        let firsts = self.equal.iter().filter_map(|values| values.first());
        std::iter::once(self.section()).chain(firsts.flat_map(|value| value.bytes(false))).collect()
    }

    fn section(&self) -> u8 {
        (if self.descending { Section::Descending } else { Section::Ascending }) as u8
    }
}

/// The first suffix after those that begin with this value.
fn after(value: &Value, descending: bool) -> Vec<u8> {
    [value.bytes(descending), vec![END]].concat()
}
