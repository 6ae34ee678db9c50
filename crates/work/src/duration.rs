//! [`HumanDuration`]: durations in requests, written as in the configuration.

use quorate_http::time::duration_ms;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{borrow::Cow, fmt, time::Duration};
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{
        RefOr,
        schema::{ObjectBuilder, Schema, Type},
    },
};

/// A duration in milliseconds. In JSON a text such as `"30s"` or `"1h 30m"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HumanDuration {
    pub ms: u64,
}

impl HumanDuration {
    pub const fn of_s(seconds: u64) -> Self {
        Self { ms: seconds * 1000 }
    }

    pub fn duration(self) -> Duration {
        Duration::from_millis(self.ms)
    }
}

impl fmt::Display for HumanDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        humantime::format_duration(self.duration()).fmt(f)
    }
}

impl Serialize for HumanDuration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for HumanDuration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(Text)
    }
}

struct Text;

impl de::Visitor<'_> for Text {
    type Value = HumanDuration;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a duration such as \"30s\" or \"15m\"")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<HumanDuration, E> {
        let shown: String = text.chars().take(32).collect();
        let ms = duration_ms(text);
        let ms = ms.ok_or_else(|| E::custom(format!("`{shown}` is not a duration such as \"30s\" or \"15m\"")))?;
        Ok(HumanDuration { ms })
    }
}

/// The pattern of one number with its unit. Requests and responses share the schema, so it includes the units that
/// [`fmt::Display`] writes. A duration has at most seven parts. The limits on digits prevent an overflow of their sum.
const PART: &str = "([0-9]{1,12}(ms|s|m)|[0-9]{1,6}(h|d|days?|months?|years?))";

impl PartialSchema for HumanDuration {
    fn schema() -> RefOr<Schema> {
        let description = "A duration: numbers with the units `ms`, `s`, `m`, `h`, `d`, such as `1h 30m`. Responses also \
                           use `days`, `months` (of 30.44 days) and `years` (of 365.25 days), and requests may.";
        let text = ObjectBuilder::new().schema_type(Type::String).description(Some(description));
        text.pattern(Some(format!("^{PART}( ?{PART}){{0,6}}$"))).examples([serde_json::json!("30s")]).into()
    }
}

impl ToSchema for HumanDuration {
    /// Generated clients have a type of this name.
    fn name() -> Cow<'static, str> {
        "Span".into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schema_allows_the_durations_that_are_written_and_none_that_overflows() {
        let schema = serde_json::to_value(HumanDuration::schema()).expect("JSON");
        let pattern = regex_lite::Regex::new(schema["pattern"].as_str().expect("a text")).expect("a pattern");
        for ms in (0..40).map(|bits| (1 << bits) - 1) {
            // The Python client writes the second form.
            for text in [HumanDuration { ms }.to_string(), format!("{ms}ms")] {
                assert!(pattern.is_match(&text), "{text}");
            }
        }
        for longest in ["999999999999m".repeat(7), "999999years".repeat(7)] {
            assert!(pattern.is_match(&longest) && duration_ms(&longest).is_some(), "{longest}");
        }
        for bad in ["", "30", "soon", "-1s", "999999999years"] {
            assert!(!pattern.is_match(bad), "{bad}");
        }
    }

    #[test]
    fn durations_are_read_as_in_the_configuration_and_written_back() {
        for (text, ms) in
            [("\"500ms\"", 500), ("\"30s\"", 30_000), ("\"1h 30m\"", 5_400_000), ("\"2days\"", 172_800_000)]
        {
            let duration: HumanDuration = serde_json::from_str(text).expect("a duration");
            assert_eq!(duration.ms, ms, "{text}");
            assert_eq!(
                serde_json::from_str::<HumanDuration>(&serde_json::to_string(&duration).expect("JSON")).expect("again"),
                duration
            );
        }
        for bad in ["\"\"", "\"30\"", "30", "\"soon\"", "\"-1s\"", "null"] {
            assert!(serde_json::from_str::<HumanDuration>(bad).is_err(), "{bad}");
        }
    }
}
