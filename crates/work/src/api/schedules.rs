//! `/v1/schedules`.

use super::{
    expiry, name_in,
    openapi::{ConsistencyParam, PageParams, ProblemResponse, WriteHeaders},
};
use crate::{
    schedules::{self, ALL, Command, Rejection, Reply, Schedule, request::PutSchedule, view::ScheduleView},
    tasks::{Task, id},
};
use axum::{
    Json,
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::Response,
};
use quorate_entity::Place;
use quorate_http::{
    __private::{Area, Rights},
    Api, Routes,
    change::{Change, OptionalChange},
    extract::{Nothing, Params},
    lists::{Asked, no_place},
    problem::{Code, Problem},
    reply::{self, List},
    resource::{self, Get},
    routes,
};
use quorate_runtime::cluster::{Consistency, Listing};
use serde::Serialize;
use std::time::Duration;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![put, read, list, delete, pause, resume, trigger]
}

/// The longest wait for the task of a triggered schedule.
const TASK_WAIT: Duration = Duration::from_secs(2);

#[derive(Debug, Serialize, ToSchema)]
pub struct DeletedSchedule {
    #[schema(example = "daily-report")]
    pub name: String,
    /// Always true.
    pub deleted: bool,
}

/// Schedules are named like queues.
fn checked(name: String) -> Result<String, Problem> {
    id::checked("name", name)
}

/// Create or replace a schedule.
///
/// Each of its times enqueues one task. The same body again changes nothing.
#[utoipa::path(
    put, operation_id = "put_schedule", path = "/v1/schedules/{name}", tag = "schedules",
    params(("name" = String, Path, example = "daily-report"), WriteHeaders),
    request_body = PutSchedule,
    responses(
        (status = 200, description = "The schedule was replaced", body = ScheduleView),
        (status = 201, description = "The schedule was created", body = ScheduleView),
    )
)]
pub async fn put(Path(name): Path<String>, rights: Rights, change: Change<PutSchedule>) -> Result<Response, Problem> {
    rights.require(Area::Queues, &change.value.task.queue)?;
    let now_ms = change.api.cluster.now_ms();
    let put = |schedule: PutSchedule| schedule.into_plan(now_ms).map(|plan| Command::Put(Box::new(plan)));
    write(&checked(name)?, &rights, change.try_map(put)?).await
}

/// A schedule belongs to the queue of its task.
fn require_plan(rights: &Rights, schedule: &schedules::State) -> Result<(), Problem> {
    schedule.plan.as_ref().map_or(Ok(()), |plan| rights.require(Area::Queues, &plan.task.queue))
}

async fn require_stored(rights: &Rights, api: &Api, name: &str) -> Result<(), Problem> {
    if !rights.is_limited() {
        return Ok(());
    }
    require_plan(rights, &api.cluster.entity::<Schedule>(name).state(Consistency::Linearizable).await?.state)
}

async fn write(name: &str, rights: &Rights, mut change: Change<Command>) -> Result<Response, Problem> {
    require_stored(rights, &change.api, name).await?;
    // An earlier schedule with this name may have had another queue.
    change.conditions.key = change.conditions.key.map(|key| rights.own_key(key));
    let shown = |reply| match reply {
        Reply::Created(state) => Some((StatusCode::CREATED, *state)),
        Reply::Is(state) => Some((StatusCode::OK, *state)),
        Reply::Deleted => None,
    };
    expiry::wake_for_condition::<Schedule>(&change.api, &change.headers, name, Command::Due).await?;
    resource::write::<Schedule>(name, change, shown, rejected).await
}

fn rejected(name: &str, reason: &Rejection) -> Problem {
    match reason {
        Rejection::NotFound => Problem::not_found("schedule", name),
        Rejection::Past => Problem::field(Code::ValidationFailed, "at", "has passed; send a time to come"),
    }
}

/// Read a schedule.
#[utoipa::path(
    get, operation_id = "read_schedule", path = "/v1/schedules/{name}", tag = "schedules",
    params(("name" = String, Path, example = "daily-report"), ConsistencyParam),
    responses(
        (status = 200, description = "The schedule", body = ScheduleView),
        (status = 304, description = "The client has this version"),
        (status = 422, response = ProblemResponse),
    )
)]
pub async fn read(Path(name): Path<String>, rights: Rights, get: Get) -> Result<Response, Problem> {
    let name = checked(name)?;
    let found = get.api.cluster.entity::<Schedule>(name.as_str()).state(get.consistency).await?;
    require_plan(&rights, &found.state)?;
    let view = ScheduleView::at(&name, &found.state, found.version, get.api.cluster.now_ms());
    let view = view.ok_or_else(|| Problem::not_found("schedule", &name))?;
    Ok(get.respond(&view, found.version, found.applied_index))
}

/// List schedules, sorted by name.
#[utoipa::path(
    get, operation_id = "list_schedules", path = "/v1/schedules", tag = "schedules",
    params(
        ("queue" = Option<String>, Query, example = "mail", description = "Only the schedules that send tasks to this queue."),
        PageParams,
        ConsistencyParam,
    ),
    responses((status = 200, description = "A page of schedules", body = List<ScheduleView>)),
)]
pub async fn list(State(api): State<Api>, uri: Uri) -> Result<Json<List<ScheduleView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let asked = Asked::of(&mut params)?;
    let queue = name_in(&mut params, "queue")?;
    params.finish()?;
    let after = match &asked.starting_after {
        Some(name) if !id::is_queue(name) => {
            return Err(no_place(name, "schedule"));
        }
        // The list is sorted by name, so any name marks a position, even without a schedule.
        after => after.clone().map(|id| Place { order: 0, id }),
    };
    let view = |name: &str, state: &schedules::State, version| {
        let view = ScheduleView::at(name, state, version, api.cluster.now_ms())?;
        queue.as_ref().is_none_or(|queue| *queue == view.task.queue).then_some(view)
    };
    expiry::page::<Schedule, _>(&api, &asked, Listing::of(ALL, "").after(after), view).await
}

/// Delete a schedule.
///
/// Tasks that it has enqueued stay.
#[utoipa::path(
    delete, operation_id = "delete_schedule", path = "/v1/schedules/{name}", tag = "schedules",
    params(("name" = String, Path, example = "daily-report"), WriteHeaders),
    responses((status = 200, description = "It is gone", body = DeletedSchedule)),
)]
pub async fn delete(
    Path(name): Path<String>,
    rights: Rights,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let name = checked(name)?;
    require_stored(&rights, &change.api, &name).await?;
    expiry::wake_for_condition::<Schedule>(&change.api, &change.headers, &name, Command::Due).await?;
    let (options, condition) = (change.ask_options(), change.conditions.condition());
    let asked = change.api.cluster.entity::<Schedule>(name.as_str()).ask_if(Command::Delete, options, &condition).await;
    let answer = asked.map_err(|error| Problem::of_ask(error, |reason| rejected(&name, &reason)))?;
    Ok(reply::deleted(&DeletedSchedule { name, deleted: true }, answer.replayed, answer.receipt))
}

/// Pause a schedule.
///
/// Its times pass without a task.
#[utoipa::path(
    post, operation_id = "pause_schedule", path = "/v1/schedules/{name}/pause", tag = "schedules",
    params(("name" = String, Path, example = "daily-report"), WriteHeaders),
    request_body(content = Option<Nothing>, example = json!({})),
    responses((status = 200, description = "The schedule", body = ScheduleView)),
)]
pub async fn pause(
    Path(name): Path<String>,
    rights: Rights,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    write(&checked(name)?, &rights, change.map(|_| Command::Pause)).await
}

/// Resume a schedule with its next time.
#[utoipa::path(
    post, operation_id = "resume_schedule", path = "/v1/schedules/{name}/resume", tag = "schedules",
    params(("name" = String, Path, example = "daily-report"), WriteHeaders),
    request_body(content = Option<Nothing>, example = json!({})),
    responses((status = 200, description = "The schedule", body = ScheduleView)),
)]
pub async fn resume(
    Path(name): Path<String>,
    rights: Rights,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    write(&checked(name)?, &rights, change.map(|_| Command::Resume)).await
}

/// Enqueue the task of a schedule now.
///
/// `last_task_id` names the task. The times of the schedule do not change.
#[utoipa::path(
    post, operation_id = "trigger_schedule", path = "/v1/schedules/{name}/trigger", tag = "schedules",
    params(("name" = String, Path, example = "daily-report"), WriteHeaders),
    request_body(content = Option<Nothing>, example = json!({})),
    responses((status = 200, description = "The schedule", body = ScheduleView)),
)]
pub async fn trigger(
    Path(name): Path<String>,
    rights: Rights,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let (name, cluster) = (checked(name)?, change.api.cluster.clone());
    let response = write(&name, &rights, change.map(|_| Command::Trigger)).await?;
    // The schedule creates the task a moment later, and the client may ask for it next.
    let schedule = cluster.entity::<Schedule>(name).state(Consistency::Linearizable).await;
    if let Some(last) = schedule.ok().and_then(|found| found.state.last) {
        let _created = cluster.entity::<Task>(last.task).changed(0, TASK_WAIT).await;
    }
    Ok(response)
}
