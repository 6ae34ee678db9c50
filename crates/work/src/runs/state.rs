//! The state of a run: the part that workflows and actors share.

use super::{
    Json,
    id::RunType,
    journal::Workflow,
    limits::DELETED_KEPT_MS,
    mailbox::Actor,
    messages::{Event, Fact},
};
use crate::tasks::{End, Lease, state::PRIORITY_MAX};
use serde::{Deserialize, Serialize};
use std::{fmt, sync::Arc};
use utoipa::ToSchema;

/// A place begins with the rank of its priority, like that of a task.
const RANK_SHIFT: u32 = 60;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct State {
    pub kind: Arc<str>,
    pub phase: Phase,
    pub priority: u8,
    /// A random number that tells this run from earlier ones with its id. A restart changes it.
    pub instance: u64,
    /// The version of the code that began the journal, or that wrote the actor's state.
    pub code_version: Option<u32>,
    /// Number of attempts that have failed since the last progress.
    pub failures: u32,
    /// The limit of `failures` that a worker named last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts_max: Option<u32>,
    /// The error of the last failed attempt, of the block, or of the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Json>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed: Option<Closed>,
    pub created_at_ms: u64,
    pub updated_at_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workflow: Option<Box<Workflow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor: Option<Box<Actor>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Phase {
    /// Parked.
    #[default]
    Waiting,
    /// Until its start time, or until its next attempt.
    Delayed {
        until_ms: u64,
    },
    Ready {
        since_ms: u64,
    },
    Running(Held),
    Blocked,
    Ended {
        end: End,
        delete_at_ms: u64,
    },
    /// An actor without state and messages. It stays for a time, so that no caller gets the reply to another message.
    Deleted {
        erase_at_ms: u64,
    },
}

/// A lease, and its worker's use of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    pub lease: Lease,
    /// Each commit extends the lease by this time.
    pub lease_ms: u64,
    /// Names the request that got the lease.
    pub request: Option<u64>,
    /// The number of the last commit.
    pub commits: u32,
    /// [`Workflow::resolved`] after that commit. Its repeat gets no later news.
    #[serde(default)]
    pub resolved: u64,
}

/// The last commit that has ended a lease. Its worker may repeat it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Closed {
    pub token: u64,
    pub number: u32,
    pub is_refused: bool,
}

/// The status of a workflow or an actor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = RunStatus)]
#[non_exhaustive]
pub enum Status {
    /// It waits for a worker, for its start time, or for its next attempt.
    Queued,
    /// A worker has leased it.
    Running,
    /// It waits for a signal, a message, a time or a child.
    Waiting,
    /// It goes on only after `resume`.
    Blocked,
    /// The workflow has returned.
    Succeeded,
    /// The workflow has ended with an error.
    Failed,
    /// The workflow was cancelled.
    Cancelled,
}

impl Status {
    pub const ALL: [Self; 7] =
        [Self::Queued, Self::Running, Self::Waiting, Self::Blocked, Self::Succeeded, Self::Failed, Self::Cancelled];

    pub fn name(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Waiting => "waiting",
            Self::Blocked => "blocked",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }

    pub fn has_ended(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed | Self::Cancelled)
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl State {
    /// `None` before the first event.
    pub fn run_type(&self) -> Option<RunType> {
        self.workflow.as_ref().map(|_| RunType::Workflow).or(self.actor.as_ref().map(|_| RunType::Actor))
    }

    pub fn exists(&self) -> bool {
        self.run_type().is_some() && !matches!(self.phase, Phase::Deleted { .. })
    }

    pub fn status(&self) -> Status {
        match self.phase {
            Phase::Waiting | Phase::Deleted { .. } => Status::Waiting,
            Phase::Delayed { .. } | Phase::Ready { .. } => Status::Queued,
            Phase::Running(_) => Status::Running,
            Phase::Blocked => Status::Blocked,
            Phase::Ended { end: End::Succeeded, .. } => Status::Succeeded,
            Phase::Ended { end: End::Failed, .. } => Status::Failed,
            Phase::Ended { end: End::Cancelled, .. } => Status::Cancelled,
        }
    }

    pub fn running(&self) -> Option<&Held> {
        match &self.phase {
            Phase::Running(held) => Some(held),
            _ => None,
        }
    }

    /// The present lease, if it has this token and has not run out.
    pub fn held(&self, token: u64, now_ms: u64) -> Option<&Held> {
        self.running().filter(|held| held.lease.token == token && now_ms < held.lease.until_ms)
    }

    /// Its place among the runs that can be leased: the highest priority first, then the one that has waited longest.
    pub fn ready_place(&self) -> Option<u64> {
        match self.phase {
            Phase::Ready { since_ms } => {
                Some(u64::from(PRIORITY_MAX.saturating_sub(self.priority)) << RANK_SHIFT | since_ms)
            }
            _ => None,
        }
    }

    /// The next time at which the run goes on by itself.
    pub fn next_step_ms(&self) -> Option<u64> {
        let of_phase = match self.phase {
            Phase::Ended { .. } | Phase::Deleted { .. } => return None,
            Phase::Delayed { until_ms } => Some(until_ms),
            Phase::Waiting => self.actor.as_ref().and_then(|actor| actor.expires_at_ms),
            Phase::Ready { .. } | Phase::Running(_) | Phase::Blocked => None,
        };
        let of_workflow = self.workflow.as_ref().and_then(|workflow| workflow.due_at_ms());
        let of_actor = self.actor.as_ref().and_then(|actor| actor.next_timer()).map(|timer| timer.at_ms);
        [of_phase, of_workflow, of_actor].into_iter().flatten().min()
    }

    /// The next time at which the dispatcher must wake the run.
    pub fn due_at_ms(&self) -> Option<u64> {
        match &self.phase {
            Phase::Ended { delete_at_ms: at_ms, .. } | Phase::Deleted { erase_at_ms: at_ms } => Some(*at_ms),
            Phase::Running(held) => Some(held.lease.until_ms.min(self.next_step_ms().unwrap_or(u64::MAX))),
            _ => self.next_step_ms(),
        }
    }

    /// The part that lists and replies show. It has no input, no actor's state, and no more than the open entries.
    pub fn summary(&self, has_result: bool) -> Self {
        Self {
            kind: self.kind.clone(),
            phase: self.phase.clone(),
            error: self.error.clone(),
            closed: None,
            workflow: self.workflow.as_ref().map(|workflow| Box::new(workflow.summary(has_result))),
            actor: self.actor.as_ref().map(|actor| Box::new(actor.summary())),
            ..*self
        }
    }

    pub(super) fn apply(&mut self, event: &Event) {
        if let Some(workflow) = &mut self.workflow {
            workflow.apply(event);
        }
        if let Some(actor) = &mut self.actor {
            actor.apply(event);
        }
        self.apply_shared(&event.fact, event.at_ms);
        self.updated_at_ms = event.at_ms;
    }

    fn apply_shared(&mut self, fact: &Fact, at_ms: u64) {
        match fact {
            Fact::Started { kind, start, fingerprint, instance } => {
                *self = Self::created(kind, *instance, at_ms);
                (self.workflow, self.priority) = (Some(Box::new(Workflow::of(start, *fingerprint))), start.priority);
                self.queue(start.run_at_ms, at_ms);
            }
            Fact::ActorCreated { kind, instance } => {
                let actor = Some(self.actor.take().unwrap_or_default());
                *self = Self { actor, closed: self.closed.take(), ..Self::created(kind, *instance, at_ms) };
            }
            Fact::Queued { from_ms } => self.queue(*from_ms, at_ms),
            Fact::Leased { held, .. } => self.phase = Phase::Running(held.clone()),
            Fact::Renewed { until_ms } => {
                if let Phase::Running(held) = &mut self.phase {
                    held.lease.until_ms = *until_ms;
                }
            }
            Fact::Committed { number, code_version, ends_lease, is_refused } => {
                if self.workflow.is_some() {
                    self.code_version = self.code_version.or(*code_version);
                }
                let Phase::Running(held) = &mut self.phase else { return };
                held.lease.until_ms = at_ms.saturating_add(held.lease_ms);
                if let Some(number) = *number {
                    held.commits = number;
                    held.resolved = self.workflow.as_ref().map_or(0, |workflow| workflow.resolved);
                }
                if let (Some(number), true) = (*number, *ends_lease) {
                    self.closed = Some(Closed { token: held.lease.token, number, is_refused: *is_refused });
                }
            }
            Fact::Parked => {
                self.note_progress();
                self.phase = Phase::Waiting;
            }
            Fact::AttemptFailed { error, attempts_max } => {
                self.failures = self.failures.saturating_add(1);
                (self.error, self.attempts_max) = (Some(error.clone()), Some(*attempts_max));
            }
            Fact::Blocked { error } => (self.phase, self.error) = (Phase::Blocked, Some(error.clone())),
            Fact::Resumed => {
                self.note_progress();
                self.queue(0, at_ms);
            }
            Fact::Recorded { .. } => self.note_progress(),
            Fact::Resolved { .. } | Fact::RetryDue { .. } | Fact::Received { .. } if self.phase == Phase::Waiting => {
                self.queue(0, at_ms);
            }
            Fact::Ended { end, outcome, delete_at_ms } => {
                self.phase = Phase::Ended { end: *end, delete_at_ms: *delete_at_ms };
                self.error = outcome.clone().filter(|_| *end != End::Succeeded);
            }
            Fact::Restarted { instance, .. } => {
                self.note_progress();
                (self.instance, self.code_version) = (*instance, None);
                self.queue(0, at_ms);
            }
            Fact::Turned { state, .. } => {
                self.note_progress();
                self.code_version = state.as_ref().map(|(_, version)| *version).or(self.code_version);
            }
            Fact::Cleared { .. } => {
                self.note_progress();
                self.code_version = None;
                self.queue(0, at_ms);
                if self.phase == Phase::Waiting {
                    self.phase = Phase::Deleted { erase_at_ms: at_ms.saturating_add(DELETED_KEPT_MS) };
                }
            }
            Fact::Snapshot(state) => *self = State::clone(state),
            _ => {}
        }
    }

    fn created(kind: &Arc<str>, instance: u64, at_ms: u64) -> Self {
        Self { kind: kind.clone(), instance, created_at_ms: at_ms, ..Self::default() }
    }

    fn note_progress(&mut self) {
        (self.failures, self.error) = (0, None);
    }

    /// An actor without messages needs no worker.
    fn queue(&mut self, from_ms: u64, now_ms: u64) {
        self.phase = match &self.actor {
            Some(actor) if actor.waiting() == 0 => Phase::Waiting,
            _ if from_ms > now_ms => Phase::Delayed { until_ms: from_ms },
            _ => Phase::Ready { since_ms: now_ms },
        };
    }
}
