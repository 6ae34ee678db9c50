//! Configuration errors.

use super::{Source, secret};
use std::{fmt, path::PathBuf};

/// Shown for a key without a value. It is not a secret.
pub(crate) const UNSET: &str = "unset";

/// The reason why a configuration was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration file cannot be read.
    #[error("cannot read {}: {reason}; check the path given with --config", path.display())]
    Unreadable {
        /// The path of the file.
        path: PathBuf,
        /// The error from reading it.
        reason: String,
    },
    /// The configuration file is not valid TOML.
    #[error("{}:{line}: not valid TOML: {reason}", path.display())]
    Syntax {
        /// The path of the file.
        path: PathBuf,
        /// The line of the error, from 1.
        line: usize,
        /// The message of the parser.
        reason: String,
    },
    /// Never empty. The message shows the first problem; [`Error::problems`] returns all of them.
    #[error("{}{}", .0[0], more(.0.len()))]
    Invalid(Vec<Problem>),
}

impl Error {
    /// Every problem, one line each.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        match self {
            Self::Invalid(problems) => problems.iter().map(ToString::to_string).collect(),
            other => vec![other.to_string()],
        }
    }
}

fn more(problems: usize) -> String {
    match problems {
        0 | 1 => String::new(),
        n => format!(" (and {} more: `quorate config check FILE` lists them)", n - 1),
    }
}

/// One problem and its fix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The affected settings: one, or the two that contradict each other.
    settings: Vec<Setting>,
    what: String,
    fix: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Setting {
    pub key: String,
    /// As TOML. `None` if the key itself is the problem.
    pub value: Option<String>,
    pub source: Source,
}

impl Problem {
    pub(crate) fn new(settings: Vec<Setting>, what: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { settings, what: what.into(), fix: fix.into() }
    }

    /// The affected keys.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.settings.iter().map(|setting| setting.key.as_str())
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, setting) in self.settings.iter().enumerate() {
            let separator = if i == 0 { "" } else { " and " };
            write!(f, "{separator}{setting}")?;
        }
        write!(f, ": {}; {}", self.what, self.fix)
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.key)?;
        match &self.value {
            Some(value) if secret::is_secret(&self.key) && value != UNSET => write!(f, " = {}", secret::REDACTED)?,
            Some(value) => write!(f, " = {}", secret::without_credentials(value))?,
            None => {}
        }
        write!(f, " ({})", self.source)
    }
}
