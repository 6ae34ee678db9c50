//! Messages as JSON of the HTTP interface: durations are texts such as `"1500ms"`, times are RFC 3339, the names of enums
//! are `snake_case`, and a text that holds JSON is that JSON. The build script adds these to the fields.

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{self, DeserializeOwned},
    ser::Error as _,
};
use serde_json::value::RawValue;
use std::marker::PhantomData;

/// Fields with their default are left out, as in the encoding of messages.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Refuses NaN and infinity. JSON would have `null` for them, which a route takes as a field that is not set.
pub fn finite<T: Copy + Into<Option<f64>>, S: Serializer>(number: &T, serializer: S) -> Result<S::Ok, S::Error> {
    match (*number).into() {
        Some(number) if !number.is_finite() => Err(S::Error::custom(format!("must be a finite number, is {number}"))),
        number => number.serialize(serializer),
    }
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

/// A value of an enum. A name that `proto/` does not have becomes the first value, `…_UNSPECIFIED`.
pub struct Name<T>(PhantomData<T>);

impl<T: TryFrom<i32> + Into<i32> + Default + Serialize + DeserializeOwned> Name<T> {
    pub fn serialize<S: Serializer>(number: &i32, serializer: S) -> Result<S::Ok, S::Error> {
        Self::value_of(*number).map_err(S::Error::custom)?.serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i32, D::Error> {
        String::deserialize(deserializer).map(Self::number_of)
    }

    fn value_of(number: i32) -> Result<T, String> {
        T::try_from(number).map_err(|_| format!("has no value {number}"))
    }

    fn number_of(name: String) -> i32 {
        let known: Result<T, de::value::Error> = T::deserialize(de::value::StringDeserializer::new(name));
        known.unwrap_or_default().into()
    }
}

/// A list of [`Name`]s.
pub struct Names<T>(PhantomData<T>);

impl<T: TryFrom<i32> + Into<i32> + Default + Serialize + DeserializeOwned> Names<T> {
    pub fn serialize<S: Serializer>(numbers: &[i32], serializer: S) -> Result<S::Ok, S::Error> {
        let values: Result<Vec<T>, _> = numbers.iter().copied().map(Name::<T>::value_of).collect();
        values.map_err(S::Error::custom)?.serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<i32>, D::Error> {
        let names = Vec::<String>::deserialize(deserializer)?;
        Ok(names.into_iter().map(Name::<T>::number_of).collect())
    }
}
