//! [`JsonText`]: JSON of clients, passed on exactly as it was sent.

pub(crate) mod raw;

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error as _, MapAccess, Visitor, value::MapAccessDeserializer},
    ser::Error as _,
};
use serde_json::value::RawValue;
use std::{fmt, marker::PhantomData, sync::Arc};

/// Maximum nesting of arrays and objects. Most JSON libraries accept more, so every client can read what it gets.
pub(crate) const DEPTH_MAX: usize = 128;

/// Well-formed JSON. It keeps all digits of numbers and the order of members. In JSON it is the value itself, in binary
/// formats its text. Cheap to clone.
///
/// A [`serde_json::Value`] cannot hold all of it: half of a surrogate pair, a number such as `1e999`, or 128 levels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonText(Arc<str>);

impl JsonText {
    /// The JSON as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Size in bytes.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Always false: the shortest JSON has one character.
    pub fn is_empty(&self) -> bool {
        false
    }

    /// Text that is known to be well-formed JSON.
    pub fn from_checked(text: impl Into<Arc<str>>) -> Self {
        Self(text.into())
    }
}

impl Serialize for JsonText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            return self.0.serialize(serializer);
        }
        serde_json::from_str::<&RawValue>(&self.0).map_err(S::Error::custom)?.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for JsonText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            return deserializer.deserialize_str(Text);
        }
        let text = Box::<RawValue>::deserialize(deserializer)?;
        // Counting is several times as fast as measuring.
        let brackets = text.get().bytes().filter(|byte| matches!(byte, b'[' | b'{')).count();
        match if brackets <= DEPTH_MAX { 0 } else { depth(text.get()) } {
            0..=DEPTH_MAX => Ok(Self(text.get().into())),
            depth => Err(D::Error::custom(format!("is nested {depth} levels deep; the limit is {DEPTH_MAX}"))),
        }
    }
}

/// Reads the binary form without a `String` in between.
struct Text;

impl Visitor<'_> for Text {
    type Value = JsonText;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string")
    }

    fn visit_str<E>(self, text: &str) -> Result<JsonText, E> {
        Ok(JsonText(text.into()))
    }
}

/// A JSON string. Unlike a `String`, it can contain half of a surrogate pair.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Unescaped(pub Vec<u8>);

impl<'de> Deserialize<'de> for Unescaped {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Bytes;
        impl Visitor<'_> for Bytes {
            type Value = Unescaped;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a string")
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Unescaped, E> {
                Ok(Unescaped(bytes.to_vec()))
            }
        }
        deserializer.deserialize_bytes(Bytes)
    }
}

/// For `#[serde(deserialize_with = "json::object")]`. In JSON, serde alone would also accept an array with the fields in
/// order.
pub fn object<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<T, D::Error> {
    struct Object<T>(PhantomData<T>);
    impl<'de, T: Deserialize<'de>> Visitor<'de> for Object<T> {
        type Value = T;

        fn expecting(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
            formatter.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<T, A::Error> {
            T::deserialize(MapAccessDeserializer::new(members))
        }
    }
    if deserializer.is_human_readable() {
        deserializer.deserialize_map(Object(PhantomData))
    } else {
        T::deserialize(deserializer)
    }
}

/// For `#[serde(with = "json::text")]`: a value as JSON text. MessagePack has no place for a [`JsonText`] inside of a value.
pub mod text {
    use serde::{
        Deserialize, Deserializer, Serialize, Serializer, de::DeserializeOwned, de::Error as _, ser::Error as _,
    };

    /// Writes the value as a string that contains its JSON.
    pub fn serialize<T: Serialize, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&serde_json::to_string(value).map_err(S::Error::custom)?)
    }

    /// Reads a string, and parses the JSON in it.
    pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
        serde_json::from_str(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

/// The deepest nesting in well-formed JSON.
pub(crate) fn depth(json: &str) -> usize {
    let (mut depth, mut deepest, mut in_string, mut escaped) = (0_usize, 0, false, false);
    for byte in json.bytes() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' if in_string => escaped = true,
            b'"' => in_string = !in_string,
            b'[' | b'{' if !in_string => {
                depth += 1;
                deepest = deepest.max(depth);
            }
            b']' | b'}' if !in_string => depth -= 1,
            _ => {}
        }
    }
    deepest
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::wire;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Letter {
        payload: JsonText,
    }

    fn read(json: &str) -> Result<Letter, String> {
        quorate_http::extract::parse(json.as_bytes()).map_err(|problem| problem.detail)
    }

    #[test]
    fn json_comes_out_as_it_went_in() {
        for text in [r#"{"b":123456789012345678901234567890,"a":1.10}"#, "null", r#""\"]""#, "[1, [2]]"] {
            let letter = read(&format!(r#"{{"payload":{text}}}"#)).expect("well-formed");
            assert_eq!(letter.payload.as_str(), text);
            let stored = wire::encode("letter", &letter).expect("encodes");
            let letter: Letter = wire::decode("letter", &stored).expect("decodes");
            assert_eq!(serde_json::to_string(&letter).expect("JSON"), format!(r#"{{"payload":{text}}}"#));
        }
    }

    #[test]
    fn an_array_is_no_object() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Envelope {
            #[serde(deserialize_with = "object")]
            letter: Letter,
        }
        let read = |json: &str| quorate_http::extract::parse::<Envelope>(json.as_bytes());
        let envelope = read(r#"{"letter":{"payload":1}}"#).expect("an object");
        let stored = wire::encode("envelope", &envelope).expect("encodes");
        assert_eq!(wire::decode::<Envelope>("envelope", &stored).expect("decodes"), envelope);
        let refused = read(r#"{"letter":[1]}"#).expect_err("an array");
        assert_eq!(refused.errors[0].field, "letter");
        assert!(refused.errors[0].detail.ends_with("expected an object"), "{refused:?}");
    }

    #[test]
    fn json_that_is_nested_too_deeply_is_refused() {
        let nested = |levels: usize| format!(r#"{{"payload":{}{}}}"#, "[".repeat(levels), "]".repeat(levels));
        assert!(read(&nested(DEPTH_MAX)).is_ok());
        assert!(read(&nested(DEPTH_MAX + 1)).expect_err("too deep").contains("129 levels"));
        assert!(read(&nested(100_000)).is_err());
        assert!(read(&format!(r#"{{"payload":"{}"}}"#, "[".repeat(200))).is_ok(), "brackets in a text are no levels");
    }
}
