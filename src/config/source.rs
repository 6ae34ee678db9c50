//! The sources of configuration values.

use super::Config;
use std::{collections::BTreeMap, fmt, path::PathBuf};

/// The source of a value, in order of increasing precedence.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Source {
    /// The built-in value.
    Default,
    /// Derived from the memory limit of the process's cgroup.
    Container {
        /// The limit, in bytes.
        limit_bytes: u64,
    },
    /// Set by the program that embeds the node.
    Code,
    /// A line (1-based) of a file.
    File {
        /// The path of the configuration file.
        path: PathBuf,
        /// The line that sets the value, from 1.
        line: usize,
    },
    /// An environment variable, by its name.
    Env(String),
    /// A command-line flag, as `--name`.
    Flag(String),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::Container { limit_bytes } => write!(f, "the container's limit of {} MiB", limit_bytes >> 20),
            Self::Code => f.write_str("set in code"),
            Self::File { path, line } => write!(f, "{}:{line}", path.display()),
            Self::Env(name) => write!(f, "environment {name}"),
            Self::Flag(flag) => write!(f, "flag {flag}"),
        }
    }
}

/// The source of every value that is not a default, by key (`section.key`).
#[derive(Debug, Clone, Default)]
pub struct Sources {
    by_key: BTreeMap<String, Source>,
}

impl Sources {
    /// The source of the value of `key`.
    #[must_use]
    pub fn of(&self, key: &str) -> Source {
        self.by_key.get(key).cloned().unwrap_or(Source::Default)
    }

    /// For a configuration that was not loaded: every value that differs from its default was set in code.
    #[must_use]
    pub fn in_code(config: &Config) -> Self {
        let defaults = super::schema::leaves(&Config::default());
        let set = super::schema::leaves(config).into_iter().filter(|(key, value)| defaults.get(key) != Some(value));
        Self { by_key: set.map(|(key, _)| (key, Source::Code)).collect() }
    }

    pub(super) fn set(&mut self, key: &str, source: Source) {
        self.by_key.insert(key.to_owned(), source);
    }
}
