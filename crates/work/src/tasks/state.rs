//! The state of a task.

use super::{Creation, Event, Fact, hooks};
use crate::json::JsonText;
use quorate_entity::{Retry, codec::Tail};
use serde::{Deserialize, Serialize};
use std::{fmt, sync::Arc};
use utoipa::ToSchema;

pub const PRIORITY_MAX: u8 = 9;

/// The state of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// `None` until the task is created.
    pub spec: Option<Spec>,
    /// Says if the task waits, is ready, runs or has ended.
    pub phase: Phase,
    /// Number of attempts that have started.
    pub attempts: u32,
    /// The value that its worker returned; `None` unless the task succeeded with one.
    pub result: Option<JsonText>,
    /// The text of the last failure, lost lease or hand-back. A later success keeps it.
    pub last_error: Option<String>,
    /// The token of the last lease that its worker ended. The worker may repeat that request.
    pub settled_token: Option<u64>,
    /// The time of its last event, in milliseconds since the epoch.
    pub updated_at_ms: u64,
    /// Must stay the last field, and a state the last part of whatever contains it.
    #[serde(default)]
    pub later: Tail<Later>,
}

/// The part of a state that format 2 does not have.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Later {
    /// Names a customer or tenant. The keys of a queue take turns.
    pub key: Option<Arc<str>>,
    /// Set from a hand-back until an attempt counts or the task ends.
    pub handed_back: Option<HandedBack>,
    /// True if a client has deleted the task. The rest of the state only recognises repeated requests.
    pub is_deleted: bool,
    /// While it runs: the start of the attempt, in milliseconds since the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at_ms: Option<u64>,
    /// The last attempt that has ended. A released or handed back one does not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_attempt: Option<Attempt>,
    /// The run that has started the task, and does not get its end. An erasure of that run reaches the task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detached_from: Option<Arc<str>>,
}

/// An attempt that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The name of the worker that had the lease.
    pub worker: String,
    /// The start of the lease, in milliseconds since the epoch.
    pub started_at_ms: u64,
    /// The time of the worker's report, of the cancellation or of the end of the lease, in milliseconds since the epoch.
    pub ended_at_ms: u64,
}

/// Workers have handed a task back because they cannot run it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandedBack {
    /// The time of the first hand-back.
    pub since_ms: u64,
    /// The time at which the task joins the end of its queue.
    pub until_ms: u64,
}

/// The data that a task is created with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spec {
    /// The name of its queue.
    pub queue: String,
    /// The JSON that the worker gets.
    pub payload: JsonText,
    /// From 0 to `PRIORITY_MAX`. Tasks with higher numbers come first.
    pub priority: u8,
    /// Sorts the tasks of a queue with the same priority, and all lists for clients.
    pub sequence: u64,
    /// Until the task ends, its queue creates no other task with this key.
    pub unique_key: Option<String>,
    /// Earliest time of the first attempt, in milliseconds since the epoch.
    pub run_at_ms: u64,
    /// The time at which the task is given up, in milliseconds since the epoch; `None` if it has no deadline.
    pub deadline_ms: Option<u64>,
    /// The rules for retries and retention, fixed at its creation.
    pub policy: Policy,
    /// The entity whose effect it is: see `crate::jobs::effects`.
    pub requested_by: Option<String>,
    /// The time of its creation, in milliseconds since the epoch. The entity sets it.
    pub created_at_ms: u64,
}

/// The rules for retries and for the end, from the task and its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// The number of attempts, and the pauses between them.
    pub retry: Retry,
    /// Time for which an ended task is kept.
    pub retention_ms: u64,
}

/// The stage of a task's life. Clients see a `Status` that follows from it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Phase {
    /// Until its start time, or until the next attempt.
    Waiting {
        /// The time at which it becomes ready, in milliseconds since the epoch.
        until_ms: u64,
    },
    /// A worker can lease it.
    #[default]
    Ready,
    /// A worker has this lease.
    Running(Lease),
    /// No further attempt starts, unless a failed task is retried.
    Ended(End),
}

/// A worker's right to run one attempt at a task, for a limited time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// Identifies the lease. The worker sends it with each command about the attempt.
    pub token: u64,
    /// The name of the worker that has the lease.
    pub worker: String,
    /// Number of this attempt, starting at 1.
    pub attempt: u32,
    /// The end of the lease, in milliseconds since the epoch.
    pub until_ms: u64,
}

/// The way in which a task ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum End {
    /// A worker completed it.
    Succeeded,
    /// It was given up.
    Failed,
    /// It was cancelled, alone or by a sweep. A deleted task has this end, too.
    Cancelled,
}

/// The status that clients see.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Status {
    /// The task waits for its start time.
    Scheduled,
    /// The task waits for a worker, or for the end of a pause between attempts.
    Queued,
    /// A worker has leased the task.
    Running,
    /// A worker has completed the task.
    Succeeded,
    /// The task was given up: no attempt or no time is left, or its worker asked for no retry.
    Failed,
    /// The task was cancelled before it ended.
    Cancelled,
}

impl Status {
    /// Every status, in the order of declaration.
    pub const ALL: [Self; 6] =
        [Self::Scheduled, Self::Queued, Self::Running, Self::Succeeded, Self::Failed, Self::Cancelled];

    /// The name in the API, such as `queued`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Scheduled => "scheduled",
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }

    /// True for `Succeeded`, `Failed` and `Cancelled`.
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
    /// The status that follows from the stored events. It ignores times that have passed since.
    pub fn status(&self) -> Status {
        match &self.phase {
            Phase::Waiting { .. } if self.attempts == 0 && self.later.handed_back.is_none() => Status::Scheduled,
            Phase::Waiting { .. } | Phase::Ready => Status::Queued,
            Phase::Running(_) => Status::Running,
            Phase::Ended(End::Succeeded) => Status::Succeeded,
            Phase::Ended(End::Failed) => Status::Failed,
            Phase::Ended(End::Cancelled) => Status::Cancelled,
        }
    }

    /// True if the worker with this token has ended its attempt, and no other attempt has started since.
    pub fn is_settled_by(&self, token: u64) -> bool {
        self.settled_token == Some(token)
    }

    /// The time at which an ended task is deleted.
    pub fn delete_at_ms(&self) -> u64 {
        let retention_ms = self.spec.as_ref().map_or(0, |spec| spec.policy.retention_ms);
        self.updated_at_ms.saturating_add(retention_ms)
    }

    /// Its place among the tasks that can be leased.
    pub fn ready_place(&self) -> Option<u64> {
        let spec = self.spec.as_ref().filter(|_| self.phase == Phase::Ready)?;
        Some(spec.place_at(self.later.handed_back.map_or(spec.sequence, |back| back.until_ms.saturating_mul(1000))))
    }

    /// For a queued task, the time from which it waits for a worker. That is in the future during the pause of a retry.
    pub(crate) fn queued_since_ms(&self) -> Option<u64> {
        match (&self.phase, self.later.handed_back) {
            _ if self.spec.is_none() || self.status() != Status::Queued => None,
            (_, Some(back)) => Some(back.since_ms),
            (Phase::Waiting { until_ms }, None) => Some(*until_ms),
            (_, None) => Some(self.updated_at_ms),
        }
    }

    /// True if the task has been scheduled or queued since before the sequence number `bound` was given. A task that
    /// ran then, or was retried later, is not cancelled.
    pub(crate) fn is_purged_by(&self, bound: u64) -> bool {
        let is_retried = self.attempts == 0 && self.last_error.is_some() && self.later.handed_back.is_none();
        let returned_at_ms = match is_retried {
            true => self.updated_at_ms,
            false => self.later.last_attempt.as_ref().map_or(0, |attempt| attempt.ended_at_ms),
        };
        matches!(self.phase, Phase::Waiting { .. } | Phase::Ready)
            && returned_at_ms.saturating_mul(1000) < bound
            && self.spec.as_ref().is_some_and(|spec| spec.sequence < bound)
    }

    /// True if the task failed before the sequence number `bound` was given. The task of a job is left out: it runs again
    /// only through the job's dead letter.
    pub(super) fn is_retried_by(&self, bound: u64) -> bool {
        self.phase == Phase::Ended(End::Failed)
            && self.updated_at_ms.saturating_mul(1000) < bound
            && self.spec.as_ref().is_some_and(|spec| spec.requested_by.is_none())
    }

    /// The time at which the task changes by itself, if nothing else changes it before.
    pub fn due_at_ms(&self) -> Option<u64> {
        let deadline_ms = self.spec.as_ref().and_then(|spec| spec.deadline_ms);
        match &self.phase {
            Phase::Waiting { until_ms } => {
                Some(deadline_ms.map_or(*until_ms, |deadline_ms| deadline_ms.min(*until_ms)))
            }
            Phase::Ready => deadline_ms,
            Phase::Running(lease) => Some(lease.until_ms),
            Phase::Ended(_) => Some(self.delete_at_ms()),
        }
    }

    pub(super) fn apply(&mut self, event: &Event) {
        self.updated_at_ms = event.at_ms;
        self.track_attempt(event);
        match &event.fact {
            Fact::Created(spec) => self.create(spec, event.at_ms),
            Fact::CreatedWithKey { spec, key } => {
                self.create(spec, event.at_ms);
                self.later.key = Some(key.clone());
            }
            Fact::CreatedDetached { spec, key, parent } => {
                self.create(spec, event.at_ms);
                self.later.key.clone_from(key);
                self.later.detached_from = Some(parent.clone());
            }
            Fact::Queued => self.phase = Phase::Ready,
            Fact::Leased(lease) | Fact::Started(lease) => {
                self.attempts = lease.attempt;
                self.phase = Phase::Running(lease.clone());
            }
            Fact::Extended { until_ms } => self.extend(*until_ms),
            Fact::ExtendedWithHooks { until_ms, payload } => {
                self.extend(*until_ms);
                if let Some(spec) = &mut self.spec {
                    spec.payload = payload.clone();
                    spec.retain_for_hooks();
                }
            }
            Fact::AttemptFailed { error, retry_at_ms } => {
                self.settle();
                self.last_error = Some(error.clone());
                self.phase = match *retry_at_ms > event.at_ms {
                    true => Phase::Waiting { until_ms: *retry_at_ms },
                    false => Phase::Ready,
                };
            }
            Fact::LeaseLost { error } => {
                self.last_error = Some(error.clone());
                self.phase = Phase::Ready;
            }
            Fact::Released => {
                self.attempts = self.attempts.saturating_sub(1);
                self.phase = Phase::Ready;
            }
            Fact::Succeeded { result } => {
                self.settle();
                self.result.clone_from(result);
                self.phase = Phase::Ended(End::Succeeded);
            }
            Fact::Failed { error } => {
                self.settle();
                self.last_error = Some(error.clone());
                self.phase = Phase::Ended(End::Failed);
            }
            Fact::Cancelled => self.phase = Phase::Ended(End::Cancelled),
            Fact::Retried { deadline_ms } => {
                (self.attempts, self.settled_token, self.phase) = (0, None, Phase::Ready);
                if let Some(spec) = &mut self.spec {
                    spec.deadline_ms = *deadline_ms;
                }
            }
            Fact::HandedBack { reason, until_ms } => {
                let since_ms = self.later.handed_back.map_or(event.at_ms, |back| back.since_ms);
                self.later.handed_back = Some(HandedBack { since_ms, until_ms: *until_ms });
                self.attempts = self.attempts.saturating_sub(1);
                self.last_error = Some(reason.clone());
                self.phase = Phase::Waiting { until_ms: *until_ms };
            }
            Fact::Deleted { spec, completed_by } => {
                *self = Self {
                    spec: Some((**spec).clone()),
                    phase: Phase::Ended(End::Cancelled),
                    settled_token: *completed_by,
                    updated_at_ms: event.at_ms,
                    later: Tail(Later { is_deleted: true, ..Later::default() }),
                    ..Self::default()
                };
            }
        }
        if matches!(event.fact, Fact::AttemptFailed { .. } | Fact::LeaseLost { .. }) || self.status().has_ended() {
            self.later.handed_back = None;
        }
    }

    /// Notes the start and the end of an attempt. The phase must still be the one before the event.
    fn track_attempt(&mut self, event: &Event) {
        match (&event.fact, &self.phase) {
            (Fact::Started(_), _) => self.later.started_at_ms = Some(event.at_ms),
            (Fact::Extended { .. } | Fact::ExtendedWithHooks { .. }, _) => {}
            (Fact::Released | Fact::HandedBack { .. }, _) => self.later.started_at_ms = None,
            (_, Phase::Running(Lease { worker, .. })) => {
                let ended = |started_at_ms| Attempt { worker: worker.clone(), started_at_ms, ended_at_ms: event.at_ms };
                self.later.last_attempt = self.later.started_at_ms.take().map(ended);
            }
            _ => {}
        }
    }

    fn create(&mut self, spec: &Spec, at_ms: u64) {
        self.phase = if spec.run_at_ms > at_ms { Phase::Waiting { until_ms: spec.run_at_ms } } else { Phase::Ready };
        self.spec = Some(spec.clone());
    }

    fn extend(&mut self, until_ms: u64) {
        if let Phase::Running(lease) = &mut self.phase {
            lease.until_ms = until_ms;
        }
    }

    fn settle(&mut self) {
        if let Phase::Running(lease) = &self.phase {
            self.settled_token = Some(lease.token);
        }
    }
}

/// Bits of a place in a queue that hold the sequence number. It counts microseconds, and so fits for 36,000 years.
const SEQUENCE_BITS: u32 = 60;

/// The rank of a place in a queue: 0 for the highest priority.
pub fn rank_of(place: u64) -> usize {
    (place >> SEQUENCE_BITS) as usize
}

impl Spec {
    /// The values that were chosen at the creation, for the reply.
    pub fn creation(&self) -> Creation {
        Creation {
            at_ms: self.created_at_ms,
            run_at_ms: self.run_at_ms,
            deadline_ms: self.deadline_ms,
            attempts_max: self.policy.retry.attempts_max,
        }
    }

    pub(super) fn retain_for_hooks(&mut self) {
        self.policy.retention_ms = self.policy.retention_ms.max(hooks::RETENTION_MIN_MS);
    }

    /// The place in the queue: the highest priority first, then the oldest task.
    pub(crate) fn place(&self) -> u64 {
        self.place_at(self.sequence)
    }

    fn place_at(&self, sequence: u64) -> u64 {
        let priority = u64::from(PRIORITY_MAX.saturating_sub(self.priority));
        priority << SEQUENCE_BITS | (sequence & ((1 << SEQUENCE_BITS) - 1))
    }
}
