//! The values of an index, encoded so that their bytes sort like the values.
//!
//! A value is its [`Kind`] in one byte, and a payload. No value begins with another one, so values can be concatenated.
//! The encoding is stored in the rows of indexes: never change it.

use crate::json::{Unescaped, raw};
use jiff::civil::{DateTime, date};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// Of a longer text or number, an index keeps this many bytes and a hash.
pub const SORTED_BYTES_MAX: usize = 96;
/// Follows those bytes, where a shorter text has 0.
const LONG_MARK: u8 = 1;
const HASH_BYTES: usize = 16;
pub const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);

/// The kinds of values, in their order in both directions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Number = 1,
    /// A text in the format of RFC 3339.
    Time,
    Text,
    Boolean,
    Null,
    /// The field is absent, an object, or an array without values.
    Missing,
}

/// The part of a long text or number that its encoding keeps. Both encodings of any other value are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Precision {
    /// Its first [`SORTED_BYTES_MAX`] bytes and a hash, as in an index.
    Key,
    Whole,
}

/// An encoded value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, Deserialize)]
pub struct Value(Vec<u8>);

impl Value {
    /// The value of a query parameter: JSON if it parses as JSON, and otherwise text. `None` for an object or an array.
    pub fn of_parameter(text: &str) -> Option<Self> {
        match serde_json::from_str::<&RawValue>(text) {
            Ok(json) => Self::of_json(json.get()),
            Err(_) => Some(Self::of_text(text.as_bytes(), Precision::Key)),
        }
    }

    /// The value of a field that has no other one.
    pub fn missing() -> Self {
        Self::new(Kind::Missing, &[])
    }

    /// The text with these bytes, also if it has the format of a time.
    pub fn text(text: &[u8]) -> Self {
        Self::encode_text(text, Precision::Key)
    }

    /// Like [`Value::text`], with any precision.
    pub fn encode_text(text: &[u8], precision: Precision) -> Self {
        Self::new(Kind::Text, &terminated(text, precision))
    }

    /// A bound above all texts that an index sorts by the same first bytes as this long one.
    pub fn above_long_text(text: &[u8]) -> Self {
        let mut bytes = terminated(&text[..SORTED_BYTES_MAX], Precision::Key);
        bytes[SORTED_BYTES_MAX] = LONG_MARK + 1;
        Self::new(Kind::Text, &bytes)
    }

    /// The time that is this many nanoseconds after the epoch.
    pub fn time(ns: i128) -> Self {
        Self::new(Kind::Time, &(ns ^ i128::MIN).to_be_bytes())
    }

    pub fn is(&self, kind: Kind) -> bool {
        self.0.first() == Some(&(kind as u8))
    }

    /// Its bytes. If `descending`, they sort the values of each kind from the highest.
    pub fn bytes(&self, descending: bool) -> Vec<u8> {
        let mut bytes = self.0.clone();
        if descending {
            invert(&mut bytes[1..]);
        }
        bytes
    }

    fn new(kind: Kind, payload: &[u8]) -> Self {
        Self([&[kind as u8][..], payload].concat())
    }

    /// `None` for an object or an array.
    pub fn of_json(json: &str) -> Option<Self> {
        Self::encode_json(json, Precision::Key)
    }

    /// Like [`Value::of_json`], with any precision.
    pub fn encode_json(json: &str, precision: Precision) -> Option<Self> {
        match json.as_bytes().first()? {
            b'{' | b'[' => None,
            b'"' => serde_json::from_str::<Unescaped>(json).ok().map(|text| Self::of_text(&text.0, precision)),
            b'n' => Some(Self::new(Kind::Null, &[])),
            first @ (b'f' | b't') => Some(Self::new(Kind::Boolean, &[*first])),
            _ => Some(Self::new(Kind::Number, &number(json, precision))),
        }
    }

    fn of_text(text: &[u8], precision: Precision) -> Self {
        std::str::from_utf8(text).ok().and_then(time_ns).map_or_else(|| Self::encode_text(text, precision), Self::time)
    }
}

/// The JSON of each value of a field. Dots name nested fields. Each element of an array counts.
pub fn json_at<'a>(document: &'a str, field: &str) -> Vec<&'a str> {
    let mut found = vec![document.trim()];
    for name in field.split('.') {
        found = found.into_iter().filter_map(|json| member(json, name)).flat_map(elements).collect();
    }
    found
}

/// The JSON of a member of an object.
pub fn member<'a>(json: &'a str, name: &str) -> Option<&'a str> {
    let members: BTreeMap<Unescaped, &'a RawValue> = serde_json::from_str(json).ok()?;
    members.into_iter().find(|(found, _)| found.0 == name.as_bytes()).map(|(_, value)| value.get())
}

/// The elements of an array, or any other value itself.
fn elements(json: &str) -> Vec<&str> {
    if !json.starts_with('[') {
        return vec![json];
    }
    raw::elements(json).unwrap_or_default()
}

/// Encodes a JSON number without rounding: its sign, the position of its decimal point, and its significant digits.
fn number(json: &str, precision: Precision) -> Vec<u8> {
    const NEGATIVE: u8 = 0;
    const ZERO: u8 = 1;
    const POSITIVE: u8 = 2;
    let (mantissa, exponent) = json.split_once(['e', 'E']).unwrap_or((json, "0"));
    let unsigned = mantissa.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let all = [whole, fraction].concat();
    let digits = all.trim_start_matches('0');
    if digits.is_empty() {
        return vec![ZERO];
    }
    let length = |text: &str| i32::try_from(text.len()).unwrap_or(i32::MAX);
    let exponent = exponent.parse::<i32>().unwrap_or(if exponent.starts_with('-') { i32::MIN } else { i32::MAX });
    let point = exponent.saturating_add(length(digits) - length(fraction));
    let mut bytes = vec![POSITIVE];
    bytes.extend((point ^ i32::MIN).to_be_bytes());
    bytes.extend(terminated(digits.trim_end_matches('0').as_bytes(), precision));
    if json.starts_with('-') {
        bytes[0] = NEGATIVE;
        invert(&mut bytes[1..]);
    }
    bytes
}

/// An RFC 3339 time in nanoseconds since the epoch. The parsers of `jiff` accept other formats, too, and its timestamps
/// end before the common `9999-12-31T23:59:59Z`.
fn time_ns(text: &str) -> Option<i128> {
    let has_shape = |text: &str, shape: &str| {
        let fits = |(byte, wanted): (u8, u8)| match wanted {
            b'0' => byte.is_ascii_digit(),
            b'T' => matches!(byte, b'T' | b't' | b' '),
            _ => byte == wanted,
        };
        text.len() == shape.len() && text.bytes().zip(shape.bytes()).all(fits)
    };
    let (local, rest) = text.split_at_checked(19).filter(|(local, _)| has_shape(local, "0000-00-00T00:00:00"))?;
    let (fraction, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-'])?);
    let is_digits = |digits: &&str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let digits = if fraction.is_empty() { "0" } else { fraction.strip_prefix('.').filter(is_digits)? };
    let offset_minutes = match zone.split_at(1) {
        ("Z" | "z", "") => 0,
        (sign @ ("+" | "-"), offset) if has_shape(offset, "00:00") => {
            let hours = offset[..2].parse::<i128>().ok().filter(|hours| *hours < 24)?;
            let minutes = offset[3..].parse::<i128>().ok().filter(|minutes| *minutes < 60)?;
            if sign == "-" { -(hours * 60 + minutes) } else { hours * 60 + minutes }
        }
        _ => return None,
    };
    let local_ns = local.parse::<DateTime>().ok()?.duration_since(EPOCH).as_nanos();
    Some(local_ns - offset_minutes * 60_000_000_000 + format!("{digits:0<9.9}").parse::<i128>().ok()?)
}

/// Encodes text so that its end sorts before every character. No byte of UTF-8 is above 0xf4.
fn terminated(text: &[u8], precision: Precision) -> Vec<u8> {
    let kept = if precision == Precision::Key { SORTED_BYTES_MAX } else { text.len() };
    let mut bytes: Vec<u8> = text.iter().take(kept).map(|byte| byte.saturating_add(2)).collect();
    if text.len() > kept {
        bytes.push(LONG_MARK);
        bytes.extend_from_slice(&blake3::hash(text).as_bytes()[..HASH_BYTES]);
    } else {
        bytes.push(0);
    }
    bytes
}

fn invert(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Value {
        Value::of_parameter(text).expect("no object and no array")
    }

    #[test]
    fn values_sort_in_both_directions_and_none_begins_with_another() {
        let numbers = "-1e400 -10 -9.5 -9 -1e-400 0 0.001 0.01 1 1.5 9 10 9007199254740992 9007199254740993 1e400";
        let times = "0001-01-01T00:00:00Z 1969-12-31T23:59:59.9Z 2026-01-01T01:00:00+02:00 2026-01-01T00:00:00Z \
                     2026-01-01T00:00:00.000001Z 2026-01-01T00:00:00-00:30 9999-12-31T23:59:59Z";
        let long = "x".repeat(SORTED_BYTES_MAX);
        let texts = format!(r#""" "\u0000" "1" 2026-01-01 2026-02-30T00:00:00Z a "a\u0000" ab {long} {long}x ä"#);
        let kinds = [numbers, times, texts.as_str(), "false true", "null"];
        let kinds = kinds.map(|kind| kind.split(' ').map(value).collect::<Vec<_>>());
        let ascending: Vec<_> = kinds.iter().flatten().map(|value| value.bytes(false)).collect();
        let descending: Vec<_> =
            kinds.iter().flat_map(|kind| kind.iter().rev()).map(|value| value.bytes(true)).collect();
        for pair in ascending.windows(2).chain(descending.windows(2)) {
            assert!(pair[0] < pair[1] && !pair[1].starts_with(&pair[0]), "{pair:?}");
        }
    }

    #[test]
    fn spellings_of_one_value_are_equal_and_long_values_stay_apart() {
        for (one, other) in [
            ("100", "1.00e2"),
            ("0.05", "5E-2"),
            ("0", "-0.0"),
            ("é", r#""\u00e9""#),
            ("2026-01-01T00:00:00Z", "2026-01-01t02:00:00.0000000001+02:00"),
        ] {
            assert_eq!(value(one), value(other), "{one}");
        }
        for repeated in ["x", "1"] {
            let long = |end: &str| value(&format!("{}{end}", repeated.repeat(5000)));
            assert!(long("1") != long("2") && long("1").0.len() < 128);
        }
    }

    #[test]
    fn whole_values_sort_long_texts_and_numbers() {
        let long = "1".repeat(SORTED_BYTES_MAX);
        let sorted =
            format!(r#"-0.{long}2 -0.{long}1 -0.{long} 0.{long} 0.{long}1 0.{long}2 "{long}" "{long}1" "{long}2""#);
        let whole = |json: &str| Value::encode_json(json, Precision::Whole).expect("no object and no array");
        assert!(sorted.split(' ').map(whole).is_sorted_by(|one, other| one < other));
    }
}
