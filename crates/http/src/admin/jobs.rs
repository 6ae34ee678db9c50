//! Routes for operators: waiting jobs and dead letters.

use crate::{
    api::{
        Api,
        change::{Change, OptionalChange},
        extract::{Nothing, Params, invalid},
        problem::Problem,
        reply::{self, List},
        schemas::{KeyHeader, PageParams, ProblemResponse},
        time::rfc3339,
    },
    routes,
    routes::Routes,
};
use axum::{
    Json,
    extract::{Path, State},
    http::Uri,
    response::{IntoResponse, Response},
};
use quorate_entity::EntityKey;
use quorate_runtime::cluster::{
    DeadEffect, DeadLetterStatus, EffectId, Idempotency, Page, ResolveError, Resolved, TaskState, TaskStatus,
};
use serde::Serialize;
use utoipa::ToSchema;

const TASK: &str = "task_";
const LETTER: &str = "dl_";
const LIMIT_DEFAULT: u64 = 20;

pub fn routes() -> Routes {
    routes![jobs, dead_letters, dead_letter, retry, discard]
}

/// A job that has not ended.
#[derive(Serialize, ToSchema)]
#[schema(as = Task)]
pub struct TaskView {
    #[schema(example = "task_3_17")]
    id: String,
    #[schema(example = "send-email")]
    handler: String,
    /// Chosen by the entity.
    tag: String,
    /// The entity that requested the job.
    entity: EntityKey,
    #[schema(inline)]
    state: TaskState,
    /// Number of attempts that failed.
    attempts: u32,
    attempts_max: u32,
    /// The earliest time of the next attempt; `null`: at once.
    #[schema(format = DateTime)]
    next_attempt_at: Option<String>,
    /// The time at which the job is given up.
    #[schema(format = DateTime)]
    deadline_at: Option<String>,
    #[schema(value_type = Option<String>, format = DateTime)]
    queued_at: String,
    last_error: Option<String>,
}

impl From<TaskStatus> for TaskView {
    fn from(task: TaskStatus) -> Self {
        Self {
            id: format!("{TASK}{}", task.id),
            handler: task.handler,
            tag: task.tag,
            entity: task.entity,
            state: task.state,
            attempts: task.attempts,
            attempts_max: task.attempts_max,
            next_attempt_at: task.next_attempt_at_ms.map(rfc3339),
            deadline_at: task.deadline_at_ms.map(rfc3339),
            queued_at: rfc3339(task.queued_at_ms),
            last_error: task.last_error,
        }
    }
}

/// A job that was given up, or a tell: a message to another entity.
#[derive(Serialize, ToSchema)]
#[schema(as = DeadLetter)]
pub struct DeadLetterView {
    #[schema(example = "dl_3_17")]
    id: String,
    #[schema(inline)]
    kind: DeadLetterKind,
    /// The entity that requested the job or sent the tell.
    entity: EntityKey,
    /// For a job.
    #[schema(example = "send-email")]
    handler: Option<String>,
    /// For a job.
    tag: Option<String>,
    /// For a job.
    attempts: Option<u32>,
    /// For a tell: the entity that did not accept it.
    to: Option<EntityKey>,
    #[schema(value_type = u64)]
    payload_bytes: usize,
    error: String,
    #[schema(value_type = Option<String>, format = DateTime)]
    given_up_at: String,
    /// The payload of the job, or the command of the tell. Only in the response for a single dead letter.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_hex: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum DeadLetterKind {
    Task,
    Tell,
}

#[derive(Serialize, ToSchema)]
pub struct ResolvedLetter {
    #[schema(example = "dl_3_17")]
    id: String,
    /// `retried` or `discarded`.
    #[schema(example = "retried")]
    resolution: &'static str,
}

impl From<DeadLetterStatus> for DeadLetterView {
    fn from(letter: DeadLetterStatus) -> Self {
        let (kind, handler, tag, attempts, to, payload_bytes) = match letter.what {
            DeadEffect::Task { handler, tag, attempts, payload_bytes } => {
                (DeadLetterKind::Task, Some(handler), Some(tag), Some(attempts), None, payload_bytes)
            }
            DeadEffect::Tell { to, command_bytes } => (DeadLetterKind::Tell, None, None, None, Some(to), command_bytes),
        };
        let (id, given_up_at) = (format!("{LETTER}{}", letter.id), rfc3339(letter.at_ms));
        let (entity, error) = (letter.entity, letter.error);
        Self { id, kind, entity, handler, tag, attempts, to, payload_bytes, error, given_up_at, payload_hex: None }
    }
}

/// List the jobs that have not ended: scheduled, queued, running or retrying.
///
/// Sorted by id, from the owners of all shards.
#[utoipa::path(
    get, operation_id = "list_jobs", path = "/admin/v1/jobs", tag = "administration", params(PageParams),
    responses(
        (status = 200, description = "A page of jobs", body = List<TaskView>),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn jobs(State(api): State<Api>, uri: Uri) -> Result<Json<List<TaskView>>, Problem> {
    let (after, limit) = page_params(&uri, TASK)?;
    Ok(page(api.cluster.tasks(after, limit).await?))
}

/// List the dead letters: jobs and messages to entities that were given up.
///
/// Sorted by id, from the owners of all shards.
#[utoipa::path(
    get, operation_id = "list_dead_letters", path = "/admin/v1/dead-letters", tag = "administration",
    params(PageParams),
    responses(
        (status = 200, description = "A page of dead letters", body = List<DeadLetterView>),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn dead_letters(State(api): State<Api>, uri: Uri) -> Result<Json<List<DeadLetterView>>, Problem> {
    let (after, limit) = page_params(&uri, LETTER)?;
    Ok(page(api.cluster.dead_letters(after, limit).await?))
}

/// Read a dead letter, with its payload.
#[utoipa::path(
    get, operation_id = "read_dead_letter", path = "/admin/v1/dead-letters/{id}", tag = "administration",
    params(("id" = String, Path, example = "dl_3_17")),
    responses(
        (status = 200, description = "The dead letter", body = DeadLetterView),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn dead_letter(
    State(api): State<Api>,
    Path(id): Path<String>,
    uri: Uri,
) -> Result<Json<DeadLetterView>, Problem> {
    Params::none(&uri)?;
    let found = api.cluster.dead_letter(letter_id(&id)?).await?;
    let (status, payload) = found.ok_or_else(|| no_letter(&id))?;
    let payload_hex = payload.iter().map(|byte| format!("{byte:02x}")).collect();
    Ok(Json(DeadLetterView { payload_hex: Some(payload_hex), ..status.into() }))
}

/// Retry a dead letter.
///
/// It leaves the list, and gets all its attempts and its full time again. The handler of a job gets the
/// same idempotency key as before. If it fails again, there is a new dead letter.
#[utoipa::path(
    post, operation_id = "retry_dead_letter", path = "/admin/v1/dead-letters/{id}/retry", tag = "administration",
    params(("id" = String, Path, example = "dl_3_17"), KeyHeader),
    request_body(content = Option<Nothing>, example = json!({})),
    responses(
        (status = 200, description = "It is on its way again", body = ResolvedLetter),
    )
)]
pub async fn retry(
    Path(id): Path<String>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let (letter, idempotency) = resolving(&id, &change)?;
    answer(&id, "retried", change.api.cluster.retry_dead_letter(letter, idempotency).await)
}

/// Discard a dead letter permanently.
#[utoipa::path(
    post, operation_id = "discard_dead_letter", path = "/admin/v1/dead-letters/{id}/discard", tag = "administration",
    params(("id" = String, Path, example = "dl_3_17"), KeyHeader),
    request_body(content = Option<Nothing>, example = json!({})),
    responses(
        (status = 200, description = "It is gone", body = ResolvedLetter),
    )
)]
pub async fn discard(
    Path(id): Path<String>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let (letter, idempotency) = resolving(&id, &change)?;
    answer(&id, "discarded", change.api.cluster.discard_dead_letter(letter, idempotency).await)
}

/// The common preparation of both changes.
fn resolving(id: &str, change: &Change<Nothing>) -> Result<(EffectId, Option<Idempotency>), Problem> {
    change.conditions.refuse_version("a dead letter has no version")?;
    Ok((letter_id(id)?, change.ask_options().idempotency))
}

fn answer(id: &str, resolution: &'static str, resolved: Result<Resolved, ResolveError>) -> Result<Response, Problem> {
    let resolved = resolved.map_err(|error| match error {
        ResolveError::NotFound(_) => no_letter(id),
        ResolveError::IdempotencyKeyReused => Problem::key_reused(),
        ResolveError::Unavailable(unavailable) => unavailable.into(),
        other => Problem::unmapped(&other),
    })?;
    let mut response = Json(ResolvedLetter { id: id.to_owned(), resolution }).into_response();
    if resolved.replayed {
        reply::mark_replayed(&mut response);
    }
    Ok(response)
}

fn page<T, V: From<T>>(page: Page<T>) -> Json<List<V>> {
    Json(List { data: page.data.into_iter().map(V::from).collect(), has_more: page.has_more })
}

fn page_params(uri: &Uri, prefix: &str) -> Result<(Option<EffectId>, usize), Problem> {
    let mut params = Params::of(uri)?;
    let limit = params.number("limit", 1..=100)?.unwrap_or(LIMIT_DEFAULT);
    let after = params.take("starting_after")?;
    params.finish()?;
    let after = after.map(|id| {
        let bad = || invalid("starting_after", format!("`{id}` is no id of this list; send that of the last one seen"));
        parse(prefix, &id).ok_or_else(bad)
    });
    Ok((after.transpose()?, usize::try_from(limit).unwrap_or(usize::MAX)))
}

fn parse(prefix: &str, id: &str) -> Option<EffectId> {
    id.strip_prefix(prefix)?.parse().ok()
}

fn letter_id(id: &str) -> Result<EffectId, Problem> {
    parse(LETTER, id).ok_or_else(|| no_letter(id))
}

fn no_letter(id: &str) -> Problem {
    Problem::not_found("dead letter", &id.chars().take(64).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::problem::Code;
    use quorate_entity::ShardId;
    use serde_json::json;

    fn entity() -> EntityKey {
        EntityKey::new("guest", "ada").expect("a valid id")
    }

    fn id() -> EffectId {
        EffectId { shard: ShardId(3), number: 17 }
    }

    #[test]
    fn tasks_and_dead_letters_are_shown_with_their_ids() {
        let task = TaskStatus {
            id: id(),
            handler: "send-email".into(),
            tag: "welcome".into(),
            entity: entity(),
            state: TaskState::Retrying,
            attempts: 2,
            attempts_max: 10,
            next_attempt_at_ms: Some(1),
            deadline_at_ms: None,
            queued_at_ms: 0,
            last_error: None,
        };
        let shown = serde_json::to_value(TaskView::from(task)).expect("JSON");
        assert_eq!((&shown["id"], &shown["state"]), (&json!("task_3_17"), &json!("retrying")));
        assert_eq!(shown["next_attempt_at"], "1970-01-01T00:00:00.001Z");
        let effects = [
            DeadEffect::Task { handler: "send-email".into(), tag: "welcome".into(), attempts: 10, payload_bytes: 4 },
            DeadEffect::Tell { to: entity(), command_bytes: 4 },
        ];
        for what in effects {
            let letter = DeadLetterStatus { id: id(), entity: entity(), what, error: "no".into(), at_ms: 1 };
            assert_eq!(DeadLetterView::from(letter).id, "dl_3_17");
        }
    }

    #[test]
    fn a_cursor_of_another_list_is_refused_by_name() {
        let params = |uri: &'static str| page_params(&Uri::from_static(uri), LETTER);
        assert_eq!(params("/x?starting_after=dl_3_17&limit=7").expect("valid"), (Some(id()), 7));
        assert_eq!(params("/x").expect("valid"), (None, 20));
        for bad in ["/x?starting_after=task_3_17", "/x?starting_after=3_17", "/x?starting_after=dl_03_17"] {
            let problem = params(bad).expect_err("refused");
            assert_eq!((problem.code, problem.errors[0].field.as_str()), (Code::InvalidParameter, "starting_after"));
        }
    }

    #[test]
    fn an_id_that_names_nothing_is_not_found() {
        assert_eq!(letter_id("dl_3_17").ok(), Some(id()));
        for bad in ["", "x", "dl_", "task_3_17", "dl_3"] {
            assert_eq!(letter_id(bad).expect_err("names nothing").code, Code::NotFound, "{bad}");
        }
    }
}
