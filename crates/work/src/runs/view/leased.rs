//! Runs as their workers get them, with the values that are only in events.

use crate::{
    json::JsonText,
    runs::{
        id,
        journal::{Cancellation, Entry, EntryStatus, EntryType, Source},
        messages::Message,
        null, shown,
        state::State,
    },
    tasks::{Lease, request::token_text},
};
use quorate_http::time::rfc3339;
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// A leased workflow or actor.
#[derive(Debug, Serialize, ToSchema)]
pub struct LeasedRun {
    #[schema(example = "w:fulfil:ord_1")]
    pub id: String,
    /// Proves that the run is this worker's.
    #[schema(example = "6b1f0f3a9c2d4e58")]
    pub lease_token: String,
    #[schema(format = DateTime)]
    pub lease_until: String,
    /// One more than the attempts that have failed since the last progress.
    pub attempt: u32,
    /// Send it with the first commit.
    pub seen: u64,
    /// The cluster's time.
    #[schema(format = DateTime)]
    pub now: String,
    /// The version of the code that began the journal, or wrote the state; `null` if there is none yet.
    pub code_version: Option<u32>,
    /// Of a workflow: the trace context of its start.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub traceparent: Option<String>,
    /// Of a workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub input: Option<JsonText>,
    /// Of a workflow: differs for each creation and restart. With the id and a step's name, it makes an idempotency key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub instance: Option<String>,
    /// Of a workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cancel_requested: Option<bool>,
    /// Of a workflow: true until an entry has met the cancellation.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cancel_pending: Option<bool>,
    /// Of a workflow that has a deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub deadline_at: Option<String>,
    /// Of a workflow: true if a parent waits for its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub is_child: Option<bool>,
    /// Of a workflow: true if its last lease has ended with `journal-full`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub journal_full: Option<bool>,
    /// Of a workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub journal: Option<Vec<EntryView>>,
    /// Of a workflow: true if the rest of the journal must be read from its route.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub has_more: Option<bool>,
    /// Of an actor.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub state: Option<JsonText>,
    /// Of an actor: the first 1 to 100 of its inbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub messages: Option<Vec<MessageView>>,
}

/// A call of an actor's method.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = ActorMessage)]
pub struct MessageView {
    pub number: u64,
    /// No other message has it, also after a deletion or a restore.
    pub id: String,
    pub method: String,
    #[schema(value_type = Vec<Value>)]
    pub args: JsonText,
    #[schema(value_type = Object)]
    pub kwargs: JsonText,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub traceparent: Option<String>,
}

/// An entry of a workflow's journal.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = JournalEntry)]
pub struct EntryView {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub position: Option<u32>,
    #[schema(inline)]
    pub r#type: EntryType,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub hash: Option<String>,
    /// `cancelled` without an `error` is the cancellation of the workflow.
    #[schema(inline)]
    pub status: EntryStatus,
    /// The index of the source that has ended a wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub winner: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub value: Option<JsonText>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub error: Option<JsonText>,
    /// True for a reply that rejects its question; `value` is then the reason. Only the route of the journal has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub rejected: Option<bool>,
    /// Number of recorded attempts.
    pub attempts: u32,
    /// Sorts the entries that are not open by the time of their outcome.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub resolved: Option<u64>,
    /// The time of its last change.
    #[schema(format = DateTime)]
    pub at: String,
    #[schema(format = DateTime)]
    pub started_at: String,
    /// The end of an open step's pause. An open step without it is to be run again.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub retry_at: Option<String>,
    /// The sources of a wait: `{signal}`, `{child}` or `{until}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Object>>, nullable = false)]
    pub any: Option<Vec<serde_json::Value>>,
    /// `{task: id}` or `{workflow: {kind, key}}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>, nullable = false)]
    pub child: Option<serde_json::Value>,
}

impl LeasedRun {
    /// Without the journal and the messages.
    pub fn of(id: &str, state: &State, lease: &Lease, now_ms: u64) -> Self {
        let workflow = state.workflow.as_deref();
        Self {
            id: id.to_owned(),
            lease_token: token_text(lease.token),
            lease_until: rfc3339(lease.until_ms),
            attempt: lease.attempt,
            seen: workflow.map_or(0, |workflow| workflow.resolved),
            now: rfc3339(now_ms),
            code_version: state.code_version,
            traceparent: workflow.and_then(|workflow| workflow.trace.as_deref()).map(str::to_owned),
            input: workflow.and_then(|workflow| workflow.input.as_ref()).map(shown),
            instance: workflow.map(|_| token_text(state.instance)),
            cancel_requested: workflow.map(|workflow| workflow.cancellation != Cancellation::None),
            cancel_pending: workflow.map(|workflow| workflow.cancellation == Cancellation::Pending),
            deadline_at: workflow.and_then(|workflow| workflow.deadline_ms).map(rfc3339),
            is_child: workflow.and_then(|workflow| workflow.parent.as_ref()?.name.as_ref()).map(|_| true),
            journal_full: state.closed.as_ref().filter(|closed| closed.is_refused).map(|_| true),
            journal: None,
            has_more: None,
            state: state.actor.as_ref().map(|actor| shown(&actor.state.clone().unwrap_or_else(null))),
            messages: None,
        }
    }
}

impl MessageView {
    pub fn of(message: &Message, number: u64, random: u64) -> Self {
        Self {
            number,
            id: format!("{random:016x}-{number}"),
            method: message.method.to_string(),
            args: shown(&message.args),
            kwargs: shown(&message.kwargs),
            traceparent: message.trace.as_deref().map(str::to_owned),
        }
    }
}

impl EntryView {
    /// `json` is the entry's stored value or error.
    pub fn of(entry: &Entry, json: Option<&Arc<str>>) -> Self {
        let is_done = entry.status == EntryStatus::Done;
        let source = |source: &Source| match source {
            Source::Signal(name) => serde_json::json!({"signal": &**name}),
            Source::Child(name) => serde_json::json!({"child": &**name}),
            Source::UntilMs(at_ms) => serde_json::json!({"until": rfc3339(*at_ms)}),
        };
        let child = |child: &str| match id::parse(child) {
            Some((_, kind, key)) => serde_json::json!({"workflow": {"kind": kind, "key": key}}),
            None => serde_json::json!({"task": child}),
        };
        Self {
            name: entry.name.to_string(),
            position: entry.position,
            r#type: entry.of,
            hash: entry.hash.as_deref().map(str::to_owned),
            status: entry.status,
            winner: entry.winner,
            value: json.filter(|_| is_done).map(shown),
            error: json.filter(|_| !is_done).map(shown),
            rejected: None,
            attempts: entry.attempts,
            resolved: (entry.status != EntryStatus::Open).then_some(entry.resolved),
            at: rfc3339(entry.at_ms),
            started_at: rfc3339(entry.started_at_ms),
            retry_at: entry.due_ms.filter(|_| entry.of == EntryType::Step).map(rfc3339),
            any: entry.any.as_ref().map(|any| any.iter().map(source).collect()),
            child: entry.child.as_deref().map(child),
        }
    }
}
