//! `/v1/queues`.

use super::{
    openapi::{ConsistencyParam, PageParams, ProblemResponse, WriteHeaders},
    queue_view::{QueueView, READ_ONLY},
};
use crate::{
    dispatcher,
    queues::{Command, Queue, Reply, Settings},
    tasks::{
        id::{checked, is_queue},
        request::lease_error,
    },
};
use axum::{
    Json,
    extract::{Path, State},
    http::{HeaderValue, StatusCode, Uri, header},
    response::Response,
};
use futures::future::try_join_all;
use quorate_http::{
    Api, Routes,
    change::Change,
    extract::{Params, parse},
    lists::{Asked, no_place},
    problem::{FieldError, Problem},
    reply::List,
    resource::{self, Get, Shown},
    routes,
};
use quorate_runtime::cluster::Consistency;
use serde_json::{Map, Value};
use std::time::Duration;

/// Maximum time for which a local read waits for the owner.
const LOCAL_TIMEOUT: Duration = Duration::from_millis(500);

pub fn routes() -> Routes {
    routes![put, read, list]
}

/// Configure a queue.
///
/// Settings that are left out get their defaults. A queue needs no configuration: it exists with the defaults. The
/// other members of a queue are ignored, so the answer to a read can be changed and sent back.
#[utoipa::path(
    put, operation_id = "put_queue", path = "/v1/queues/{queue}", tag = "tasks",
    params(("queue" = String, Path, example = "mail"), WriteHeaders),
    request_body = Settings,
    responses((status = 200, description = "The queue", body = QueueView)),
)]
pub async fn put(Path(name): Path<String>, change: Change<Map<String, Value>>) -> Result<Response, Problem> {
    let name = checked("queue", name)?;
    let change = change.try_map(settings)?;
    let shown = |reply| match reply {
        Reply::Settings(settings) => Some((StatusCode::OK, settings)),
        Reply::Leases(_) => None,
    };
    resource::write::<Queue>(&name, change.map(Command::Configure), shown, |_, never| match *never {}).await
}

fn settings(mut body: Map<String, Value>) -> Result<Settings, Problem> {
    body.retain(|member, _| !READ_ONLY.contains(&member.as_str()));
    let settings: Settings = parse(Value::Object(body).to_string().as_bytes())?;
    match settings.errors() {
        errors if errors.is_empty() => Ok(settings),
        errors => Err(Problem::validation(errors)),
    }
}

/// Read a queue: its settings, its numbers of tasks and its workers.
#[utoipa::path(
    get, operation_id = "read_queue", path = "/v1/queues/{queue}", tag = "tasks",
    params(("queue" = String, Path, example = "mail"), ConsistencyParam),
    responses(
        (status = 200, description = "The queue", body = QueueView),
        (status = 304, description = "The client has this version, and the queue shows no tasks and no workers"),
        (status = 422, response = ProblemResponse),
    )
)]
pub async fn read(Path(name): Path<String>, mut get: Get) -> Result<Response, Problem> {
    let (view, applied_index) = view(&get.api, &checked("queue", name)?, get.consistency).await?;
    if view.is_active() {
        get.ignore_cached();
    }
    let mut response = get.respond(&view, view.version, applied_index);
    // A cache would show old counts after a 304.
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

/// List the queues that have tasks, settings or workers, sorted by name.
///
/// The owners of all shards must answer, whatever `consistency` is.
#[utoipa::path(
    get, operation_id = "list_queues", path = "/v1/queues", tag = "tasks",
    params(PageParams, ConsistencyParam),
    responses((status = 200, description = "A page of queues", body = List<QueueView>)),
)]
pub async fn list(State(api): State<Api>, uri: Uri) -> Result<Json<List<QueueView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let Asked { limit, starting_after, consistency } = Asked::of(&mut params)?;
    params.finish()?;
    if let Some(name) = starting_after.as_ref().filter(|name| !is_queue(name)) {
        return Err(no_place(name, "queue"));
    }
    let names = dispatcher::queue_names(&api.cluster, starting_after, limit + 1, api.options.write_timeout).await?;
    let views = try_join_all(names.iter().take(limit).map(|name| view(&api, name, consistency))).await?;
    Ok(Json(List { data: views.into_iter().map(|(view, _)| view).collect(), has_more: names.len() > limit }))
}

/// A queue, and the log index at which its settings were read.
async fn view(api: &Api, name: &str, consistency: Consistency) -> Result<(QueueView, u64), Problem> {
    let found = api.cluster.entity::<Queue>(name).state(consistency).await?;
    let view = Queue::view(name, &found.state, found.version).unwrap_or_default();
    let activity = match consistency {
        Consistency::Local => dispatcher::activity(&api.cluster, name, LOCAL_TIMEOUT).await.ok(),
        _ => Some(dispatcher::activity(&api.cluster, name, api.options.write_timeout).await?),
    };
    Ok((activity.into_iter().fold(view, QueueView::with), found.applied_index))
}

impl Settings {
    fn errors(&self) -> Vec<FieldError> {
        let mut errors = self.retry.errors("retry.");
        let mut wrong =
            |field: &str, detail: &str| errors.push(FieldError { field: field.into(), detail: detail.into() });
        for (field, limit) in [("concurrency", self.concurrency), ("concurrency_per_key", self.concurrency_per_key)] {
            if limit.is_some_and(|limit| !(1..=100_000).contains(&limit)) {
                wrong(field, "must be from 1 to 100000; to stop a queue, use `paused`");
            }
        }
        if self.rate_per_second.is_some_and(|rate| !(0.000_001..=1_000_000.0).contains(&rate)) {
            wrong("rate_per_second", "must be from 0.000001 to 1000000; to stop a queue, use `paused`");
        }
        if self.retention.is_some_and(|retention| retention.ms > 366 * 24 * 3_600_000) {
            wrong("retention", "must be at most 366 days");
        }
        errors.extend(lease_error("lease", self.lease));
        errors
    }
}
