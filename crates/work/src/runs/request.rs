//! The bodies of clients' requests about runs, and how they are checked.

pub mod commits;

use super::{
    Json, kept,
    limits::{DURATION_MS_MAX, NAME_BYTES_MAX, VALUE_BYTES_MAX},
    messages::{Message, Signal, Start},
    null,
};
use crate::{duration::HumanDuration, json::JsonText, tasks::state::PRIORITY_MAX};
use quorate_http::{
    problem::{Code, Problem},
    time::{duration_ms, parse_rfc3339},
};
use serde::{Deserialize, Deserializer};
use std::sync::Arc;
use utoipa::ToSchema;

/// A new workflow.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"input": {"order": "ord_1"}, "deadline": "30d"}))]
pub struct StartWorkflow {
    /// Any JSON up to 64 KiB; `null` if absent.
    #[schema(value_type = Option<Value>)]
    pub input: Option<JsonText>,
    /// Time until a worker may get it.
    pub delay: Option<HumanDuration>,
    /// The workflow is cancelled at this time, or after this duration.
    #[schema(example = "30d")]
    pub deadline: Option<String>,
    /// Runs with higher numbers get a worker first.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 9)]
    pub priority: u8,
    /// It is also delivered if the workflow exists.
    #[serde(default, deserialize_with = "optional_object")]
    pub signal: Option<FirstSignal>,
    /// True: a workflow that has ended is replaced by a new one. So is one that ends without having read `signal`.
    #[serde(default)]
    pub reuse: bool,
}

/// A signal that comes with the start.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FirstSignal {
    #[schema(min_length = 1, max_length = 128)]
    pub name: String,
    /// Any JSON up to 64 KiB; `null` if absent.
    #[serde(default)]
    #[schema(value_type = Option<Value>)]
    pub data: Option<JsonText>,
}

/// A request to cancel a workflow.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(example = json!({"force": false}))]
pub struct CancelWorkflow {
    /// True: end it at once, without its worker and so without compensations.
    pub force: bool,
}

/// A request to let a blocked actor go on.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(example = json!({"skip": false}))]
pub struct ResumeActor {
    /// True: drop the first waiting message.
    pub skip: bool,
}

/// The arguments of a method, up to 64 KiB together.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"args": ["mug", 2]}))]
pub struct CallActor {
    #[schema(value_type = Option<Vec<Value>>)]
    pub args: Option<JsonText>,
    #[schema(value_type = Option<Object>)]
    pub kwargs: Option<JsonText>,
}

impl StartWorkflow {
    pub fn checked(&self, now_ms: u64) -> Result<Start, Problem> {
        let run_at_ms = match duration("delay", self.delay)? {
            None | Some(0) => 0,
            Some(ms) => now_ms.saturating_add(ms),
        };
        let deadline = |text: &str| {
            let at_ms = duration_ms(text).map(|ms| now_ms.saturating_add(ms)).or_else(|| parse_rfc3339(text));
            match at_ms {
                None => Err(wrong("deadline", "is neither a duration like \"1h\" nor an RFC 3339 time")),
                Some(at_ms) if at_ms <= run_at_ms => Err(wrong("deadline", "leaves no time after the delay")),
                Some(at_ms) => Ok(at_ms),
            }
        };
        if self.priority > PRIORITY_MAX {
            return Err(wrong("priority", format!("must be from 0 to {PRIORITY_MAX}")));
        }
        let signal =
            self.signal.as_ref().map(|signal| checked_signal("signal.name", &signal.name, signal.data.as_ref()));
        Ok(Start {
            input: sized("input", self.input.as_ref())?,
            priority: self.priority,
            run_at_ms,
            deadline_ms: self.deadline.as_deref().map(deadline).transpose()?,
            signal: signal.transpose()?,
            parent: None,
            trace: None,
        })
    }
}

/// `field` is the place of the signal's name in the request.
pub fn checked_signal(field: &str, signal: &str, data: Option<&JsonText>) -> Result<Signal, Problem> {
    Ok(Signal { name: name(field, signal)?, data: sized("data", data)? })
}

pub fn message(method: &str, args: Option<&JsonText>, kwargs: Option<&JsonText>) -> Result<Message, Problem> {
    let (args, kwargs): (Json, Json) = (args.map_or("[]".into(), kept), kwargs.map_or("{}".into(), kept));
    if !args.starts_with('[') {
        return Err(wrong("args", "must be an array"));
    }
    if !kwargs.starts_with('{') {
        return Err(wrong("kwargs", "must be an object"));
    }
    // The braces of absent `kwargs` do not count.
    check_size("args", args.len() + kwargs.len() - 2, VALUE_BYTES_MAX)?;
    Ok(Message { method: name("method", method)?, args, kwargs, trace: None })
}

/// A value within the usual limit; `null` if it is absent.
pub fn sized(field: &str, json: Option<&JsonText>) -> Result<Json, Problem> {
    check_size(field, json.map_or(0, JsonText::len), VALUE_BYTES_MAX)?;
    Ok(json.map_or_else(null, kept))
}

fn check_size(field: &str, bytes: usize, limit: usize) -> Result<(), Problem> {
    match bytes <= limit {
        true => Ok(()),
        false => {
            Err(Problem::field(Code::PayloadTooLarge, field, format!("takes {bytes} bytes; the limit is {limit}")))
        }
    }
}

fn name(field: &str, name: &str) -> Result<Arc<str>, Problem> {
    match (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.chars().any(char::is_control) {
        true => Ok(name.into()),
        false => Err(wrong(field, format!("must have 1 to {NAME_BYTES_MAX} bytes and no control characters"))),
    }
}

fn duration(field: &str, duration: Option<HumanDuration>) -> Result<Option<u64>, Problem> {
    match duration.map(|duration| duration.ms) {
        Some(ms) if ms > DURATION_MS_MAX => Err(wrong(field, "must be at most 3660 days")),
        ms => Ok(ms),
    }
}

fn wrong(field: &str, detail: impl Into<String>) -> Problem {
    Problem::field(Code::ValidationFailed, field, detail)
}

/// A struct that is written as a JSON object. Serde alone would also accept an array.
struct InBraces<T>(T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for InBraces<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        crate::json::object(deserializer).map(Self)
    }
}

fn optional_object<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    Ok(Option::<InBraces<T>>::deserialize(deserializer)?.map(|object| object.0))
}

fn objects<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    Ok(Vec::<InBraces<T>>::deserialize(deserializer)?.into_iter().map(|object| object.0).collect())
}
