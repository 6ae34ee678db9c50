//! A task as the API shows it.

use super::{Creation, NewTask, Phase, State, Status, Task, id::scheduled_for_ms, parent};
use crate::json::JsonText;
use quorate_http::{resource::Shown, time::rfc3339};
use serde::Serialize;
use utoipa::ToSchema;

/// A task for a worker outside the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = QueueTask)]
pub struct TaskView {
    /// Identifies the task. It contains the name of its queue.
    #[schema(example = "tsk_mail.6h303vaz912sekgbtnhkqjstc6")]
    pub id: String,
    /// The name of its queue.
    #[schema(example = "mail")]
    pub queue: String,
    /// `scheduled` until its start time, `queued` while it waits for an attempt, and `running` while it is leased. With
    /// any other status it has ended.
    #[schema(inline)]
    pub status: Status,
    /// The JSON that the task was enqueued with, for its worker.
    #[schema(value_type = Value)]
    pub payload: JsonText,
    /// The value that its worker returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Value, nullable = false)]
    pub result: Option<JsonText>,
    /// The text of the last failure, lost lease or hand-back. A later success keeps it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub last_error: Option<String>,
    /// Number of attempts that have started.
    pub attempts: u32,
    /// Maximum number of attempts, including the first.
    pub attempts_max: u32,
    /// From 0 to 9. Tasks with higher numbers come first.
    pub priority: u8,
    /// Until the task ends, its queue creates no other task with this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unique_key: Option<String>,
    /// The customer or tenant in whose turn it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub key: Option<String>,
    /// True while it waits after a worker has handed it back. `last_error` has the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub handed_back: Option<bool>,
    /// For a task of a schedule: the time that it stands for, or at which it was triggered.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub scheduled_for: Option<String>,
    /// The id of the workflow or the actor that gets its outcome. Such a task cannot be retried or deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "w:fulfil:ord_1", nullable = false)]
    pub parent_id: Option<String>,
    /// The entity whose job it does, as `TYPE/ID`. Such a task cannot be retried or deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub job_of: Option<String>,
    /// Earliest time of the next attempt, if it must wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub next_attempt_at: Option<String>,
    /// The time at which the task is given up if it has not ended. Absent if it has no deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub deadline_at: Option<String>,
    /// While it runs: the worker that has leased it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub worker: Option<String>,
    /// While it runs: the end of the lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub lease_until: Option<String>,
    /// The attempt that runs, or else the last one that counted. Absent before the first one, and for one that began
    /// during a rolling upgrade.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub last_attempt: Option<AttemptView>,
    /// Increases with every change. It is also the `ETag`.
    pub version: u64,
    /// The time at which the task was enqueued.
    #[schema(format = DateTime)]
    pub created_at: String,
    /// The time of its last change.
    #[schema(format = DateTime)]
    pub updated_at: String,
}

/// The worker and the times of an attempt at a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = TaskAttempt)]
pub struct AttemptView {
    /// As in its lease request; empty if it gave no name.
    pub worker: String,
    /// The time at which the worker leased the task.
    #[schema(format = DateTime)]
    pub started_at: String,
    /// The time of the worker's report, of the cancellation or of the end of the lease. Absent while it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub ended_at: Option<String>,
}

impl AttemptView {
    fn last_of(state: &State) -> Option<Self> {
        let (worker, started_at_ms, ended_at_ms) = match &state.phase {
            Phase::Running(lease) => (&lease.worker, state.later.started_at_ms?, None),
            _ => state
                .later
                .last_attempt
                .as_ref()
                .map(|last| (&last.worker, last.started_at_ms, Some(last.ended_at_ms)))?,
        };
        Some(Self { worker: worker.clone(), started_at: rfc3339(started_at_ms), ended_at: ended_at_ms.map(rfc3339) })
    }
}

impl Shown for Task {
    type View = TaskView;
    const NAMED: &'static str = "task";

    fn view(id: &str, state: &State, version: u64) -> Option<TaskView> {
        TaskView::of(id, state, version)
    }
}

impl TaskView {
    /// The task as it is at this time, also if it was not woken yet. `None` if it does not exist then.
    pub fn at(id: &str, stored: &State, version: u64, now_ms: u64) -> Option<Self> {
        let present = stored.at(now_ms);
        Self::of(id, &present.state, version + present.overdue.len() as u64).filter(|_| !present.has_expired)
    }

    /// `None` for a task that does not exist.
    pub fn of(id: &str, state: &State, version: u64) -> Option<Self> {
        let spec = state.spec.as_ref().filter(|_| !state.later.is_deleted)?;
        let lease = match &state.phase {
            Phase::Running(lease) => Some(lease),
            _ => None,
        };
        let next_attempt_at = match &state.phase {
            Phase::Waiting { until_ms } => Some(rfc3339(*until_ms)),
            _ => None,
        };
        let parent_id = spec.requested_by.as_deref().and_then(parent::run_of).map(str::to_owned);
        let job_of = if parent_id.is_none() { spec.requested_by.clone() } else { None };
        Some(Self {
            id: id.to_owned(),
            queue: spec.queue.clone(),
            status: state.status(),
            payload: spec.payload.clone(),
            result: state.result.clone(),
            last_error: state.last_error.clone(),
            attempts: state.attempts,
            attempts_max: spec.policy.retry.attempts_max,
            priority: spec.priority,
            unique_key: spec.unique_key.clone(),
            key: state.later.key.as_deref().map(str::to_owned),
            handed_back: (state.later.handed_back.is_some() && lease.is_none()).then_some(true),
            scheduled_for: scheduled_for_ms(id).map(rfc3339),
            parent_id,
            job_of,
            next_attempt_at,
            deadline_at: spec.deadline_ms.map(rfc3339),
            worker: lease.map(|lease| lease.worker.clone()),
            lease_until: lease.map(|lease| rfc3339(lease.until_ms)),
            last_attempt: AttemptView::last_of(state),
            version,
            created_at: rfc3339(spec.created_at_ms),
            updated_at: rfc3339(state.updated_at_ms),
        })
    }

    /// Leaves out all that a client or a worker has put into the task.
    pub(crate) fn redacted(self) -> Self {
        let payload = JsonText::from_checked("null");
        Self { payload, result: None, last_error: None, unique_key: None, key: None, ..self }
    }

    /// A task right after its creation, whatever has happened to it since.
    pub fn created(queue: &str, new: NewTask, creation: Creation) -> Self {
        let Creation { at_ms, run_at_ms, deadline_ms, attempts_max } = creation;
        let is_scheduled = run_at_ms > at_ms;
        Self {
            id: new.id,
            queue: queue.to_owned(),
            status: if is_scheduled { Status::Scheduled } else { Status::Queued },
            payload: new.payload,
            result: None,
            last_error: None,
            attempts: 0,
            attempts_max,
            priority: new.priority,
            unique_key: new.unique_key,
            key: new.extras.key.as_deref().map(str::to_owned),
            handed_back: None,
            scheduled_for: None,
            parent_id: None,
            job_of: None,
            next_attempt_at: is_scheduled.then(|| rfc3339(run_at_ms)),
            deadline_at: deadline_ms.map(rfc3339),
            worker: None,
            lease_until: None,
            last_attempt: None,
            version: 1,
            created_at: rfc3339(at_ms),
            updated_at: rfc3339(at_ms),
        }
    }
}
