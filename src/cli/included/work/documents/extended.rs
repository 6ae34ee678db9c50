//! Turns MongoDB's Extended JSON into the plain values that queries find. Its relaxed and its canonical form give the same
//! result. A type without a plain value, such as `$regularExpression` or NaN, keeps its wrapper.

use super::ids::IdType;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use jiff::{SignedDuration, civil::date};
use quorate_work::json::JsonText;
use serde::Deserialize;

/// An object with exactly one of these fields.
#[derive(Deserialize)]
enum Wrapper {
    #[serde(rename = "$oid")]
    ObjectId(String),
    #[serde(rename = "$uuid")]
    Uuid(String),
    #[serde(rename = "$symbol")]
    Symbol(String),
    #[serde(rename = "$numberInt", alias = "$numberLong", alias = "$numberDouble", alias = "$numberDecimal")]
    Number(String),
    #[serde(rename = "$date")]
    Date(Date),
    #[serde(rename = "$binary")]
    Binary(Binary),
}

/// A time as text, or in milliseconds since the epoch.
#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
enum Date {
    Relaxed(String),
    Legacy(i64),
    Canonical {
        #[serde(rename = "$numberLong")]
        ms: String,
    },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Binary {
    base64: String,
    sub_type: String,
}

/// Well-formed JSON without white space, and with plain values in place of wrappers.
pub fn plain(json: &str) -> String {
    rewrite(json, unwrapped)
}

/// Well-formed JSON without white space.
pub fn compact(json: &str) -> String {
    rewrite(json, |_| None)
}

/// The type of an id whose plain value is a text or a number.
pub fn id_type(json: &str) -> IdType {
    if json.starts_with('"') {
        return IdType::Text;
    }
    match serde_json::from_str(json) {
        Ok(Wrapper::Symbol(_)) => IdType::Text,
        Ok(Wrapper::ObjectId(_)) => IdType::ObjectId,
        Ok(Wrapper::Uuid(_) | Wrapper::Binary(_)) => IdType::Uuid,
        Ok(Wrapper::Date(_)) => IdType::Date,
        Ok(Wrapper::Number(_)) | Err(_) => IdType::Number,
    }
}

/// `replace` gets the text from each `{` on. It returns the number of bytes to replace, and their replacement.
fn rewrite(json: &str, replace: fn(&str) -> Option<(usize, String)>) -> String {
    let (bytes, mut rewritten) = (json.as_bytes(), String::with_capacity(json.len()));
    let (mut at, mut copied, mut is_in_string) = (0, 0, false);
    while at < bytes.len() {
        let mut replacement = None;
        match bytes[at] {
            b'\\' => at += 1,
            b'"' => is_in_string = !is_in_string,
            b' ' | b'\t' | b'\n' | b'\r' if !is_in_string => replacement = Some((1, String::new())),
            b'{' if !is_in_string => replacement = replace(&json[at..]),
            _ => {}
        }
        match replacement {
            Some((length, text)) => {
                rewritten.extend([&json[copied..at], &text]);
                at += length;
                copied = at;
            }
            None => at += 1,
        }
    }
    rewritten + &json[copied..]
}

fn unwrapped(json: &str) -> Option<(usize, String)> {
    json[1..].trim_start().starts_with("\"$").then_some(())?;
    let mut values = serde_json::Deserializer::from_str(json).into_iter::<Wrapper>();
    let (wrapper, length) = (values.next()?.ok()?, values.byte_offset());
    Some((length, value(wrapper).unwrap_or_else(|| compact(&json[..length]))))
}

/// The JSON of the plain value, if there is one.
fn value(wrapper: Wrapper) -> Option<String> {
    let text = match wrapper {
        Wrapper::Number(digits) => return number(&digits),
        Wrapper::ObjectId(text) | Wrapper::Uuid(text) | Wrapper::Symbol(text) => text,
        Wrapper::Date(Date::Relaxed(text)) => with_colon(text),
        Wrapper::Date(Date::Legacy(ms)) => time(ms)?,
        Wrapper::Date(Date::Canonical { ms }) => time(ms.parse().ok()?)?,
        Wrapper::Binary(binary) => uuid(&binary)?,
    };
    Some(quoted(&text))
}

/// The JSON of a text.
pub fn quoted(text: &str) -> String {
    // Only a map or a custom type can fail.
    serde_json::to_string(text).unwrap_or_default()
}

/// Keeps all digits.
fn number(digits: &str) -> Option<String> {
    let json = serde_json::from_str::<JsonText>(digits).ok()?;
    json.as_str().starts_with(|first: char| first == '-' || first.is_ascii_digit()).then(|| json.as_str().to_owned())
}

/// The time as the relaxed form writes it; `None` outside the years of RFC 3339.
fn time(ms: i64) -> Option<String> {
    let time = date(1970, 1, 1).at(0, 0, 0, 0).checked_add(SignedDuration::from_millis(ms)).ok()?;
    (time.year() >= 0).then(|| format!("{time}Z"))
}

/// Old releases of mongoexport write an offset as `-0500`, which RFC 3339 does not allow.
fn with_colon(mut time: String) -> String {
    if let [.., b'+' | b'-', b'0'..=b'2', b'0'..=b'9', b'0'..=b'5', b'0'..=b'9'] = time.as_bytes() {
        time.insert(time.len() - 2, ':');
    }
    time
}

fn uuid(Binary { base64, sub_type }: &Binary) -> Option<String> {
    let bytes = STANDARD.decode(base64).ok().filter(|_| matches!(sub_type.as_str(), "04" | "4"))?;
    let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
    Some([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
}
