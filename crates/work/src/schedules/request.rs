//! The body of `PUT /v1/schedules/{name}`.

use super::{
    Missed, Plan, Timing,
    timing::{self, Wrong},
};
use crate::{duration::HumanDuration, tasks::request::EnqueueTask};
use quorate_http::{
    problem::{FieldError, Problem},
    time::parse_rfc3339,
};
use serde::Deserialize;
use utoipa::ToSchema;

const INTERVAL_MIN: HumanDuration = HumanDuration::of_s(1);
const INTERVAL_MAX: HumanDuration = HumanDuration::of_s(366 * 24 * 3600);

/// A schedule: one of `cron`, `every` and `at`, and the task.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"cron": "0 3 * * *", "timezone": "Europe/Berlin", "task": {"queue": "reports", "payload": "daily"}}))]
pub struct PutSchedule {
    /// Five fields: minute, hour, day of the month, month, day of the week. A field for seconds may come before them. A
    /// field can have names (`MON`), lists (`1,15`), ranges (`1-5`), steps (`*/10`), `L` (the last day of the month),
    /// `W` (the weekday nearest to a day) and `#` (`FRI#2` is the month's second Friday). A range may wrap around, so
    /// the hours `22-4/2` are 22, 0, 2 and 4. A date must match only one of the two day fields, unless one of them
    /// begins with `*`. An expression that matches no date is refused.
    #[serde(default)]
    #[schema(example = "0 3 * * *")]
    pub cron: Option<String>,
    /// An interval from 1 s to 366 days. The first task comes one interval from now. A later `PUT` with the same
    /// interval keeps the times.
    #[serde(default)]
    pub every: Option<HumanDuration>,
    /// A time: the task is enqueued once. The cluster deletes a schedule one day after its last time.
    #[serde(default)]
    #[schema(format = DateTime)]
    pub at: Option<String>,
    /// The time zone of `cron`, as in the IANA database; `UTC` if absent. Intervals do not depend on it.
    #[serde(default)]
    #[schema(example = "Europe/Berlin")]
    pub timezone: Option<String>,
    /// The policy for times at which the cluster could not enqueue the task; `once` if absent.
    #[serde(default)]
    #[schema(inline)]
    pub missed: Missed,
    /// As in `POST /v1/tasks`, without `run_at`. `deadline` is a duration.
    pub task: EnqueueTask,
}

impl PutSchedule {
    pub fn into_plan(self, now_ms: u64) -> Result<Plan, Problem> {
        let mut errors = Vec::new();
        self.task.clone().into_new("task.", now_ms, &mut errors)?;
        let mut wrong = |field: &str, detail: String| errors.push(FieldError { field: field.into(), detail });
        if self.task.run_at.is_some() {
            wrong("task.run_at", "is no part of a schedule's task; use `delay`".into());
        }
        if self.task.deadline.as_ref().is_some_and(|deadline| parse_rfc3339(deadline).is_some()) {
            wrong("task.deadline", "must be a duration: it counts from each time of the schedule".into());
        }
        if self.timezone.as_ref().is_some_and(|timezone| !timing::is_timezone(timezone)) {
            wrong("timezone", Wrong::TimeZone.to_string());
        }
        let timing = match (self.cron, self.every, self.at) {
            (Some(expression), None, None) => {
                let timing = Timing::Cron { expression, timezone: self.timezone.unwrap_or_else(|| "UTC".into()) };
                if let Err(why @ (Wrong::Expression(_) | Wrong::Never)) = timing.check(now_ms) {
                    wrong("cron", why.to_string());
                }
                Some(timing)
            }
            (None, Some(every), None) => {
                if !(INTERVAL_MIN..=INTERVAL_MAX).contains(&every) {
                    wrong("every", format!("must be from {INTERVAL_MIN} to {INTERVAL_MAX}"));
                }
                Some(Timing::Every { interval_ms: every.ms.max(1), from_ms: 0 })
            }
            (None, None, Some(at)) => {
                let at_ms = parse_rfc3339(&at);
                if at_ms.is_none() {
                    wrong("at", "is no RFC 3339 time; send one like 2026-11-23T21:20:24Z".into());
                }
                at_ms.map(|at_ms| Timing::At { at_ms })
            }
            _ => {
                wrong("cron", "give exactly one of `cron`, `every` and `at`".into());
                None
            }
        };
        match timing {
            Some(timing) if errors.is_empty() => Ok(Plan { timing, missed: self.missed, task: self.task }),
            _ => Err(Problem::validation(errors)),
        }
    }
}
