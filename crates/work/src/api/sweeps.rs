//! Changes of all tasks of a queue: `purge` and `retry-failed`.

use super::openapi::KeyHeader;
use crate::{
    dispatcher::{self, BeginSweep},
    queues::sweep::Kind,
    tasks::id::checked,
};
use axum::{
    Json,
    extract::Path,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use quorate_http::{
    Routes,
    change::{Change, OptionalChange},
    extract::Nothing,
    problem::Problem,
    reply, routes,
    time::rfc3339,
};
use serde::Serialize;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![purge, retry_failed]
}

/// A change of many tasks that is durable, and goes on in the background.
#[derive(Debug, Serialize, ToSchema)]
pub struct AcceptedSweep {
    #[schema(example = "mail")]
    pub queue: String,
    #[schema(format = DateTime)]
    pub accepted_at: String,
}

/// Cancel all scheduled and queued tasks of a queue.
///
/// None of them is leased after the answer. It leaves running tasks alone, and those that are enqueued or retried
/// later. The queue shows `purging` until all are cancelled, also through a failover. A shard does this for 4 queues at
/// a time, and the others wait.
#[utoipa::path(
    post, operation_id = "purge_queue", path = "/v1/queues/{queue}/purge", tag = "tasks",
    params(("queue" = String, Path, example = "mail"), KeyHeader),
    request_body(content = Option<Nothing>, example = json!({})),
    responses((status = 202, description = "The cancellation has begun", body = AcceptedSweep)),
)]
pub async fn purge(
    Path(name): Path<String>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    begin(name, Kind::Purge, change).await
}

/// Run all failed tasks of a queue again.
///
/// Each is retried once, as by `POST /v1/tasks/{id}/retry`; one that this would refuse stays failed. The queue shows
/// `retrying_failed` until the end, also through a failover. A shard does this for 4 queues at a time, and the others
/// wait.
#[utoipa::path(
    post, operation_id = "retry_failed_tasks", path = "/v1/queues/{queue}/retry-failed", tag = "tasks",
    params(("queue" = String, Path, example = "mail"), KeyHeader),
    request_body(content = Option<Nothing>, example = json!({})),
    responses((status = 202, description = "The retry has begun", body = AcceptedSweep)),
)]
pub async fn retry_failed(
    Path(name): Path<String>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    begin(name, Kind::RetryFailed, change).await
}

async fn begin(name: String, kind: Kind, change: Change<Nothing>) -> Result<Response, Problem> {
    change.conditions.refuse_version("a queue's tasks have no common version")?;
    let (api, queue) = (&change.api, checked("queue", name)?);
    let request = BeginSweep { queue: queue.clone(), kind, idempotency: change.ask_options().idempotency };
    let begun = dispatcher::begin_sweep(&api.cluster, request, api.options.write_timeout).await?;
    let accepted = AcceptedSweep { queue, accepted_at: rfc3339(begun.at_ms) };
    let mut response = (StatusCode::ACCEPTED, Json(accepted)).into_response();
    if begun.replayed {
        reply::mark_replayed(&mut response);
    }
    Ok(reply::with_receipt(response, begun.receipt))
}
