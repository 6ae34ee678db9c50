//! The body of `POST /v1/runs/commit`, and how it is checked.
//!
//! An op is one flat struct, because serde cannot keep JSON as text inside of a tagged enum.

use super::{
    StartWorkflow, check_size, checked_signal, duration, message, name, objects, optional_object, sized, wrong,
};
use crate::{
    duration::HumanDuration,
    json::JsonText,
    runs::{
        commit::{Awaited, ChildTask, Commit, Label, NewChild, Op, StepEnd, Then},
        id::RunType,
        journal::EntryType,
        kept,
        limits::{
            COMMIT_BYTES_MAX, COMMIT_CHILDREN_MAX, COMMIT_OPS_MAX, HASH_BYTES_MAX, PROGRESS_BYTES_MAX,
            QUESTION_REPLY_BYTES_MAX, SOURCES_MAX, STATE_BYTES_MAX,
        },
        mailbox::Answer,
        messages::Command,
    },
    tasks::{
        Policy,
        request::{EnqueueTask, parse_token},
    },
};
use quorate_entity::wire;
use quorate_http::{problem::Problem, time::parse_rfc3339};
use serde::{Deserialize, Deserializer};
use std::borrow::Cow;
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{
        RefOr,
        schema::{AdditionalProperties, Schema},
    },
};

/// The longest `traceparent` that is kept, in bytes.
const TRACE_BYTES_MAX: usize = 128;

/// Changes to leased runs.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"commits": [{
    "id": "w:fulfil:ord_1", "lease_token": "6b1f0f3a9c2d4e58", "number": 1, "seen": 0, "code_version": 1,
    "ops": [{"op": "step", "name": "buy_label", "value": "L-17"}, {"op": "wait", "name": "picked", "any": [{"signal": "picked"}]}],
    "then": "park"
}]}))]
pub struct CommitRuns {
    #[serde(deserialize_with = "objects")]
    #[schema(min_items = 1, max_items = 1000)]
    pub commits: Vec<RunCommit>,
}

/// One decision of one run.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RunCommit {
    pub id: String,
    pub lease_token: String,
    /// Counts the commits of a lease from 1. Without it, a commit has no ops, and only extends, releases or retries.
    #[schema(minimum = 0, maximum = 4_294_967_295_u32)]
    pub number: Option<u32>,
    /// From the lease, or from the answer to the last commit.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 18_446_744_073_709_551_615_u64)]
    pub seen: u64,
    /// The version of the worker's code; 1 if absent.
    #[schema(minimum = 0, maximum = 4_294_967_295_u32)]
    pub code_version: Option<u32>,
    /// The trace context of the child workflows and messages of this commit; that of the workflow if absent.
    pub traceparent: Option<String>,
    /// Up to 2,000 operations, of which 500 may start children.
    #[serde(default, deserialize_with = "objects")]
    pub ops: Vec<RunOp>,
    #[serde(default)]
    #[schema(value_type = ThenSchema)]
    pub then: RunThen,
}

#[derive(Debug, Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum OpType {
    Step,
    Wait,
    Child,
    Cancel,
    Send,
    Progress,
    Turn,
    Timer,
    Emit,
    Reply,
}

/// An operation. docs/reference/runs.md lists the fields of each `op`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RunOp {
    #[schema(inline)]
    op: OpType,
    /// Names the journal entry or the timer, in up to 128 bytes. For `emit`, it names a step that has not ended.
    name: Option<String>,
    /// The worker chooses it, and the cluster only stores it with the entry.
    #[schema(minimum = 0, maximum = 4_294_967_295_u32)]
    position: Option<u32>,
    /// The worker chooses up to 64 bytes, and the cluster only stores them with the entry.
    hash: Option<String>,
    /// The time at which the step began.
    started_at: Option<String>,
    /// The result of a `step` (up to 64 KiB), the `reply` (32 KiB) or the `progress` (4 KiB).
    #[schema(value_type = Option<Value>)]
    value: Option<JsonText>,
    /// The error of a `step`, or the reason why a `reply` rejects its question. Only the first reply to a question
    /// counts.
    #[schema(value_type = Option<Value>)]
    error: Option<JsonText>,
    /// The values that `emit` adds to the output.
    #[serde(default)]
    #[schema(value_type = Vec<Value>)]
    values: Vec<JsonText>,
    /// For a `step` with an `error`: the pause before its next attempt. Its entry then stays open. To record only that
    /// a step has started, send the error `"in progress"` with `"0s"`, which does not count as an attempt.
    retry_in: Option<HumanDuration>,
    /// True: the entry records the workflow's cancellation, and nothing is started.
    cancelled: Option<bool>,
    /// The sources of a `wait`, up to 1,000. Of those that are ready, the one that came first wins. The entry's status
    /// is `timeout` if a time wins, unless all sources are times. Children that do not win go on running.
    #[serde(default, deserialize_with = "objects")]
    any: Vec<WaitSource>,
    /// The task that `child` starts. It cannot have a `unique_key`.
    #[serde(default, deserialize_with = "optional_object")]
    task: Option<EnqueueTask>,
    /// The workflow that `child` starts. If one with this key exists, the entry fails.
    #[serde(default, deserialize_with = "optional_object")]
    workflow: Option<ChildWorkflow>,
    /// True: the child's entry is `done` at once. The parent never learns of its end, and does not cancel it.
    detach: Option<bool>,
    /// For the child of an actor: the method that gets `{id, status, value}` or `{id, status, error}` when the child
    /// ends, unless the actor has been deleted.
    notify: Option<String>,
    /// The name of the entry whose child `cancel` asks to stop. The op may be repeated.
    child: Option<String>,
    /// The receiver of `send`. A signal becomes a dead letter if its workflow does not exist or has a full inbox.
    #[serde(default, deserialize_with = "optional_object")]
    to: Option<SendTarget>,
    /// For `turn`: the number of the last message that the actor has handled.
    #[schema(minimum = 0, maximum = 18_446_744_073_709_551_615_u64)]
    through: Option<u64>,
    /// For `reply`: the number of the question.
    #[schema(minimum = 0, maximum = 18_446_744_073_709_551_615_u64)]
    question: Option<u64>,
    /// For `turn`: the actor's new state, up to 128 KiB. Without it, the state stays.
    #[serde(default, deserialize_with = "present")]
    #[schema(value_type = Option<Value>)]
    state: Option<JsonText>,
    /// For `turn`: the replies to the handled messages.
    #[serde(default, deserialize_with = "objects")]
    replies: Vec<TurnReply>,
    /// For `turn`: the cluster deletes the actor and its timers if this time passes without another turn.
    expires: Option<HumanDuration>,
    /// The time of a `timer`. An actor may have 64 timers, whose arguments have 32 KiB together.
    at: Option<String>,
    /// The time of a `timer` as a duration from now. An op without `at` and `after` removes the timer.
    after: Option<HumanDuration>,
    /// The method that a `timer` calls, with `args` and `kwargs`.
    method: Option<String>,
    #[schema(value_type = Option<Value>)]
    args: Option<JsonText>,
    #[schema(value_type = Option<Value>)]
    kwargs: Option<JsonText>,
}

/// Something that ends a wait. It has one of the fields.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WaitSource {
    signal: Option<String>,
    /// The name of a child's entry.
    child: Option<String>,
    after: Option<HumanDuration>,
    until: Option<String>,
}

/// A workflow that a run starts. The other fields are those of a start.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChildWorkflow {
    kind: String,
    /// Follows from the parent and the entry's name if absent.
    key: Option<String>,
    #[schema(value_type = Option<Value>)]
    input: Option<JsonText>,
    delay: Option<HumanDuration>,
    deadline: Option<String>,
    #[serde(default)]
    #[schema(minimum = 0, maximum = 255)]
    priority: u8,
}

/// An actor with a method and its arguments, or a workflow with a signal and its data.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SendTarget {
    #[serde(default, deserialize_with = "optional_object")]
    actor: Option<RunName>,
    method: Option<String>,
    #[schema(value_type = Option<Value>)]
    args: Option<JsonText>,
    #[schema(value_type = Option<Value>)]
    kwargs: Option<JsonText>,
    #[serde(default, deserialize_with = "optional_object")]
    workflow: Option<RunName>,
    signal: Option<String>,
    #[schema(value_type = Option<Value>)]
    data: Option<JsonText>,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RunName {
    kind: String,
    key: String,
}

/// The reply to a message: a result, or an error that rejects it.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TurnReply {
    #[schema(minimum = 0, maximum = 18_446_744_073_709_551_615_u64)]
    number: u64,
    #[schema(value_type = Option<Value>)]
    result: Option<JsonText>,
    #[schema(value_type = Option<Value>)]
    error: Option<JsonText>,
}

/// Says how the run goes on after the ops.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RunThen {
    #[default]
    Continue,
    Park,
    #[schema(value_type = Value)]
    Succeed(JsonText),
    #[schema(value_type = Value)]
    Fail(JsonText),
    Cancelled,
    #[schema(value_type = Value)]
    Block(JsonText),
    Retry(#[serde(deserialize_with = "crate::json::object")] RetryRun),
    Release(#[serde(deserialize_with = "crate::json::object")] ReleaseRun),
    #[schema(value_type = Value)]
    Restart(JsonText),
    Delete,
}

/// An attempt has failed.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetryRun {
    #[schema(value_type = Option<Value>)]
    error: Option<JsonText>,
    /// From 100 ms to 30 s if absent.
    delay: Option<HumanDuration>,
    /// This many failed attempts in a row block the run; 10 if absent.
    #[schema(minimum = 0, maximum = 4_294_967_295_u32)]
    attempts_max: Option<u32>,
}

/// The worker gives the run back. The attempt does not count.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReleaseRun {
    delay: Option<HumanDuration>,
}

/// The schema of [`RunThen`]. The derived one allows further members beside that of a variant.
#[allow(dead_code, reason = "it only describes")]
struct ThenSchema;

impl PartialSchema for ThenSchema {
    fn schema() -> RefOr<Schema> {
        let mut schema = RunThen::schema();
        let RefOr::T(Schema::OneOf(variants)) = &mut schema else { return schema };
        for variant in &mut variants.items {
            if let RefOr::T(Schema::Object(object)) = variant
                && !object.properties.is_empty()
            {
                object.additional_properties = Some(Box::new(AdditionalProperties::FreeForm(false)));
            }
        }
        schema
    }
}

impl ToSchema for ThenSchema {
    fn name() -> Cow<'static, str> {
        RunThen::name()
    }

    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        RunThen::schemas(schemas);
    }
}

impl RunCommit {
    /// The commit, and its encoded size.
    pub fn checked(self, now_ms: u64) -> Result<(Commit, usize), Problem> {
        let then = self.then.checked()?;
        let only_leases = matches!(then, Then::Continue | Then::Release { .. } | Then::Retry { .. });
        if self.number == Some(0) || (self.number.is_none() && !(self.ops.is_empty() && only_leases)) {
            return Err(wrong("number", "must count the commits of the lease from 1"));
        }
        let children = self.ops.iter().filter(|op| matches!(op.op, OpType::Child)).count();
        for (what, count, limit) in
            [("children", children, COMMIT_CHILDREN_MAX), ("ops", self.ops.len(), COMMIT_OPS_MAX)]
        {
            if count > limit {
                return Err(wrong("ops", format!("has {count} {what}; the limit is {limit}")));
            }
        }
        let in_op =
            |index: usize, problem: Problem| Problem { detail: format!("ops[{index}].{}", problem.detail), ..problem };
        let ops = self.ops.into_iter().enumerate();
        let ops = ops.map(|(index, op)| op.checked(now_ms).map_err(|problem| in_op(index, problem)));
        let commit = Commit {
            token: parse_token(&self.lease_token),
            number: self.number,
            seen: self.seen,
            code_version: self.code_version.unwrap_or(1),
            trace: self.traceparent.filter(|trace| trace.len() <= TRACE_BYTES_MAX).map(Into::into),
            ops: ops.collect::<Result<_, _>>()?,
            then,
        };
        let bytes = wire::encode_any_size("commit", &commit).map_or(usize::MAX, |encoded| encoded.len());
        check_size("commit", bytes, COMMIT_BYTES_MAX)?;
        Ok((commit, bytes))
    }
}

impl RunThen {
    fn checked(self) -> Result<Then, Problem> {
        Ok(match self {
            Self::Continue => Then::Continue,
            Self::Park => Then::Park,
            Self::Succeed(value) => Then::Succeed(sized("then.succeed", Some(&value))?),
            Self::Fail(error) => Then::Fail(sized("then.fail", Some(&error))?),
            Self::Cancelled => Then::Cancelled,
            Self::Block(reason) => Then::Block(sized("then.block", Some(&reason))?),
            Self::Retry(RetryRun { error, delay, attempts_max }) => Then::Retry {
                error: sized("then.retry.error", error.as_ref())?,
                delay_ms: duration("then.retry.delay", delay)?,
                attempts_max,
            },
            Self::Release(ReleaseRun { delay }) => {
                Then::Release { delay_ms: duration("then.release.delay", delay)?.unwrap_or(0) }
            }
            Self::Restart(input) => Then::Restart(sized("then.restart", Some(&input))?),
            Self::Delete => Then::Delete,
        })
    }
}

impl RunOp {
    fn checked(self, now_ms: u64) -> Result<Op, Problem> {
        let label = self.label()?;
        let named = |label: Option<Label>| required("name", label);
        match (self.op, self.cancelled.unwrap_or(false)) {
            (OpType::Step, true) => Ok(Op::Cancelled { label: named(label)?, of: EntryType::Step }),
            (OpType::Child, true) => Ok(Op::Cancelled { label: named(label)?, of: EntryType::Child }),
            (OpType::Send | OpType::Reply, true) => Ok(Op::Cancelled { label: named(label)?, of: EntryType::Send }),
            (_, true) => Err(wrong("cancelled", "belongs to a step, a child, a send or a reply")),
            (OpType::Step, _) => self.step(named(label)?),
            (OpType::Wait, _) if !(1..=SOURCES_MAX).contains(&self.any.len()) => {
                Err(wrong("any", format!("must have 1 to {SOURCES_MAX} sources")))
            }
            (OpType::Wait, _) => {
                let any = self.any.into_iter().map(WaitSource::checked).collect::<Result<_, _>>()?;
                Ok(Op::Wait { label: named(label)?, any })
            }
            (OpType::Child, _) => self.start_child(label, now_ms),
            (OpType::Cancel, _) => Ok(Op::CancelChild { name: name("child", &required("child", self.child)?)? }),
            (OpType::Send, _) => required("to", self.to)?.checked(label),
            (OpType::Progress, _) => {
                check_size("value", self.value.as_ref().map_or(0, JsonText::len), PROGRESS_BYTES_MAX)?;
                Ok(Op::Progress(sized("value", self.value.as_ref())?))
            }
            (OpType::Emit, _) => {
                let values = self.values.iter().map(|value| sized("values", Some(value))).collect::<Result<_, _>>()?;
                Ok(Op::Emit { step: named(label)?.name, values })
            }
            (OpType::Reply, _) => self.reply(named(label)?),
            (OpType::Turn, _) => self.turn(),
            (OpType::Timer, _) => self.timer(named(label)?, now_ms),
        }
    }

    fn label(&self) -> Result<Option<Label>, Problem> {
        let Some(given) = &self.name else { return Ok(None) };
        if self.hash.as_ref().is_some_and(|hash| hash.len() > HASH_BYTES_MAX) {
            return Err(wrong("hash", format!("must have at most {HASH_BYTES_MAX} bytes")));
        }
        Ok(Some(Label {
            name: name("name", given)?,
            position: self.position,
            hash: self.hash.as_deref().map(Into::into),
        }))
    }

    fn step(self, label: Label) -> Result<Op, Problem> {
        let end = match (&self.value, &self.error, duration("retry_in", self.retry_in)?) {
            (value, None, None) => StepEnd::Done(sized("value", value.as_ref())?),
            (None, Some(error), retry_in_ms) => StepEnd::Failed { error: sized("error", Some(error))?, retry_in_ms },
            (Some(_), Some(_), _) => return Err(wrong("error", "cannot be combined with `value`")),
            (_, None, Some(_)) => return Err(wrong("retry_in", "needs an `error`")),
        };
        let started_at_ms = self.started_at.as_deref().map(|text| time("started_at", text)).transpose()?;
        Ok(Op::Step { label, started_at_ms, end })
    }

    fn start_child(self, label: Option<Label>, now_ms: u64) -> Result<Op, Problem> {
        let child = match (self.task, self.workflow) {
            (Some(task), None) => NewChild::Task(Box::new(child_task(task, now_ms)?)),
            (None, Some(ChildWorkflow { kind, key, input, delay, deadline, priority })) => {
                RunType::Workflow.checked_id("workflow.", &kind, key.as_deref().unwrap_or("-"))?;
                let start =
                    StartWorkflow { input, delay, deadline, priority, signal: None, reuse: false }.checked(now_ms)?;
                NewChild::Workflow { kind, key, start: Box::new(start) }
            }
            _ => return Err(wrong("task", "a child has either a `task` or a `workflow`")),
        };
        let notify = self.notify.as_deref().map(|method| name("notify", method)).transpose()?;
        Ok(Op::Child { label, child, is_detached: self.detach.unwrap_or(false), notify })
    }

    fn reply(self, label: Label) -> Result<Op, Problem> {
        if self.value.is_some() && self.error.is_some() {
            return Err(wrong("error", "cannot be combined with `value`"));
        }
        let (json, is_error) = (self.error.as_ref().or(self.value.as_ref()), self.error.is_some());
        check_size("value", json.map_or(0, JsonText::len), QUESTION_REPLY_BYTES_MAX)?;
        let answer = Answer { number: required("question", self.question)?, json: sized("value", json)?, is_error };
        Ok(Op::Reply { label, answer })
    }

    fn turn(self) -> Result<Op, Problem> {
        check_size("state", self.state.as_ref().map_or(0, JsonText::len), STATE_BYTES_MAX)?;
        let answer = |reply: &TurnReply| match (&reply.result, &reply.error) {
            (Some(_), Some(_)) => Err(wrong("replies", "a reply has either a `result` or an `error`")),
            (result, error) => {
                let json = sized("replies", error.as_ref().or(result.as_ref()))?;
                Ok(Answer { number: reply.number, json, is_error: error.is_some() })
            }
        };
        Ok(Op::Turn {
            through: required("through", self.through)?,
            state: self.state.as_ref().map(kept),
            answers: self.replies.iter().map(answer).collect::<Result<_, _>>()?,
            expires_ms: duration("expires", self.expires)?,
        })
    }

    fn timer(self, label: Label, now_ms: u64) -> Result<Op, Problem> {
        let at_ms = match (&self.at, duration("after", self.after)?) {
            (None, None) => return Ok(Op::RemoveTimer { name: label.name }),
            (Some(at), None) => time("at", at)?,
            (None, Some(ms)) => now_ms.saturating_add(ms),
            (Some(_), Some(_)) => return Err(wrong("after", "cannot be combined with `at`")),
        };
        let message = message(&required("method", self.method)?, self.args.as_ref(), self.kwargs.as_ref())?;
        Ok(Op::SetTimer { name: label.name, at_ms, message })
    }
}

impl WaitSource {
    fn checked(self) -> Result<Awaited, Problem> {
        match (self.signal, self.child, duration("any.after", self.after)?, self.until) {
            (Some(signal), None, None, None) => name("any.signal", &signal).map(Awaited::Signal),
            (None, Some(child), None, None) => name("any.child", &child).map(Awaited::Child),
            (None, None, Some(ms), None) => Ok(Awaited::AfterMs(ms)),
            (None, None, None, Some(until)) => time("any.until", &until).map(Awaited::UntilMs),
            _ => Err(wrong("any", "a source has one of `signal`, `child`, `after` and `until`")),
        }
    }
}

impl SendTarget {
    fn checked(self, label: Option<Label>) -> Result<Op, Problem> {
        let (to, command) = match (self.actor, self.method, self.workflow, self.signal) {
            (Some(RunName { kind, key }), Some(method), None, None) => (
                RunType::Actor.checked_id("to.actor.", &kind, &key)?,
                Command::Tell(message(&method, self.args.as_ref(), self.kwargs.as_ref())?),
            ),
            (None, None, Some(RunName { kind, key }), Some(signal)) => (
                RunType::Workflow.checked_id("to.workflow.", &kind, &key)?,
                Command::Signal(checked_signal("to.signal", &signal, self.data.as_ref())?),
            ),
            _ => return Err(wrong("to", "has either `actor` and `method`, or `workflow` and `signal`")),
        };
        Ok(Op::Send { label, to, command: Box::new(command) })
    }
}

fn child_task(task: EnqueueTask, now_ms: u64) -> Result<ChildTask, Problem> {
    if task.unique_key.is_some() {
        return Err(wrong("task.unique_key", "is not possible for a child, which is created only once anyway"));
    }
    let (queue, mut errors) = (task.queue.clone(), Vec::new());
    let new = task.into_new("task.", now_ms, &mut errors)?;
    if !errors.is_empty() {
        return Err(Problem::validation(errors));
    }
    Ok(ChildTask {
        queue,
        payload: kept(&new.payload),
        priority: new.priority,
        key: new.extras.key,
        run_at_ms: new.run_at_ms,
        deadline_ms: new.deadline_ms,
        policy: Policy { retry: new.retry, retention_ms: 0 },
    })
}

fn required<T>(field: &str, value: Option<T>) -> Result<T, Problem> {
    value.ok_or_else(|| wrong(field, "is missing"))
}

fn time(field: &str, text: &str) -> Result<u64, Problem> {
    parse_rfc3339(text).ok_or_else(|| wrong(field, "is no RFC 3339 time; send one like 2026-11-23T21:20:24Z"))
}

/// Tells `null` from an absent field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<JsonText>, D::Error> {
    JsonText::deserialize(deserializer).map(Some)
}
