//! Reads one level of JSON, and leaves names and values as they were written.
//!
//! So it accepts all that a [`JsonText`](super::JsonText) can contain, and rounds no number.

use super::Unescaped;
use serde::{
    Deserializer as _,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;
use std::fmt;

/// The name and the value of a field, both as JSON text.
pub type Field<'a> = (&'a str, &'a str);

/// The fields of an object, in their order.
///
/// # Errors
/// The text is malformed, or no object.
pub fn fields(json: &str) -> serde_json::Result<Vec<Field<'_>>> {
    let mut reader = serde_json::Deserializer::from_str(json);
    let fields = reader.deserialize_map(Object)?;
    reader.end().map(|()| fields)
}

/// The elements of an array.
///
/// # Errors
/// The text is malformed, or no array.
pub fn elements(json: &str) -> serde_json::Result<Vec<&str>> {
    Ok(serde_json::from_str::<Vec<&RawValue>>(json)?.into_iter().map(RawValue::get).collect())
}

/// The value of the field with this name. If the name is repeated, the last value counts.
pub fn value_of<'a>(fields: &[Field<'a>], name: &str) -> Option<&'a str> {
    fields.iter().rfind(|field| is_named(field, name)).map(|(_, value)| *value)
}

/// True if the field has this name, however it is escaped.
pub fn is_named((written, _): &Field<'_>, name: &str) -> bool {
    // An escaped name is longer than the name with its quotes.
    match written.len() > name.len() + 2 && written.bytes().any(|byte| byte == b'\\') {
        true => serde_json::from_str::<Unescaped>(written).is_ok_and(|found| found.0 == name.as_bytes()),
        false => written.len() == name.len() + 2 && written[1..].starts_with(name) && !name.contains('\\'),
    }
}

struct Object;

impl<'de> Visitor<'de> for Object {
    type Value = Vec<Field<'de>>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut fields = Vec::with_capacity(16);
        while let Some((name, value)) = object.next_entry::<&RawValue, &RawValue>()? {
            fields.push((name.get(), value.get()));
        }
        Ok(fields)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_compared_after_its_escapes_are_read() {
        let is = |written, name| is_named(&(written, "1"), name);
        assert!(is(r#""id""#, "id") && is(r#""\u0069d""#, "id") && is(r#""\n""#, "\n") && is(r#""\\n""#, r"\n"));
        assert!(is(r#""""#, "") && is(r#""é""#, "é"));
        assert!(!is(r#""ids""#, "id") && !is(r#""i""#, "id") && !is(r#""\n""#, r"\n") && !is(r#""a\"""#, "a"));
    }
}
