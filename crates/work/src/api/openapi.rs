//! The OpenAPI description of this app's routes.

pub(crate) use quorate_http::openapi::{ConsistencyParam, KeyHeader, PageParams, ProblemResponse, WriteHeaders};

use utoipa::{IntoParams, OpenApi};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Quorate",
        description = "Tasks, workflows, actors, schedules and documents on a replicated cluster. Every node answers every request. \
            An acknowledged write is durable on a quorum. Errors are RFC 9457 problems; their codes are in docs/reference/errors.md.",
        license(name = "MIT OR Apache-2.0", identifier = "MIT OR Apache-2.0"),
    ),
    // Only a list inside of another schema has it, and utoipa does not collect it from there.
    components(schemas(super::documents::DocumentView)),
    tags(
        (name = "tasks", description = "Work for programs in any language, in queues"),
        (name = "workers", description = "How these programs get their work, and report it"),
        (name = "workflows", description = "Programs that take steps, wait and start children, and outlive their workers"),
        (name = "actors", description = "A state under a key, which takes one message at a time"),
        (name = "schedules", description = "Tasks at certain times"),
        (name = "documents", description = "JSON under a name"),
    ),
)]
pub(crate) struct Description;

/// The description of this app's routes.
pub fn description() -> utoipa::openapi::OpenApi {
    super::routes().describe(Description::openapi())
}

/// The header that asks to wait for the end of a task.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[allow(dead_code, reason = "it only describes")]
pub struct WaitHeader {
    /// Wait up to this many seconds (at most 30) until the task has ended.
    #[param(rename = "Prefer", example = "wait=30")]
    prefer: Option<String>,
}

/// The query parameter that sets the lifetime of a document.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[allow(dead_code, reason = "it only describes")]
pub struct TtlParam {
    /// Delete the document after this time. Without it, the document stays.
    #[param(inline, example = "24h")]
    ttl: Option<crate::duration::HumanDuration>,
}

/// Filters of the list of tasks.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[allow(dead_code, reason = "it only describes")]
pub struct TaskFilters {
    /// Only tasks of this queue.
    #[param(min_length = 1, max_length = 64, pattern = "^[A-Za-z0-9_.-]+$", example = "mail")]
    queue: Option<String>,
    /// Only tasks that currently have this status.
    #[param(inline)]
    status: Option<crate::tasks::Status>,
}
