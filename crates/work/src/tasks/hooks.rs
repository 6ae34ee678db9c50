//! Hooks: tasks that the end of another task enqueues in the same queue.
//!
//! A task names its hooks in the member `$hooks` of its payload, so they also pass through schedules, workflows and dead
//! letters. The log entry that ends the task has the tells that create them. A hook gets only the id of the ended task:
//! it holds no copy that an erasure would miss.

use super::{Command, Fact, Policy, Spec, Task, id, request::JSON_BYTES_MAX, state::PRIORITY_MAX};
use crate::json::{JsonText, raw};
use quorate_entity::{Context, Decision, Effect, Retry};
use quorate_http::problem::FieldError;
use serde::{Deserialize, Serialize};
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};
use std::collections::BTreeMap;
use utoipa::ToSchema;

const MEMBER: &str = "$hooks";
/// Maximum number of hooks for one kind of end.
const HOOKS_MAX: usize = 8;
const NAME_BYTES_MAX: usize = 512;
/// An ended task with hooks is kept at least this long, because they read it.
pub(super) const RETENTION_MIN_MS: u64 = 24 * 3_600_000;

/// The hooks of a task. Its end enqueues a task with the payload `{"task": NAME, "args": [ID]}` for each name.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = TaskHooks)]
pub struct Hooks {
    /// The names for a task that has failed for good.
    #[schema(max_items = 8)]
    pub failed: Vec<String>,
    /// The names for a task that has succeeded.
    #[schema(max_items = 8)]
    pub succeeded: Vec<String>,
}

impl Hooks {
    /// `None` if the payload has no valid hooks.
    pub(super) fn of(payload: &JsonText) -> Option<Self> {
        // Most payloads are not parsed at all.
        if !payload.as_str().contains(MEMBER) {
            return None;
        }
        let fields = raw::fields(payload.as_str()).ok()?;
        let hooks: Self = serde_json::from_str(raw::value_of(&fields, MEMBER)?).ok()?;
        hooks.is_valid().then_some(hooks)
    }

    /// Returns the payload with these hooks in place of its own.
    pub fn put_into(&self, payload: &JsonText) -> Result<JsonText, FieldError> {
        let wrong = |detail: String| FieldError { field: "hooks".into(), detail };
        if !self.is_valid() {
            return Err(wrong(format!("must have at most {HOOKS_MAX} names of 1 to {NAME_BYTES_MAX} bytes in a list")));
        }
        let fields = raw::fields(payload.as_str()).map_err(|_| wrong("needs a payload that is an object".into()))?;
        let others = fields.iter().filter(|field| !raw::is_named(field, MEMBER));
        let mut members: Vec<_> = others.map(|(name, value)| format!("{name}:{value}")).collect();
        members.push(format!("\"{MEMBER}\":{}", json!(self)));
        Ok(JsonText::from_checked(format!("{{{}}}", members.join(","))))
    }

    fn is_valid(&self) -> bool {
        let mut names = self.failed.iter().chain(&self.succeeded);
        self.failed.len().max(self.succeeded.len()) <= HOOKS_MAX
            && names.all(|name| (1..=NAME_BYTES_MAX).contains(&name.len()))
    }
}

/// The body of a request for one task or a batch, without the hooks. `None` if it has none.
pub fn removed_from(body: &[u8]) -> Option<Vec<u8>> {
    let text = str::from_utf8(body).ok().filter(|text| text.contains(MEMBER))?;
    let mut body: BTreeMap<String, &RawValue> = serde_json::from_str(text).ok()?;
    let Some(batch) = body.get("tasks") else { return Some(without_hooks(text)?.get().into()) };
    let tasks: Vec<&RawValue> = serde_json::from_str(batch.get()).ok()?;
    let tasks: Option<Vec<_>> = tasks.into_iter().map(|task| without_hooks(task.get())).collect();
    let tasks = to_raw_value(&tasks?).ok()?;
    body.insert("tasks".into(), &tasks);
    serde_json::to_vec(&body).ok()
}

/// Tasks are parsed one at a time, because a [`Value`] can take a hundred times the size of its text.
fn without_hooks(task: &str) -> Option<Box<RawValue>> {
    let is_far_too_large = task.bytes().filter(|byte| !byte.is_ascii_whitespace()).count() > 2 * JSON_BYTES_MAX;
    if is_far_too_large {
        return None;
    }
    let mut task: Value = serde_json::from_str(task).ok()?;
    if let Some(payload) = task.get_mut("payload").and_then(Value::as_object_mut) {
        payload.remove(MEMBER);
    }
    to_raw_value(&task).ok()
}

/// Adds the creation of the hooks to a decision in which the task fails or succeeds.
pub(super) fn enqueue_at_end(decision: Decision<Task>, spec: &Spec, context: &Context<'_>) -> Decision<Task> {
    let Decision::Accept { events, .. } = &decision else { return decision };
    let names = events.iter().find_map(|event| match event.fact {
        Fact::Failed { .. } => Some(Hooks::of(&spec.payload)?.failed),
        Fact::Succeeded { .. } => Some(Hooks::of(&spec.payload)?.succeeded),
        _ => None,
    });
    let names = names.into_iter().flatten().enumerate();
    decision.with_all(names.map(|(number, name)| creation(&name, number, spec, context)))
}

fn creation(name: &str, number: usize, ended: &Spec, context: &Context<'_>) -> Effect {
    let spec = Spec {
        queue: ended.queue.clone(),
        payload: JsonText::from_checked(json!({"task": name, "args": [context.id]}).to_string()),
        // With both, the hook comes before the backlog of its queue.
        priority: PRIORITY_MAX,
        sequence: ended.sequence,
        unique_key: None,
        run_at_ms: 0,
        deadline_ms: None,
        policy: Policy { retry: Retry::BUILT_IN, ..ended.policy },
        requested_by: None,
        created_at_ms: 0,
    };
    // A task that an operator retries ends again, at another version.
    let end = format!("{}:{}:{number}", ended.created_at_ms, context.version);
    Effect::tell::<Task>(id::of_hook(&ended.queue, context.id, &end), &Command::Create(Box::new(spec)))
}
