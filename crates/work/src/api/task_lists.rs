//! `GET /v1/tasks`.

use super::{
    expiry, name_in,
    openapi::{ConsistencyParam, PageParams, TaskFilters},
};
use crate::tasks::{
    self, Status, Task, TaskView, id,
    rows::{ALL, QUEUE, QUEUE_STATUS, STATUS, queue_status},
};
use axum::{Json, extract::State, http::Uri};
use quorate_entity::Place;
use quorate_http::{
    Api, Routes,
    extract::Params,
    lists::{Asked, no_place},
    problem::Problem,
    reply::List,
    routes,
};
use quorate_runtime::cluster::{Consistency, Listing};

pub fn routes() -> Routes {
    routes![list]
}

/// List tasks, newest first.
///
/// `queue` and `status` can be combined. Ended tasks are listed until they are deleted. A task whose deadline has just
/// passed is missing from the lists by `status` until the cluster has stored its failure. A list spends at most 5 s on
/// skipping expired tasks. The page is then shorter, or the status is 429 if it would be empty.
#[utoipa::path(
    get, operation_id = "list_queue_tasks", path = "/v1/tasks", tag = "tasks",
    params(TaskFilters, PageParams, ConsistencyParam),
    responses((status = 200, description = "A page of tasks", body = List<TaskView>)),
)]
pub async fn list(State(api): State<Api>, uri: Uri) -> Result<Json<List<TaskView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let asked = Asked::of(&mut params)?;
    let queue = name_in(&mut params, "queue")?;
    let status = params.choice("status", &Status::ALL.map(|status| (status.name(), status)))?;
    params.finish()?;
    let after = match &asked.starting_after {
        Some(id) => Some(place_of(&api, id).await?),
        None => None,
    };
    let listing = match (queue, status) {
        // In that list, queued tasks have another order.
        (Some(queue), Some(status)) if status != Status::Queued => {
            Listing::of(QUEUE_STATUS, queue_status(&queue, status))
        }
        (Some(queue), Some(status)) => Listing::of(QUEUE, queue).and(STATUS, status.name()),
        (Some(queue), None) => Listing::of(QUEUE, queue),
        (None, Some(status)) => Listing::of(STATUS, status.name()),
        (None, None) => Listing::of(ALL, ""),
    };
    let view = |id: &str, state: &tasks::State, version| {
        let view = TaskView::at(id, state, version, api.cluster.now_ms())?;
        status.is_none_or(|status| status == view.status).then_some(view)
    };
    expiry::page::<Task, _>(&api, &asked, listing.after(after), view).await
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
