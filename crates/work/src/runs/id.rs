//! Ids of runs: `<w|a>:<kind>:<key>`. The kind is named like a queue, and selects the shard.

use crate::tasks::id::{check_queue, is_queue};
use quorate_http::problem::{FieldError, Problem};
use serde::Serialize;
use utoipa::ToSchema;

/// The longest key, in characters.
const KEY_CHARS_MAX: usize = 180;

/// The two types of runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RunType {
    Workflow,
    Actor,
}

impl RunType {
    pub fn name(self) -> &'static str {
        match self {
            Self::Workflow => "workflow",
            Self::Actor => "actor",
        }
    }

    /// The first part of ids and of list values.
    pub fn letter(self) -> &'static str {
        match self {
            Self::Workflow => "w",
            Self::Actor => "a",
        }
    }

    pub fn of_letter(letter: &str) -> Option<Self> {
        [Self::Workflow, Self::Actor].into_iter().find(|of| of.letter() == letter)
    }

    pub fn id(self, kind: &str, key: &str) -> String {
        [self.letter(), ":", kind, ":", key].concat()
    }

    /// The id, if kind and key are valid. `at` is put before their names in errors.
    pub fn checked_id(self, at: &str, kind: &str, key: &str) -> Result<String, Problem> {
        let wrong_key = || FieldError {
            field: format!("{at}key"),
            detail: format!("must have 1 to {KEY_CHARS_MAX} visible ASCII characters, none of them `/`"),
        };
        let errors = check_queue(&format!("{at}kind"), kind).into_iter().chain((!is_key(key)).then(wrong_key));
        match errors.collect::<Vec<_>>() {
            errors if errors.is_empty() => Ok(self.id(kind, key)),
            errors => Err(Problem::validation(errors)),
        }
    }
}

/// The type, the kind and the key of an id.
pub fn parse(id: &str) -> Option<(RunType, &str, &str)> {
    let (letter, rest) = id.split_once(':')?;
    let (kind, key) = rest.split_once(':')?;
    RunType::of_letter(letter).filter(|_| is_queue(kind) && is_key(key)).map(|of| (of, kind, key))
}

fn is_key(key: &str) -> bool {
    (1..=KEY_CHARS_MAX).contains(&key.len()) && key.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'/')
}
