//! Messages as JSON of the HTTP interface: durations are texts such as `"1500ms"`, times are RFC 3339, the names of enums
//! are `snake_case`, and a text that holds JSON is that JSON. The build script adds these to the fields.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser::Error as _};
use serde_json::value::RawValue;
use std::{borrow::Cow, marker::PhantomData};

/// Fields with their default are left out, as in the encoding of messages.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub mod duration {
    use super::*;
    use prost_types::Duration;
    use quorate_http::time::duration_ms;

    pub fn serialize<S: Serializer>(duration: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
        let duration = duration.unwrap_or_default();
        let duration = std::time::Duration::try_from(duration)
            .map_err(|_| S::Error::custom(format!("must not be negative, is {duration}")))?;
        serializer.collect_str(&format_args!("{}ms", duration.as_millis()))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
        let Some(text) = Option::<String>::deserialize(deserializer)? else { return Ok(None) };
        let ms = duration_ms(&text).ok_or_else(|| de::Error::custom(format!("`{text}` is no duration")))?;
        Duration::try_from(std::time::Duration::from_millis(ms)).map(Some).map_err(de::Error::custom)
    }
}

pub mod time {
    use super::*;
    use prost_types::Timestamp;

    pub fn serialize<S: Serializer>(time: &Option<Timestamp>, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&time.unwrap_or_default())
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Timestamp>, D::Error> {
        let text = Option::<String>::deserialize(deserializer)?;
        text.map(|text| text.parse()).transpose().map_err(de::Error::custom)
    }
}

pub mod text {
    use super::*;

    pub fn serialize<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
        let json: &RawValue =
            serde_json::from_str(text).map_err(|error| S::Error::custom(format!("is not valid JSON: {error}")))?;
        json.serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
        Ok(Box::<RawValue>::deserialize(deserializer)?.get().to_owned())
    }
}

/// A value of an enum. A name that this version does not know becomes the first value, `…_UNSPECIFIED`.
pub struct Name<T>(PhantomData<T>);

impl<T: TryFrom<i32> + Into<i32> + Default> Name<T> {
    pub fn serialize<S: Serializer>(value: &i32, serializer: S) -> Result<S::Ok, S::Error>
    where
        T: Serialize,
    {
        let known = T::try_from(*value).map_err(|_| S::Error::custom(format!("has no value {value}")))?;
        known.serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i32, D::Error>
    where
        T: for<'a> Deserialize<'a>,
    {
        let name = Cow::<str>::deserialize(deserializer)?;
        let known: Result<T, de::value::Error> = T::deserialize(de::value::CowStrDeserializer::new(name));
        Ok(known.unwrap_or_default().into())
    }
}
