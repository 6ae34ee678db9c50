//! Validation errors of a request: all wrong fields at once, each with its JSON path.

use crate::stock::sku;
use crate::{Currency, Money};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const METADATA_KEYS_MAX: usize = 20;
const METADATA_KEY_CHARS_MAX: usize = 40;
const METADATA_VALUE_CHARS_MAX: usize = 500;
/// Maximum size of all metadata keys and values of one resource, in bytes. The event that stores them and
/// the reply that is kept for the idempotency key share one log entry.
pub const METADATA_BYTES_MAX: usize = 16 << 10;
/// The longest name of a payment method, in characters.
pub const PAYMENT_METHOD_CHARS_MAX: usize = 128;

/// One wrong field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{field}: {detail}")]
pub struct FieldError {
    /// JSON path in the request body, for instance `items[0].quantity`.
    pub field: String,
    /// Says what is wrong with the field, for people.
    pub detail: String,
}

/// The text without the white space around it; `None` if nothing is left.
pub fn filled(text: String) -> Option<String> {
    match text.trim() {
        "" => None,
        trimmed if trimmed.len() == text.len() => Some(text),
        trimmed => Some(trimmed.to_owned()),
    }
}

/// Collects the validation errors of a request.
#[derive(Debug, Default)]
pub struct Checks(Vec<FieldError>);

impl Checks {
    pub fn wrong(&mut self, field: impl Into<String>, detail: impl Into<String>) {
        self.0.push(FieldError { field: field.into(), detail: detail.into() });
    }

    /// Returns `value` if `min <= value <= max`. Otherwise records an error and returns the nearest bound.
    pub fn range(&mut self, field: impl Into<String>, value: i64, min: i64, max: i64) -> i64 {
        if !(min..=max).contains(&value) {
            self.wrong(field, format!("must be from {min} to {max}, is {value}"));
        }
        value.clamp(min, max)
    }

    /// Requires 1 to `chars_max` characters, none of them a control character.
    pub fn text(&mut self, field: impl Into<String>, value: &str, chars_max: usize) {
        let chars = value.chars().count();
        if chars == 0 || chars > chars_max {
            self.wrong(field, format!("must have 1 to {chars_max} characters, has {chars}"));
        } else if value.chars().any(char::is_control) {
            self.wrong(field, "must not contain control characters");
        }
    }

    /// Like [`Checks::text`], for a field that may be absent. A blank one counts as absent, because forms send it so.
    pub fn optional_text(
        &mut self,
        field: impl Into<String>,
        value: Option<String>,
        chars_max: usize,
    ) -> Option<String> {
        let value = value.and_then(filled)?;
        self.text(field, &value, chars_max);
        Some(value)
    }

    /// Requires a valid SKU, and returns it as it is stored.
    pub fn sku(&mut self, field: impl Into<String>, value: &str) -> String {
        let normal = sku::normal(value);
        if let Err(detail) = sku::check(&normal) {
            self.wrong(field, detail);
        }
        normal
    }

    /// `units` in the currency of `field`; `None` if the code is unknown, or the units are out of range.
    pub fn money(&mut self, field: &str, units: i64, code: &str) -> Option<Money> {
        let currency = code.parse::<Currency>().map_err(|unknown| self.wrong(field, unknown.to_string())).ok()?;
        Money::new(units, currency).ok()
    }

    /// Checks the key-value pairs that a client stores with a resource for its own use.
    pub fn metadata(&mut self, metadata: &BTreeMap<String, String>) {
        if metadata.len() > METADATA_KEYS_MAX {
            self.wrong("metadata", format!("must have at most {METADATA_KEYS_MAX} keys, has {}", metadata.len()));
        }
        let bytes: usize = metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
        if bytes > METADATA_BYTES_MAX {
            self.wrong("metadata", format!("must have at most {METADATA_BYTES_MAX} bytes in all, has {bytes}"));
        }
        for (key, value) in metadata.iter().take(METADATA_KEYS_MAX) {
            let shown: String = key.chars().take(METADATA_KEY_CHARS_MAX).collect();
            let field = format!("metadata.{shown}");
            let key_chars = key.chars().count();
            if key_chars == 0 || key_chars > METADATA_KEY_CHARS_MAX {
                self.wrong(&field, format!("a key has 1 to {METADATA_KEY_CHARS_MAX} characters"));
            }
            if value.chars().count() > METADATA_VALUE_CHARS_MAX {
                self.wrong(&field, format!("must have at most {METADATA_VALUE_CHARS_MAX} characters"));
            }
        }
    }

    /// Returns `value` if there were no errors.
    pub fn finish<T>(self, value: T) -> Result<T, Vec<FieldError>> {
        if self.0.is_empty() { Ok(value) } else { Err(self.0) }
    }
}
