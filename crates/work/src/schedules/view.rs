//! A schedule as the API shows it.

use super::{Missed, Schedule, State, Timing};
use crate::{duration::HumanDuration, tasks::request::EnqueueTask};
use quorate_http::{resource::Shown, time::rfc3339};
use serde::Serialize;
use utoipa::ToSchema;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = Schedule)]
pub struct ScheduleView {
    #[schema(example = "daily-report")]
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cron: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub timezone: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub every: Option<HumanDuration>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub at: Option<String>,
    #[schema(inline)]
    pub missed: Missed,
    pub task: EnqueueTask,
    pub paused: bool,
    /// Absent while it is paused, and after its last time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub next_run_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub last_run_at: Option<String>,
    /// The task of the last time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub last_task_id: Option<String>,
    pub version: u64,
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub updated_at: String,
}

impl Shown for Schedule {
    type View = ScheduleView;
    const NAMED: &'static str = "schedule";

    fn view(id: &str, state: &State, version: u64) -> Option<ScheduleView> {
        ScheduleView::of(id, state, version)
    }
}

impl ScheduleView {
    /// `None` for a schedule that does not exist at this time.
    pub fn at(name: &str, state: &State, version: u64, now_ms: u64) -> Option<Self> {
        Self::of(name, state, version).filter(|_| !state.has_expired(now_ms))
    }

    /// `None` for a schedule that does not exist.
    pub fn of(name: &str, state: &State, version: u64) -> Option<Self> {
        let plan = state.plan.clone()?;
        let (mut cron, mut timezone, mut every, mut at) = (None, None, None, None);
        match plan.timing {
            Timing::Cron { expression, timezone: zone } => (cron, timezone) = (Some(expression), Some(zone)),
            Timing::Every { interval_ms, .. } => every = Some(HumanDuration { ms: interval_ms }),
            Timing::At { at_ms } => at = Some(rfc3339(at_ms)),
        }
        Some(Self {
            name: name.to_owned(),
            cron,
            timezone,
            every,
            at,
            missed: plan.missed,
            task: plan.task,
            paused: state.paused,
            next_run_at: state.next_at_ms.map(rfc3339),
            last_run_at: state.last.as_ref().map(|last| rfc3339(last.at_ms)),
            last_task_id: state.last.as_ref().map(|last| last.task.clone()),
            version,
            created_at: rfc3339(state.created_at_ms),
            updated_at: rfc3339(state.updated_at_ms),
        })
    }
}
