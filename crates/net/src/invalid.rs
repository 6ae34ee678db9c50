//! The result of checking options. Options with rules have a method `problems() -> Vec<Invalid>`.

/// Options that contradict each other or have an invalid value, with the fix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{}`: {what}; {fix}", keys.join("` and `"))]
pub struct Invalid {
    /// The affected options, as `section.key`.
    pub keys: Vec<String>,
    /// A description of the problem.
    pub what: String,
    /// The change that the operator should make.
    pub fix: String,
}

impl Invalid {
    /// Creates a problem of the options `keys`, each written as `section.key`.
    pub fn new(keys: &[&str], what: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { keys: keys.iter().map(|key| (*key).to_owned()).collect(), what: what.into(), fix: fix.into() }
    }

    /// Returns the first problem as an error, for a component that refuses to start.
    pub(crate) fn first(problems: Vec<Self>) -> Result<(), String> {
        problems.first().map_or(Ok(()), |problem| Err(problem.to_string()))
    }

    /// Refuses a value of the first key that is below `least`. The other keys determine that limit.
    pub(crate) fn if_below<T: PartialOrd + std::fmt::Debug>(keys: &[&str], value: T, least: T) -> Option<Self> {
        let fix = if keys.len() > 1 { "raise the first, or lower the second" } else { "raise it, or leave it out" };
        (value < least).then(|| Self::new(keys, format!("{value:?} is below the minimum of {least:?}"), fix))
    }
}
