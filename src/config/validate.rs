//! Checks of the rules that types cannot express.

use super::{
    Config, Error, Problem, Sources,
    error::{Setting, UNSET},
    schema,
};
use quorate_runtime::config::Invalid;
use serde_json::Value;
use std::collections::BTreeMap;

/// Checks everything and reports every problem.
pub(super) fn check(config: &Config, sources: &Sources) -> Result<(), Error> {
    let mut checker = Checker { values: schema::leaves(config), sources, problems: Vec::new() };
    let invalid = config.runtime().problems().into_iter();
    #[cfg(feature = "http")]
    let invalid = invalid.chain(config.http.problems());
    #[cfg(feature = "shop")]
    let invalid = invalid.chain(config.gateway.problems()).chain(config.shop.retention.problems());
    let mut refused = Vec::new();
    for Invalid { keys, what, fix } in invalid {
        checker.refuse(&keys, what, fix);
        refused.push(keys);
    }
    checker.bounds(&refused);
    if checker.problems.is_empty() { Ok(()) } else { Err(Error::Invalid(checker.problems)) }
}

struct Checker<'a> {
    values: BTreeMap<String, Value>,
    sources: &'a Sources,
    problems: Vec<Problem>,
}

impl Checker<'_> {
    /// Refuses bounds and timeouts of 0: such a bound would refuse everything, and such a timeout would always
    /// expire. Skips those that their own section has `refused`.
    fn bounds(&mut self, refused: &[Vec<String>]) {
        let bounded = |key: &str| key.ends_with("_max") || key.ends_with("_timeout");
        let zero = |value: &Value| value == &Value::from(0) || value == "0 B" || value == "0s";
        let found = self.values.iter().filter(|(key, value)| bounded(key) && zero(value));
        let found: Vec<_> = found.map(|(key, _)| vec![key.clone()]).filter(|keys| !refused.contains(keys)).collect();
        for keys in found {
            self.refuse(&keys, "zero would refuse everything", "give a size above it, or leave it out");
        }
    }

    fn refuse(&mut self, keys: &[String], what: impl Into<String>, fix: impl Into<String>) {
        let settings = keys.iter().map(|key| self.setting(key)).collect();
        self.problems.push(Problem::new(settings, what, fix));
    }

    fn setting(&self, key: &str) -> Setting {
        let value = match self.values.get(key) {
            None | Some(Value::Null) => UNSET.into(),
            Some(value) => value.to_string(),
        };
        Setting { key: key.to_owned(), value: Some(value), source: self.sources.of(key) }
    }
}
