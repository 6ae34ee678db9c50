//! Ranges of texts, which include prefixes. Texts are compared by their bytes in UTF-8.
//!
//! An index does not have the spelling of every text. It keeps only the beginning of a long one, and only the instant of
//! a time. So a query reads all rows that may be in the range, and the document decides.

use super::{
    field::Scalar,
    query::Bounds,
    value::{EPOCH, Kind, SORTED_BYTES_MAX, Value},
};
use jiff::SignedDuration;
use serde::{Deserialize, Serialize};
use std::ops::{Bound, Range, RangeBounds};

/// It sorts after every byte of UTF-8.
const AFTER_TEXT: u8 = 0xff;
/// The days of the years 0 to 9999, counted from the epoch.
const DAYS: Range<i64> = -719_528..2_932_897;
const DAY_NS: i128 = 86_400_000_000_000;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TextRange {
    pub low: Bound<Vec<u8>>,
    pub high: Bound<Vec<u8>>,
}

impl TextRange {
    /// The texts that begin with `prefix`.
    pub fn of_prefix(prefix: &str) -> Self {
        let prefix = prefix.as_bytes();
        Self { low: Bound::Included(prefix.to_vec()), high: Bound::Excluded([prefix, &[AFTER_TEXT]].concat()) }
    }

    /// The values of an index that may be in this range: some times, and some other texts.
    pub fn candidates(&self) -> Vec<Bounds> {
        let low = long(&self.low).map(|text| Bound::Included(Value::text(&text[..SORTED_BYTES_MAX])));
        let high = long(&self.high).map(|text| Bound::Included(Value::above_long_text(text)));
        let exact = |bound: &Bound<Vec<u8>>| bound.as_ref().map(|text| Value::text(text));
        let (low, high) = (low.unwrap_or_else(|| exact(&self.low)), high.unwrap_or_else(|| exact(&self.high)));
        self.times().into_iter().chain([Bounds { kind: Kind::Text, low, high }]).collect()
    }

    /// True if all candidates of [`Kind::Text`] are in this range.
    pub fn has_short_bounds(&self) -> bool {
        long(&self.low).is_none() && long(&self.high).is_none()
    }

    /// True if the value is a text in this range.
    pub fn contains(&self, scalar: &Scalar<'_>) -> bool {
        let range = (self.low.as_ref(), self.high.as_ref());
        scalar.text().is_some_and(|text| RangeBounds::<Vec<u8>>::contains(&range, &text))
    }

    /// A time begins with its local date, and its offset is less than a day.
    fn times(&self) -> Option<Bounds> {
        let first = first_day(|date| text(&self.low).is_none_or(|low| *[date, &[AFTER_TEXT]].concat() >= *low));
        let end = first_day(|date| text(&self.high).is_some_and(|high| date > high));
        let midnight = |day: i64| Value::time(i128::from(day) * DAY_NS);
        let (low, high) = (Bound::Included(midnight(first - 1)), Bound::Excluded(midnight(end + 1)));
        (first < end).then_some(Bounds { kind: Kind::Time, low, high })
    }
}

fn text(bound: &Bound<Vec<u8>>) -> Option<&[u8]> {
    match bound {
        Bound::Included(text) | Bound::Excluded(text) => Some(text),
        Bound::Unbounded => None,
    }
}

fn long(bound: &Bound<Vec<u8>>) -> Option<&[u8]> {
    text(bound).filter(|text| text.len() > SORTED_BYTES_MAX)
}

/// The first day for whose date, such as `2026-01-31`, `is_reached` holds. It must hold for all later days, too.
fn first_day(is_reached: impl Fn(&[u8]) -> bool) -> i64 {
    let mut days = DAYS;
    while !days.is_empty() {
        let middle = days.start + (days.end - days.start) / 2;
        let date = EPOCH.saturating_add(SignedDuration::from_hours(24 * middle)).date();
        days = if is_reached(date.to_string().as_bytes()) { days.start..middle } else { middle + 1..days.end };
    }
    days.start
}
