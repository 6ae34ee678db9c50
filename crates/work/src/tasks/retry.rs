//! [`RetrySettings`]: the retry rules of a task or a queue, as clients write them.

use super::request::DURATION_MAX;
use crate::duration::HumanDuration;
use quorate_entity::Retry;
use quorate_http::problem::FieldError;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How often a task is tried. Absent or `null`: the queue's value, or else 10 attempts, 100 ms to 30 s apart.
///
/// The pause between attempts starts at `backoff_min`, and doubles up to `backoff_max`. Each pause varies at random by
/// up to 50 %.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RetrySettings {
    /// Maximum number of attempts, including the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 1_000_000)]
    pub attempts_max: Option<u32>,
    /// Pause before the second attempt. It doubles with each further one, ±50 %.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backoff_min: Option<HumanDuration>,
    /// The pause stops doubling at this duration. The ±50 % still apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backoff_max: Option<HumanDuration>,
}

impl RetrySettings {
    /// The settings as a retry policy, with 0 for each one that is absent.
    pub fn rules(&self) -> Retry {
        let ms = |duration: Option<HumanDuration>| duration.map_or(0, |duration| duration.ms);
        Retry {
            attempts_max: self.attempts_max.unwrap_or(0),
            backoff_min_ms: ms(self.backoff_min),
            backoff_max_ms: ms(self.backoff_max),
            attempt_timeout_ms: 0,
        }
    }

    /// Returns all wrong fields. `at` is put before their names, such as `retry.`.
    pub fn errors(&self, at: &str) -> Vec<FieldError> {
        let mut errors = Vec::new();
        let mut wrong = |field: &str, detail: String| errors.push(FieldError { field: format!("{at}{field}"), detail });
        if self.attempts_max.is_some_and(|attempts| !(1..=1_000_000).contains(&attempts)) {
            wrong("attempts_max", "must be from 1 to 1000000".into());
        }
        for (field, duration) in [("backoff_min", self.backoff_min), ("backoff_max", self.backoff_max)] {
            if duration.is_some_and(|duration| duration.ms == 0 || duration > DURATION_MAX) {
                wrong(field, format!("must be from 1ms to {DURATION_MAX}"));
            }
        }
        if let (Some(min), Some(max)) = (self.backoff_min, self.backoff_max)
            && min > max
        {
            wrong("backoff_max", format!("must be at least `backoff_min`, which is {min}"));
        }
        errors
    }
}
