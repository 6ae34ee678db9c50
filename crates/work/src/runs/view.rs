//! Runs as the API shows them.

pub mod leased;
pub mod output;

use super::{
    id::{self, RunType},
    journal::{Cancellation, Entry, EntryType, SHOWN_MAX, Source},
    null, shown,
    state::{Phase, State, Status},
};
use crate::json::JsonText;
use quorate_http::time::rfc3339;
use serde::Serialize;
use utoipa::ToSchema;

/// Maximum number of rejected messages that an actor shows.
const REJECTED_MAX: usize = 10;

/// A workflow.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Workflow)]
pub struct WorkflowView {
    #[schema(example = "w:fulfil:ord_1")]
    pub id: String,
    pub kind: String,
    pub key: String,
    #[schema(inline)]
    pub status: Status,
    /// The version of the code that began the journal; `null` before the first commit.
    pub code_version: Option<u32>,
    /// The last value of the op `progress`.
    #[schema(value_type = Value)]
    pub progress: JsonText,
    /// The first 100 things that can wake it.
    pub waiting_for: Vec<Awaited>,
    /// Only in the answer to a read of this workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub input: Option<JsonText>,
    /// Present if it has succeeded, except in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub result: Option<JsonText>,
    /// The error of its end, the reason of its block, or the error of its last attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub error: Option<JsonText>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<ParentView>,
    pub cancel_requested: bool,
    /// Number of attempts that have failed since its last progress.
    pub attempts: u32,
    /// Number of entries in its journal.
    pub entries: usize,
    /// Number of signals that no wait has taken.
    pub unread_signals: usize,
    pub priority: u8,
    /// While it runs: the worker that has leased it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub worker: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub lease_until: Option<String>,
    /// The end of its start delay, or of the pause after an attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub next_attempt_at: Option<String>,
    /// The next time at which it goes on by itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub due_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub deadline_at: Option<String>,
    /// The trace of the request that started it, or its first ancestor.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub trace_id: Option<String>,
    /// Increases with every change. It is also the `ETag`.
    pub version: u64,
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub updated_at: String,
}

/// Something that a workflow waits for.
#[derive(Debug, Serialize, ToSchema)]
pub struct Awaited {
    /// `signal`, `child`, `time`, or `retry` for the pause of a step.
    pub r#type: &'static str,
    /// The name of the signal, or else of the entry.
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub until: Option<String>,
}

/// The run that has started a workflow.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = WorkflowParent)]
pub struct ParentView {
    pub id: String,
    #[schema(inline)]
    pub r#type: RunType,
    pub kind: String,
    pub key: String,
}

/// An actor.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Actor)]
pub struct ActorView {
    #[schema(example = "a:cart:alice")]
    pub id: String,
    pub kind: String,
    pub key: String,
    /// `null` before its first turn. Only in the answer to a read of this actor.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub state: Option<JsonText>,
    /// `waiting` while it has no messages.
    #[schema(inline)]
    pub status: Status,
    /// The version of the code that wrote the state.
    pub code_version: Option<u32>,
    /// Number of messages in its inbox.
    pub waiting: u64,
    /// The number of the last message that has left its inbox; 0 if none has.
    pub last_handled: u64,
    /// The latest 10 of its kept replies that are errors, newest first. Only in the answer to a read of this actor.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejected: Vec<RejectedMessage>,
    /// The earliest first.
    pub timers: Vec<TimerView>,
    /// The reason of its block, or the error of its last attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub last_error: Option<JsonText>,
    /// Number of attempts that have failed since its last turn.
    pub attempts: u32,
    /// While it runs: the worker that has leased it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub worker: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub lease_until: Option<String>,
    /// The end of the pause after an attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub next_attempt_at: Option<String>,
    /// The next time at which it goes on by itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub due_at: Option<String>,
    /// It is deleted at this time, unless it has another turn before.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub expires_at: Option<String>,
    /// Increases with every change. It is also the `ETag`.
    pub version: u64,
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub updated_at: String,
}

/// A message that an actor has rejected, or that an operator has skipped.
#[derive(Debug, Serialize, ToSchema)]
pub struct RejectedMessage {
    /// The number of the message.
    pub message: u64,
    #[schema(value_type = Value)]
    pub error: JsonText,
    #[schema(format = DateTime)]
    pub at: String,
}

/// A message that an actor gets at a time.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = ActorTimer)]
pub struct TimerView {
    pub name: String,
    #[schema(format = DateTime)]
    pub at: String,
    pub method: String,
}

impl WorkflowView {
    /// `None` if there is no such workflow. `state` may be a summary.
    pub fn of(id: &str, state: &State, version: u64) -> Option<Self> {
        let (workflow, (_, kind, key)) = (state.workflow.as_ref()?, id::parse(id)?);
        let parent = workflow.parent.as_ref().and_then(|parent| {
            let (r#type, kind, key) = id::parse(&parent.id)?;
            Some(ParentView { id: parent.id.to_string(), r#type, kind: kind.into(), key: key.into() })
        });
        Some(Self {
            id: id.to_owned(),
            kind: kind.to_owned(),
            key: key.to_owned(),
            status: state.status(),
            code_version: state.code_version,
            progress: shown(&workflow.progress.clone().unwrap_or_else(null)),
            waiting_for: workflow.entries.iter().flat_map(Awaited::of).take(SHOWN_MAX).collect(),
            input: workflow.input.as_ref().map(shown),
            result: workflow.result.as_ref().map(shown),
            error: state.error.as_ref().map(shown),
            parent,
            cancel_requested: workflow.cancellation != Cancellation::None,
            attempts: state.failures,
            entries: workflow.recorded,
            unread_signals: workflow.unread,
            priority: state.priority,
            worker: state.running().map(|held| held.lease.worker.clone()),
            lease_until: state.running().map(|held| rfc3339(held.lease.until_ms)),
            next_attempt_at: next_attempt_at(state),
            due_at: state.next_step_ms().map(rfc3339),
            deadline_at: workflow.deadline_ms.map(rfc3339),
            trace_id: workflow.trace.as_ref().and_then(|trace| trace.split('-').nth(1)).map(str::to_owned),
            version,
            created_at: rfc3339(state.created_at_ms),
            updated_at: rfc3339(state.updated_at_ms),
        })
    }
}

impl Awaited {
    fn of(entry: &Entry) -> Vec<Self> {
        let awaited =
            |r#type, name: &str, at_ms: Option<u64>| Self { r#type, name: name.into(), until: at_ms.map(rfc3339) };
        let of_source = |source: &Source| match source {
            Source::Signal(name) => awaited("signal", name, None),
            Source::Child(name) => awaited("child", name, None),
            Source::UntilMs(at_ms) => awaited("time", &entry.name, Some(*at_ms)),
        };
        match entry.of {
            _ if !entry.can_wake() => Vec::new(),
            EntryType::Wait => entry.sources().iter().take(SHOWN_MAX).map(of_source).collect(),
            EntryType::Child => vec![awaited("child", &entry.name, None)],
            EntryType::Step | EntryType::Send => vec![awaited("retry", &entry.name, entry.due_ms)],
        }
    }
}

impl ActorView {
    /// The actor with its state; `None` if there is none.
    pub fn of(id: &str, state: &State, version: u64) -> Option<Self> {
        let json = state.actor.as_ref()?.state.clone().unwrap_or_else(null);
        Some(Self { state: Some(shown(&json)), ..Self::without_state(id, state, version)? })
    }

    /// Like [`Self::of`], with the rejected messages.
    pub fn with_rejected(id: &str, state: &State, version: u64) -> Option<Self> {
        let errors = state.actor.as_ref()?.replies.iter().rev().filter(|(answer, _)| answer.is_error);
        let rejected = errors.take(REJECTED_MAX).map(|(answer, at_ms)| RejectedMessage {
            message: answer.number,
            error: shown(&answer.json),
            at: rfc3339(*at_ms),
        });
        Some(Self { rejected: rejected.collect(), ..Self::of(id, state, version)? })
    }

    /// `state` may be a summary.
    pub fn without_state(id: &str, state: &State, version: u64) -> Option<Self> {
        let (actor, (_, kind, key)) = (state.actor.as_ref().filter(|_| state.exists())?, id::parse(id)?);
        let mut timers: Vec<_> = actor.timers.iter().collect();
        timers.sort_by_key(|timer| timer.at_ms);
        let timers = timers.into_iter().map(|timer| TimerView {
            name: timer.name.to_string(),
            at: rfc3339(timer.at_ms),
            method: timer.message.method.to_string(),
        });
        Some(Self {
            id: id.to_owned(),
            kind: kind.to_owned(),
            key: key.to_owned(),
            state: None,
            status: state.status(),
            code_version: state.code_version,
            waiting: actor.waiting(),
            last_handled: actor.done,
            rejected: Vec::new(),
            timers: timers.collect(),
            last_error: state.error.as_ref().map(shown),
            attempts: state.failures,
            worker: state.running().map(|held| held.lease.worker.clone()),
            lease_until: state.running().map(|held| rfc3339(held.lease.until_ms)),
            next_attempt_at: next_attempt_at(state),
            due_at: state.next_step_ms().map(rfc3339),
            expires_at: actor.expires_at_ms.map(rfc3339),
            version,
            created_at: rfc3339(state.created_at_ms),
            updated_at: rfc3339(state.updated_at_ms),
        })
    }
}

fn next_attempt_at(state: &State) -> Option<String> {
    match state.phase {
        Phase::Delayed { until_ms } => Some(rfc3339(until_ms)),
        _ => None,
    }
}
