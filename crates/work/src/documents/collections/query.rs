//! A query, the indexes that fit it, and its range in one of them.

use super::{
    field::{Entry, Scalar, shown},
    index::Section,
    place::Place,
    texts::TextRange,
    value::{Kind, Precision, Value},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    ops::{Bound, Range},
};

/// It sorts after every byte that can follow a value in a position: a kind, or a character of an id.
const END: u8 = 0xff;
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
    /// Limits the field of `order`.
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
    /// The stored names of the index's fields.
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

    /// The fields of an index that would fit.
    pub fn wanted_index(&self) -> Vec<String> {
        self.equal.keys().chain(&self.order).cloned().collect()
    }

    fn plan(&self, fields: &[String]) -> Option<Plan> {
        let (leading, rest) = fields.split_at_checked(self.equal.len())?;
        let equal = leading.iter().map(|field| self.equal.get(shown(field)).cloned()).collect::<Option<Vec<_>>>()?;
        let fits = match &self.order {
            Some(order) => matches!(rest, [last] if shown(last) == order),
            None => self.last.is_none(),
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

    /// The position of a document in the index: its first one in the ranges. `None` if it does not match.
    pub fn position(&self, entry: Entry<'_>) -> Option<Vec<u8>> {
        let mut leading = self.fields.iter().zip(&self.equal);
        let has_one = |(field, wanted): (&String, &Vec<Value>)| {
            entry.values(field).iter().any(|value| wanted.binary_search(value).is_ok())
        };
        leading.all(has_one).then_some(())?;
        self.place(entry).map(|place| place.key)
    }

    /// The place of a document in the result, as if the leading fields had the values of the query.
    pub fn place(&self, entry: Entry<'_>) -> Option<Place> {
        let mut place = Place { key: self.prefix(), whole: self.prefix() };
        for field in self.fields.iter().skip(self.equal.len()) {
            let (keys, wholes): (Vec<_>, Vec<_>) = self.suffixes(entry, field).into_iter().unzip();
            place.key.extend(keys.into_iter().min()?);
            place.whole.extend(wholes.into_iter().min()?);
        }
        place.key.extend_from_slice(entry.key.as_bytes());
        place.whole.extend_from_slice(entry.key.as_bytes());
        Some(place)
    }

    /// The values of a field that are in the ranges, each as the index has it and as a whole.
    fn suffixes(&self, entry: Entry<'_>, field: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut scalars = entry.scalars(field);
        if let Some(texts) = &self.texts {
            scalars.retain(|scalar| texts.contains(scalar));
        }
        let encoded = |scalar: &Scalar<'_>| scalar.value(Precision::Key).zip(scalar.value(Precision::Whole));
        let mut values: Vec<_> = scalars.iter().filter_map(encoded).collect();
        if values.is_empty() && self.texts.is_none() {
            values.push((Value::missing(), Value::missing()));
        }
        let suffixes = values.iter().map(|(key, whole)| (key.bytes(self.descending), whole.bytes(self.descending)));
        suffixes.filter(|(key, _)| self.ranges.iter().any(|range| range.contains(key))).collect()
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
