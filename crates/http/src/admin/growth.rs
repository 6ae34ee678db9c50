//! The routes that reshard the cluster while it runs.

use crate::{
    api::{
        Api,
        change::Change,
        extract::Params,
        problem::{Code, Problem},
        schemas::ProblemResponse,
        time::rfc3339,
    },
    routes,
    routes::Routes,
};
use axum::{Json, extract::State, http::Uri};
use quorate_runtime::cluster::{GrowError, Growth, GrowthPlan, MemberNeeds, MoveStatus, MoveStep};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![growth, grow, cancel]
}

/// Begins resharding, or checks that it is possible.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"shards": 48, "dry_run": true}))]
pub struct SetGrowth {
    /// The number of shards after the resharding: a multiple of the present number.
    #[schema(minimum = 1, maximum = 1024)]
    shards: u16,
    /// `true` only checks the resharding. The response then has a `plan`.
    #[serde(default)]
    dry_run: bool,
}

/// The number of shards, and the state of resharding.
#[derive(Serialize, ToSchema)]
#[schema(as = Growth)]
pub struct GrowthView {
    /// Number of shards that serve requests.
    shards: u16,
    /// The resharding in progress. No value if there is none.
    #[serde(rename = "move")]
    #[schema(inline)]
    moving: Option<MoveView>,
    /// The reason why the last resharding was cancelled. It stays until the next resharding begins.
    cancelled: Option<String>,
    /// The needs of the resharding. Only the response to a dry run has this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline)]
    plan: Option<PlanView>,
}

/// A resharding in progress.
#[derive(Serialize, ToSchema)]
struct MoveView {
    /// Number of shards after the resharding.
    shards: u16,
    /// The time at which the resharding began.
    #[schema(format = DateTime)]
    began_at: String,
    #[schema(inline)]
    step: StepView,
    /// Number of attempts to switch to the new shards.
    attempts: u32,
    /// Number of rows that the scan of the old shards has copied. Later changes do not count.
    rows_copied: u64,
    /// A rough estimate of the rows to copy. `rows_copied` can exceed it.
    rows_estimated: Option<u64>,
    /// Number of log entries whose changes the new shards lack.
    backlog: u64,
    /// The reasons why the resharding waits, for people.
    problems: Vec<String>,
}

/// The step that a resharding has reached.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum StepView {
    Preparing,
    Copying,
    CatchingUp,
    Switching,
}

/// The needs of a resharding.
#[derive(Serialize, ToSchema)]
struct PlanView {
    /// Number of shards before the resharding.
    from: u16,
    /// Number of shards after the resharding.
    to: u16,
    /// Empty if the cluster has this number of shards, or if this resharding is in progress.
    members: Vec<NeedsView>,
}

/// The resources that a resharding needs on one member.
#[derive(Serialize, ToSchema)]
#[schema(as = MemberNeeds)]
struct NeedsView {
    #[schema(example = "berlin-4")]
    name: String,
    /// Number of replicas of new shards that the member gets.
    #[schema(value_type = u64)]
    replicas: usize,
    /// False if the member did not answer. Its disk and memory were then not checked.
    checked: bool,
    /// The free disk space that the resharding needs.
    disk_needed_bytes: u64,
    /// The member's free disk space. No value if it is unknown.
    disk_free_bytes: Option<u64>,
    /// The least `node.memory_max` that suffices during the resharding.
    memory_needed_bytes: u64,
    /// The member's `node.memory_max`. No value if it is unset or unknown.
    memory_max_bytes: Option<u64>,
}

/// Read the number of shards, and the progress of a resharding.
#[utoipa::path(
    get, operation_id = "read_growth", path = "/admin/v1/growth", tag = "administration",
    responses((status = 200, description = "The shards and the resharding", body = GrowthView))
)]
pub async fn growth(State(api): State<Api>, uri: Uri) -> Result<Json<GrowthView>, Problem> {
    Params::none(&uri)?;
    Ok(Json(api.cluster.growth().await?.into()))
}

/// Reshard the cluster to more shards while it runs.
///
/// Responds once the resharding has begun. The cluster then copies its data in the background, and switches to the new
/// shards with a short pause. At the switch, the feed's cursors get successors, and receipts become `forgotten`.
/// Repeating the request changes nothing, unless the resharding was cancelled: then it begins again. It is refused with
/// 409 during another resharding, and if a member lacks disk space or memory.
#[utoipa::path(
    put, operation_id = "grow", path = "/admin/v1/growth", tag = "administration",
    request_body = SetGrowth,
    responses(
        (status = 200, description = "Resharding has begun or ended, or the dry run has passed", body = GrowthView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn grow(change: Change<SetGrowth>) -> Result<Json<GrowthView>, Problem> {
    change.conditions.refuse_version("resharding has no version")?;
    let (api, SetGrowth { shards, dry_run }) = (change.api, change.value);
    if dry_run {
        let plan = api.cluster.plan_growth(shards).await?;
        let present = GrowthView::from(api.cluster.growth().await?);
        return Ok(Json(GrowthView { plan: Some(plan.into()), ..present }));
    }
    api.cluster.grow(shards).await?;
    read_after_change(&api).await
}

/// Cancel the resharding.
///
/// A resharding can be cancelled until its switch. The old shards stay as they are, and the nodes delete the copy.
/// Repeating the request changes nothing. Otherwise it is refused with 409 if no resharding is in progress.
#[utoipa::path(
    delete, operation_id = "cancel_growth", path = "/admin/v1/growth", tag = "administration",
    responses(
        (status = 200, description = "Resharding is cancelled", body = GrowthView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn cancel(State(api): State<Api>, uri: Uri) -> Result<Json<GrowthView>, Problem> {
    Params::none(&uri)?;
    api.cluster.cancel_growth().await?;
    read_after_change(&api).await
}

/// A failure here must not be a 503, which tells a client that nothing has happened.
async fn read_after_change(api: &Api) -> Result<Json<GrowthView>, Problem> {
    let present = api.cluster.growth().await.map_err(|error| {
        let detail = format!("the request was accepted, but the state of the resharding cannot be read: {error}");
        Problem::new(Code::OutcomeUnknown, detail).retry_after(1)
    })?;
    Ok(Json(present.into()))
}

impl From<Growth> for GrowthView {
    fn from(present: Growth) -> Self {
        let Growth { shards, moving, cancelled, .. } = present;
        Self { shards, moving: moving.map(MoveView::from), cancelled, plan: None }
    }
}

impl From<MoveStatus> for MoveView {
    fn from(status: MoveStatus) -> Self {
        let step = match status.step {
            MoveStep::Copying => StepView::Copying,
            MoveStep::CatchingUp => StepView::CatchingUp,
            MoveStep::Switching => StepView::Switching,
            _ => StepView::Preparing,
        };
        Self {
            shards: status.shards,
            began_at: rfc3339(status.began_at_ms),
            step,
            attempts: status.attempts,
            rows_copied: status.rows_copied,
            rows_estimated: status.rows_estimated,
            backlog: status.backlog,
            problems: status.problems,
        }
    }
}

impl From<GrowthPlan> for PlanView {
    fn from(plan: GrowthPlan) -> Self {
        Self { from: plan.from, to: plan.to, members: plan.members.into_iter().map(NeedsView::from).collect() }
    }
}

impl From<MemberNeeds> for NeedsView {
    fn from(needs: MemberNeeds) -> Self {
        Self {
            name: needs.name,
            replicas: needs.replicas,
            checked: needs.has_answered,
            disk_needed_bytes: needs.disk_needed_bytes,
            disk_free_bytes: needs.disk_free_bytes,
            memory_needed_bytes: needs.memory_needed_bytes,
            memory_max_bytes: needs.memory_max_bytes,
        }
    }
}

impl From<GrowError> for Problem {
    fn from(error: GrowError) -> Self {
        let detail = error.to_string();
        match error {
            GrowError::Unavailable(unavailable) => unavailable.into(),
            GrowError::NoMultiple { .. } => Self::field(Code::ValidationFailed, "shards", detail),
            GrowError::OldMembers(_) => Self::new(Code::Upgrading, detail).retry_after(5),
            _ => Self::new(Code::Conflict, detail),
        }
    }
}
