//! The bodies of requests about tasks, and how they are checked.

use super::{Extras, NewTask, hooks::Hooks, id, retry::RetrySettings, state::PRIORITY_MAX};
use crate::{
    duration::HumanDuration,
    json::{self, JsonText},
};
use quorate_http::{
    problem::{Code, FieldError, Problem},
    time::{duration_ms, parse_rfc3339},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The largest payload or result, in bytes.
pub const JSON_BYTES_MAX: usize = 64 << 10;
/// Maximum number of tasks in one request.
pub const BATCH_MAX: usize = 1000;
/// The longest key, the longest unique key and the longest name of a worker, in bytes.
const NAME_BYTES_MAX: usize = 255;
/// Longer errors are cut.
const ERROR_BYTES_MAX: usize = 8 << 10;
/// The longest delay, lease and other duration.
pub(super) const DURATION_MAX: HumanDuration = HumanDuration::of_s(366 * 24 * 3600);

/// A new task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"queue": "mail", "payload": {"to": "ada@example.org"}, "delay": "5m", "retry": {"attempts_max": 5}}))]
pub struct EnqueueTask {
    /// 1 to 64 letters, digits, `_`, `-` or `.`.
    #[schema(min_length = 1, max_length = 64, pattern = "^[A-Za-z0-9_.-]+$")]
    pub queue: String,
    /// Any JSON up to 64 KiB.
    #[schema(value_type = Value)]
    pub payload: JsonText,
    /// Time until the first attempt may start. Not together with `run_at`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<HumanDuration>,
    /// Earliest start of the first attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub run_at: Option<String>,
    /// The task is given up at this time, or after this duration. It limits the last attempt, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "1h")]
    pub deadline: Option<String>,
    /// Tasks with higher numbers come first, and among those the oldest.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 9)]
    pub priority: u8,
    /// If the queue has a task with this key that has not ended, that one is the answer, and there is no new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 255)]
    pub unique_key: Option<String>,
    /// Names a customer or tenant. The keys of a queue take turns, and `concurrency_per_key` limits each.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 255)]
    pub key: Option<String>,
    #[serde(default, deserialize_with = "json::object")]
    pub retry: RetrySettings,
}

impl EnqueueTask {
    /// The task, still without an id. Adds the errors of the fields to `errors`. `at` is the path of the task in the body.
    ///
    /// # Errors
    /// The payload is too large.
    pub fn into_new(self, at: &str, now_ms: u64, errors: &mut Vec<FieldError>) -> Result<NewTask, Problem> {
        check_size(&format!("{at}payload"), &self.payload)?;
        errors.extend(id::check_queue(&format!("{at}queue"), &self.queue));
        let mut wrong = |field: &str, detail: String| errors.push(FieldError { field: format!("{at}{field}"), detail });
        let run_at_ms = match (self.delay, &self.run_at) {
            (Some(_), Some(_)) => {
                wrong("run_at", "cannot be combined with `delay`".into());
                0
            }
            (Some(delay), None) if delay > DURATION_MAX => {
                wrong("delay", format!("must be at most {DURATION_MAX}"));
                0
            }
            (Some(HumanDuration { ms: 0 }), None) | (None, None) => 0,
            (Some(delay), None) => now_ms.saturating_add(delay.ms),
            (None, Some(time)) => parse_rfc3339(time).unwrap_or_else(|| {
                wrong("run_at", "is no RFC 3339 time; send one like 2026-11-23T21:20:24Z".into());
                0
            }),
        };
        let deadline_ms = self.deadline.as_deref().and_then(|text| {
            let deadline_ms = deadline(text, now_ms);
            match deadline_ms {
                None => wrong("deadline", "is neither a duration like \"1h\" nor an RFC 3339 time".into()),
                Some(at_ms) if at_ms <= run_at_ms => wrong("deadline", "leaves no time for an attempt".into()),
                Some(_) => {}
            }
            deadline_ms
        });
        if self.priority > PRIORITY_MAX {
            wrong("priority", format!("must be from 0 to {PRIORITY_MAX}"));
        }
        for (field, key) in [("unique_key", &self.unique_key), ("key", &self.key)] {
            if key.as_ref().is_some_and(|key| key.is_empty() || key.len() > NAME_BYTES_MAX) {
                wrong(field, format!("must have 1 to {NAME_BYTES_MAX} bytes"));
            }
        }
        errors.extend(self.retry.errors(&format!("{at}retry.")));
        Ok(NewTask {
            id: String::new(),
            payload: self.payload,
            run_at_ms,
            deadline_ms,
            priority: self.priority,
            unique_key: self.unique_key,
            retry: self.retry.rules(),
            requested_by: None,
            extras: Extras { key: self.key.map(Into::into), is_named_by_key: false },
        })
    }
}

/// A time, or a duration from now.
fn deadline(text: &str, now_ms: u64) -> Option<u64> {
    duration_ms(text).map(|ms| now_ms.saturating_add(ms)).or_else(|| parse_rfc3339(text))
}

/// Refuses JSON that is too large for a task.
pub fn check_size(field: &str, json: &JsonText) -> Result<(), Problem> {
    match json.len() {
        0..=JSON_BYTES_MAX => Ok(()),
        bytes => {
            let detail = format!("takes {bytes} bytes; the limit is {JSON_BYTES_MAX}");
            Err(Problem::field(Code::PayloadTooLarge, field, detail))
        }
    }
}

/// Several new tasks.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"tasks": [{"queue": "mail", "payload": 1}, {"queue": "mail", "payload": 2}]}))]
pub struct EnqueueTasks {
    #[schema(min_items = 1, max_items = 1000)]
    pub tasks: Vec<EnqueueTask>,
}

/// A worker asks for tasks.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(example = json!({"worker": "worker-1", "max": 10, "wait": "20s", "lease": "60s"}))]
pub struct LeaseTasks {
    /// Names the worker, for people.
    #[schema(max_length = 255)]
    pub worker: String,
    /// Maximum number of tasks; 1 if absent. A response has at most 512 KiB of payloads, so it can have fewer.
    #[schema(minimum = 1, maximum = 1000)]
    pub max: Option<u32>,
    /// Time to wait for a first task, up to 60 s; none if absent.
    pub wait: Option<HumanDuration>,
    /// Duration of the leases, up to 24 h; that of the queue if absent.
    pub lease: Option<HumanDuration>,
}

impl LeaseTasks {
    pub fn errors(&self) -> Vec<FieldError> {
        let mut errors = Vec::new();
        let mut wrong = |field: &str, detail: String| errors.push(FieldError { field: field.into(), detail });
        if self.worker.len() > NAME_BYTES_MAX || self.worker.chars().any(char::is_control) {
            wrong("worker", format!("must have at most {NAME_BYTES_MAX} bytes and no control characters"));
        }
        if self.max.is_some_and(|max| !(1..=BATCH_MAX as u32).contains(&max)) {
            wrong("max", format!("must be from 1 to {BATCH_MAX}"));
        }
        errors.extend(lease_error("lease", self.lease));
        errors
    }
}

/// The longest lease.
const LEASE_MAX: HumanDuration = HumanDuration::of_s(24 * 3600);

pub fn lease_error(field: &str, lease: Option<HumanDuration>) -> Option<FieldError> {
    let is_wrong = lease.is_some_and(|lease| lease.ms == 0 || lease > LEASE_MAX);
    is_wrong.then(|| FieldError { field: field.into(), detail: format!("must be from 1ms to {LEASE_MAX}") })
}

/// A worker has finished a task.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"lease_token": "6b1f0f3a9c2d4e58", "result": {"sent": true}}))]
pub struct CompleteTask {
    pub lease_token: String,
    /// Any JSON up to 64 KiB.
    #[serde(default)]
    #[schema(value_type = Value)]
    pub result: Option<JsonText>,
}

/// A worker has finished several tasks of one queue.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"tasks": [{"id": "tsk_mail.6h303vaz912sekgbtnhkqjstc6", "lease_token": "6b1f0f3a9c2d4e58"}]}))]
pub struct CompleteTasks {
    #[schema(min_items = 1, max_items = 1000)]
    pub tasks: Vec<CompletedTask>,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompletedTask {
    pub id: String,
    pub lease_token: String,
    /// Any JSON up to 64 KiB.
    #[serde(default)]
    #[schema(value_type = Value)]
    pub result: Option<JsonText>,
    /// Ignored. A client may send back a leased task without `payload`, `attempt` and `lease_until`.
    #[serde(default, rename = "attempts_max")]
    #[schema(value_type = Value)]
    pub _attempts_max: Option<JsonText>,
}

/// An attempt has failed.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"lease_token": "6b1f0f3a9c2d4e58", "error": "the mail server does not answer", "delay": "1m"}))]
pub struct FailTask {
    pub lease_token: String,
    /// Shown with the task. Only the first 8 KiB are kept.
    pub error: String,
    /// False: give the task up at once.
    #[serde(default = "yes")]
    #[schema(default = true)]
    pub retry: bool,
    /// Pause before the next attempt, instead of the one that follows from the retry rules.
    #[serde(default)]
    pub delay: Option<HumanDuration>,
}

fn yes() -> bool {
    true
}

/// The part of a worker's error that is kept.
pub fn shorten(error: &str) -> String {
    let end = (0..=ERROR_BYTES_MAX.min(error.len())).rev().find(|at| error.is_char_boundary(*at));
    error[..end.unwrap_or(0)].to_owned()
}

/// A worker needs more time.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"lease_token": "6b1f0f3a9c2d4e58", "lease": "5m"}))]
pub struct ExtendTask {
    pub lease_token: String,
    /// The lease then ends this long from now; 60 s if absent.
    #[serde(default)]
    pub lease: Option<HumanDuration>,
    /// Replaces the member `$hooks` of the task's payload, which must be an object.
    #[serde(default, deserialize_with = "hooks")]
    #[schema(nullable = false)]
    pub hooks: Option<Hooks>,
}

fn hooks<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Hooks>, D::Error> {
    json::object(deserializer).map(Some)
}

/// A worker returns a task that it has not started.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"lease_token": "6b1f0f3a9c2d4e58"}))]
pub struct ReleaseTask {
    pub lease_token: String,
    /// Says why this worker cannot run the task, for example because it does not know it. The task then pauses and goes
    /// to the end of its queue, which shows the reason. Only the first 8 KiB are kept.
    #[serde(default)]
    pub reason: Option<String>,
}

/// A lease token as clients see it.
pub fn token_text(token: u64) -> String {
    format!("{token:016x}")
}

/// The lease token in a text. A text that is none gives 0, which belongs to no lease.
pub fn parse_token(text: &str) -> u64 {
    u64::from_str_radix(text, 16).ok().filter(|token| token_text(*token) == text).unwrap_or_default()
}
