//! The route that holds the cluster, and ends the hold.

use super::jobs::TaskView;
use crate::{
    api::{
        change::Change,
        problem::{Code, Problem},
        schemas::ProblemResponse,
        time::{duration_ms, rfc3339},
    },
    routes,
    routes::Routes,
};
use axum::Json;
use quorate_runtime::cluster::{HOLD_WAIT_MAX, HoldError, HoldStatus};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use utoipa::ToSchema;

const WAIT_DEFAULT: Duration = Duration::from_secs(30);

pub fn routes() -> Routes {
    routes![hold]
}

/// Begins or ends a hold.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"held": false}))]
pub struct SetHold {
    /// `true` holds the cluster, and `false` ends the hold.
    held: bool,
    /// The time that jobs in progress get to end, up to `"10m"`.
    #[schema(default = "30s")]
    wait: Option<String>,
}

/// The hold after a request.
#[derive(Default, Serialize, ToSchema)]
#[schema(as = Hold)]
pub struct HoldView {
    held: bool,
    /// The time at which the hold began.
    #[schema(format = DateTime)]
    since: Option<String>,
    /// Number of jobs that did not end in time. They run again after the hold, with the same idempotency keys.
    #[schema(value_type = u64)]
    interrupted_count: usize,
    /// The first 100 of them.
    interrupted_jobs: Vec<TaskView>,
}

/// A hold, as one node sees it.
#[derive(Serialize, ToSchema)]
pub struct SeenHold {
    /// The time at which it began.
    #[schema(format = DateTime)]
    since: String,
    /// False while jobs in progress may end, and if only some shards are held.
    complete: bool,
}

impl From<HoldStatus> for SeenHold {
    fn from(hold: HoldStatus) -> Self {
        Self { since: rfc3339(hold.since_ms), complete: hold.is_complete }
    }
}

/// Hold the cluster, or end the hold.
///
/// A held cluster refuses writes with 503 `held`, and runs no timers, jobs or tells. Reads and backups go on. Responds
/// once every shard is held, and the jobs in progress have ended or were interrupted. The hold lasts through restarts,
/// and is not part of a backup. Repeating the request changes nothing.
#[utoipa::path(
    put, operation_id = "set_hold", path = "/admin/v1/hold", tag = "administration",
    request_body = SetHold,
    responses(
        (status = 200, description = "All shards are held, or none", body = HoldView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn hold(change: Change<SetHold>) -> Result<Json<HoldView>, Problem> {
    change.conditions.refuse_version("a hold has no version")?;
    let wait = change.value.wait.as_deref().map_or(Ok(WAIT_DEFAULT), parse_wait)?;
    if !change.value.held {
        change.api.cluster.end_hold().await?;
        return Ok(Json(HoldView::default()));
    }
    let held = change.api.cluster.hold(wait).await?;
    Ok(Json(HoldView {
        held: true,
        since: Some(rfc3339(held.since_ms)),
        interrupted_count: held.interrupted_count,
        interrupted_jobs: held.interrupted.into_iter().map(TaskView::from).collect(),
    }))
}

fn parse_wait(text: &str) -> Result<Duration, Problem> {
    let wait = duration_ms(text).map(Duration::from_millis).filter(|wait| *wait <= HOLD_WAIT_MAX);
    wait.ok_or_else(|| Problem::field(Code::ValidationFailed, "wait", r#"must be a duration from "0s" to "10m""#))
}

impl From<HoldError> for Problem {
    fn from(error: HoldError) -> Self {
        let detail = error.to_string();
        match error {
            HoldError::Unavailable(unavailable) => unavailable.into(),
            HoldError::OldMembers(_) => Self::new(Code::Upgrading, detail).retry_after(5),
            HoldError::InPart(_) => Self::new(Code::OutcomeUnknown, detail).retry_after(1),
            _ => Self::new(Code::Conflict, detail),
        }
    }
}
