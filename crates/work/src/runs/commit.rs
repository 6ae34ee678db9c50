//! [`Commit`]: the changes that a worker makes to a run in one decision.

use super::{
    Json,
    change::Change,
    events::Outcome,
    journal::EntryType,
    limits::ATTEMPTS_MAX,
    mailbox::Answer,
    messages::{Command, Fact, Message, Rejection, Reply, Start, journal_full},
    state::{Held, State},
    text,
};
use crate::tasks::Policy;
use quorate_entity::{Context, Retry};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    pub token: u64,
    /// Counts the commits of a lease from 1. A commit without one has no ops, and leaves the count alone.
    pub number: Option<u32>,
    /// The worker knows all that was resolved up to this number.
    pub seen: u64,
    pub code_version: u32,
    pub trace: Option<Arc<str>>,
    pub ops: Vec<Op>,
    pub then: Then,
}

/// Identifies a journal entry for a replay.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Label {
    pub name: Arc<str>,
    pub position: Option<u32>,
    pub hash: Option<Arc<str>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    Step {
        label: Label,
        started_at_ms: Option<u64>,
        end: StepEnd,
    },
    Wait {
        label: Label,
        any: Vec<Awaited>,
    },
    Child {
        label: Option<Label>,
        child: NewChild,
        is_detached: bool,
        notify: Option<Arc<str>>,
    },
    /// `command` is a `Signal` or a `Tell`.
    Send {
        label: Option<Label>,
        to: String,
        command: Box<Command>,
    },
    /// The operation that has met the cancellation. It starts nothing.
    Cancelled {
        label: Label,
        of: EntryType,
    },
    CancelChild {
        name: Arc<str>,
    },
    Progress(Json),
    Turn {
        through: u64,
        state: Option<Json>,
        answers: Vec<Answer>,
        expires_ms: Option<u64>,
    },
    SetTimer {
        name: Arc<str>,
        at_ms: u64,
        message: Message,
    },
    RemoveTimer {
        name: Arc<str>,
    },
    Emit {
        step: Arc<str>,
        values: Vec<Json>,
    },
    Reply {
        label: Label,
        answer: Answer,
    },
    /// From the owner: the data of unread signals, by their events.
    Carry(Vec<(u64, Json)>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepEnd {
    Done(Json),
    Failed { error: Json, retry_in_ms: Option<u64> },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Awaited {
    Signal(Arc<str>),
    Child(Arc<str>),
    AfterMs(u64),
    UntilMs(u64),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NewChild {
    Task(Box<ChildTask>),
    /// Without a key, it gets one that follows from its parent.
    Workflow {
        kind: String,
        key: Option<String>,
        start: Box<Start>,
    },
    /// Like `Task`. The task names its parent even if it is detached.
    LinkedTask(Box<ChildTask>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChildTask {
    pub queue: String,
    pub payload: Json,
    pub priority: u8,
    pub key: Option<Arc<str>>,
    pub run_at_ms: u64,
    pub deadline_ms: Option<u64>,
    /// The task's own rules, until the route has added those of its queue.
    pub policy: Policy,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Then {
    Continue,
    Park,
    Succeed(Json),
    Fail(Json),
    Cancelled,
    Block(Json),
    Retry { error: Json, delay_ms: Option<u64>, attempts_max: Option<u32> },
    Release { delay_ms: u64 },
    Restart(Json),
    Delete,
}

impl Commit {
    /// Gives a lease back that no worker has seen.
    pub fn release(token: u64) -> Self {
        let then = Then::Release { delay_ms: 0 };
        Self { token, number: None, seen: 0, code_version: 0, trace: None, ops: Vec::new(), then }
    }

    pub fn child_tasks(&mut self) -> impl Iterator<Item = &mut ChildTask> {
        self.ops.iter_mut().filter_map(|op| match op {
            Op::Child { child: NewChild::Task(task), .. } => Some(&mut **task),
            _ => None,
        })
    }

    /// Makes all new tasks name their parent. It needs `Feature::ChildLists`.
    pub fn link_child_tasks(&mut self) {
        for op in &mut self.ops {
            if let Op::Child { child, .. } = op
                && let NewChild::Task(task) = child
            {
                *child = NewChild::LinkedTask(task.clone());
            }
        }
    }

    /// The answer, if this commit was made before.
    fn repeated(&self, state: &State, now_ms: u64) -> Option<Reply> {
        let number = self.number?;
        match (state.held(self.token, now_ms), &state.closed) {
            (Some(held), _) if held.commits == number => Some(committed(state, Some(held))),
            (None, Some(closed)) if (closed.token, closed.number) == (self.token, number) => match closed.is_refused {
                true => Some(Reply::JournalFull),
                false => Some(committed(state, None)),
            },
            _ => None,
        }
    }
}

impl<'a> Change<'a> {
    /// `stored` is the state before this change.
    pub(super) fn commit(&mut self, stored: &State, commit: Commit) -> Outcome {
        let context: Context<'a> = self.context;
        if let Some(reply) = commit.repeated(stored, context.now_ms) {
            return Ok(reply);
        }
        let next = stored.held(commit.token, context.now_ms).ok_or(Rejection::LeaseLost)?.commits + 1;
        let Commit { number, seen, code_version, trace, ops, then, .. } = commit;
        if let Some(number) = number.filter(|number| *number != next) {
            return Err(Rejection::Conflict(format!("the next commit of this lease is number {next}, not {number}")));
        }
        // A worker that only gives the run back may not know its code.
        let knows_code = number.is_some() && !(ops.is_empty() && matches!(then, Then::Release { .. }));
        let (recorded, ends_lease) = (knows_code.then_some(code_version), then != Then::Continue);
        if self.events.state.actor.is_some() {
            self.actor().record(ops, code_version, trace.as_ref())?;
        } else if !self.workflow().record(ops, trace)? {
            *self = Self::new(stored, &context);
            self.events.emit(Fact::Committed { number, code_version: None, ends_lease: true, is_refused: true });
            self.events.emit(Fact::Blocked { error: text(&journal_full()) });
            return Ok(Reply::JournalFull);
        }
        self.events.emit(Fact::Committed { number, code_version: recorded, ends_lease, is_refused: false });
        self.go_on(then, seen)?;
        Ok(committed(&self.events.state, self.events.state.running()))
    }

    fn go_on(&mut self, then: Then, seen: u64) -> Result<(), Rejection> {
        let now_ms = self.context.now_ms;
        match then {
            Then::Continue => {}
            Then::Block(error) => self.events.emit(Fact::Blocked { error }),
            Then::Release { delay_ms } => self.events.emit(Fact::Queued { from_ms: now_ms.saturating_add(delay_ms) }),
            Then::Retry { error, delay_ms, attempts_max } => {
                let backoff = Retry::BUILT_IN.backoff(self.events.state.failures.saturating_add(2));
                let pause_ms = delay_ms.unwrap_or(u64::try_from(backoff.as_millis()).unwrap_or(u64::MAX));
                self.fail_attempt(error, pause_ms, attempts_max.unwrap_or(ATTEMPTS_MAX));
            }
            then if self.events.state.actor.is_some() => self.actor().end_turn(&then)?,
            then => self.workflow().leave(then, seen)?,
        }
        Ok(())
    }
}

/// `held` is the worker's lease, if it goes on.
fn committed(state: &State, held: Option<&Held>) -> Reply {
    let journal = state.workflow.as_ref().map(|workflow| (workflow.resolved, workflow.cancellation));
    let (resolved, cancellation) = journal.unwrap_or_default();
    Reply::Committed {
        status: state.status(),
        lease_until_ms: held.map(|held| held.lease.until_ms),
        resolved: held.map_or(resolved, |held| held.resolved),
        cancellation,
    }
}
