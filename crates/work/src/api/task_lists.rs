//! `GET /v1/tasks`.

use super::{
    expiry,
    openapi::{ConsistencyParam, PageParams, TaskFilters},
};
use crate::{
    dispatcher,
    tasks::{
        self, Status, Task, TaskView, id,
        rows::{ALL, QUEUE, QUEUE_STATUS, STATUS, queue_status},
    },
};
use axum::{Json, extract::State, http::Uri};
use quorate_entity::Place;
use quorate_http::{
    Api, Routes,
    extract::{Params, invalid},
    lists::{Asked, no_place},
    problem::Problem,
    reply::List,
    routes,
};
use quorate_runtime::cluster::{Consistency, Listing};
use std::time::Duration;

/// Maximum time for which a list waits for the counts of its queue.
const COUNTS_TIMEOUT: Duration = Duration::from_millis(500);
/// Number of a queue's tasks that a list may pass without a better way.
const PASSED_MAX: u64 = 2000;

pub fn routes() -> Routes {
    routes![list]
}

/// List tasks, newest first.
///
/// `queue` and `status` can be combined. Ended tasks are listed until they are deleted.
#[utoipa::path(
    get, operation_id = "list_queue_tasks", path = "/v1/tasks", tag = "tasks",
    params(TaskFilters, PageParams, ConsistencyParam),
    responses((status = 200, description = "A page of tasks", body = List<TaskView>)),
)]
pub async fn list(State(api): State<Api>, uri: Uri) -> Result<Json<List<TaskView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let asked = Asked::of(&mut params)?;
    let queue = params.take("queue")?;
    let status = params.choice("status", &Status::ALL.map(|status| (status.name(), status)))?;
    params.finish()?;
    if let Some(error) = queue.as_ref().and_then(|queue| id::check_queue("queue", queue)) {
        return Err(invalid("queue", error.detail));
    }
    let after = match &asked.starting_after {
        Some(id) => Some(place_of(&api, id).await?),
        None => None,
    };
    let listing = match (queue, status) {
        // In that list, queued tasks have another order.
        (Some(queue), Some(status)) if status != Status::Queued => {
            Listing::of(QUEUE_STATUS, queue_status(&queue, status))
        }
        (Some(queue), Some(Status::Queued)) if has_mostly_others(&api, &queue).await => {
            Listing::of(STATUS, Status::Queued.name()).and(QUEUE, queue)
        }
        // The list of a queue's tasks is usually shorter than that of a status.
        (Some(queue), Some(status)) => Listing::of(QUEUE, queue).and(STATUS, status.name()),
        (Some(queue), None) => Listing::of(QUEUE, queue),
        (None, Some(status)) => Listing::of(STATUS, status.name()),
        (None, None) => Listing::of(ALL, ""),
    };
    let view = |id: &str, state: &tasks::State, version| {
        let view = TaskView::at(id, state, version, state.shown_at_ms(&api.cluster))?;
        status.is_none_or(|status| status == view.status).then_some(view)
    };
    expiry::page::<Task, _>(&api, &asked, listing.after(after), view).await
}

/// True if the queue has many tasks and few of them are queued, as when its workers keep up.
async fn has_mostly_others(api: &Api, queue: &str) -> bool {
    dispatcher::activity(&api.cluster, queue, COUNTS_TIMEOUT).await.is_ok_and(|activity| {
        let all: u64 = Status::ALL.into_iter().map(|status| activity.backlog.count(status)).sum();
        all > PASSED_MAX && activity.backlog.count(Status::Queued) < all / 20
    })
}

/// The position of a task in the lists. It never changes.
async fn place_of(api: &Api, id: &str) -> Result<Place, Problem> {
    let unknown = || no_place(id, "task");
    if id::queue_of(id).is_none() {
        return Err(unknown());
    }
    let found = api.cluster.entity::<Task>(id).state(Consistency::Linearizable).await?;
    let spec = found.state.spec.ok_or_else(unknown)?;
    Ok(Place { order: u64::MAX - spec.sequence, id: id.to_owned() })
}
