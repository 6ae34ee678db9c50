//! The routes of this app that a token with scopes may use.
//!
//! A list must be narrowed to a name that the token has, or the token needs the scope with `*`.

use crate::{
    runs::id::{self, RunType},
    tasks::id::queue_of,
};
use quorate_http::{
    __private::{
        Area::{self, Actors, Documents, Queues, Workflows},
        Rights, ScopedRoute, Target,
    },
    problem::Problem,
};

/// A route that is not in this list refuses every token with scopes.
pub const SCOPED_ROUTES: &[ScopedRoute] = &[
    // Their handlers check the names in the body, and those in a stored schedule.
    ("POST /v1/tasks", any_queue),
    ("POST /v1/tasks/batch", any_queue),
    ("PUT /v1/schedules/{name}", any_queue),
    ("GET /v1/schedules/{name}", any_queue),
    ("DELETE /v1/schedules/{name}", any_queue),
    ("POST /v1/schedules/{name}/pause", any_queue),
    ("POST /v1/schedules/{name}/resume", any_queue),
    ("POST /v1/schedules/{name}/trigger", any_queue),
    ("POST /v1/runs/lease", any_kind),
    ("POST /v1/runs/commit", any_kind),
    // Tasks
    ("GET /v1/tasks", task_list),
    ("GET /v1/tasks/{id}", task),
    ("DELETE /v1/tasks/{id}", task),
    ("POST /v1/tasks/{id}/cancel", task),
    ("POST /v1/tasks/{id}/complete", task),
    ("POST /v1/tasks/{id}/extend", task),
    ("POST /v1/tasks/{id}/fail", task),
    ("POST /v1/tasks/{id}/release", task),
    ("POST /v1/tasks/{id}/retry", task),
    ("GET /v1/schedules", |rights, target| rights.require(Queues, &target.filter("queue")?)),
    ("GET /v1/queues", |rights, _| rights.require(Queues, "*")),
    ("GET /v1/queues/{queue}", queue),
    ("PUT /v1/queues/{queue}", queue),
    ("POST /v1/queues/{queue}/complete", queue),
    ("POST /v1/queues/{queue}/lease", queue),
    ("POST /v1/queues/{queue}/purge", queue),
    ("POST /v1/queues/{queue}/retry-failed", queue),
    // Workflows
    ("GET /v1/runs/kinds", kind_list),
    ("GET /v1/runs/workers", worker_list),
    ("GET /v1/workflows", |rights, target| run_list(rights, target, Workflows, &target.filter("kind")?)),
    ("POST /v1/workflows/{kind}", workflow),
    ("PUT /v1/workflows/{kind}/{key}", workflow),
    ("GET /v1/workflows/{kind}/{key}", workflow),
    ("DELETE /v1/workflows/{kind}/{key}", workflow),
    ("POST /v1/workflows/{kind}/{key}/calls/{name}", workflow),
    ("POST /v1/workflows/{kind}/{key}/cancel", workflow),
    ("GET /v1/workflows/{kind}/{key}/journal", workflow),
    ("GET /v1/workflows/{kind}/{key}/output", workflow),
    ("GET /v1/workflows/{kind}/{key}/replies/{message}", workflow),
    ("POST /v1/workflows/{kind}/{key}/resume", workflow),
    ("POST /v1/workflows/{kind}/{key}/signals/{name}", workflow),
    // Actors
    ("GET /v1/actors", |rights, target| run_list(rights, target, Actors, &target.filter("kind")?)),
    ("GET /v1/actors/{kind}", |rights, target| run_list(rights, target, Actors, target.name)),
    ("GET /v1/actors/{kind}/{key}", actor),
    ("DELETE /v1/actors/{kind}/{key}", actor),
    ("POST /v1/actors/{kind}/{key}/calls/{method}", actor),
    ("GET /v1/actors/{kind}/{key}/replies/{message}", actor),
    ("POST /v1/actors/{kind}/{key}/resume", actor),
    // Documents
    ("GET /v1/collections", |rights, _| rights.require(Documents, "*")),
    ("GET /v1/collections/{collection}", collection),
    ("PUT /v1/collections/{collection}", collection),
    ("GET /v1/documents", |rights, _| rights.require(Documents, "*")),
    ("GET /v1/documents/{collection}", collection),
    ("PATCH /v1/documents/{collection}", collection),
    ("PUT /v1/documents/{collection}/{id}", collection),
    ("GET /v1/documents/{collection}/{id}", collection),
    ("PATCH /v1/documents/{collection}/{id}", collection),
    ("DELETE /v1/documents/{collection}/{id}", collection),
    // The feed
    ("GET /v1/feed", feed_status),
    ("GET /v1/feed/{part}", feed_page),
];

/// Refuses the id of a workflow or an actor that no scope covers.
pub fn require_run(rights: &Rights, id: &str) -> Result<(), Problem> {
    match id::parse(id) {
        Some((RunType::Workflow, kind, _)) => rights.require(Workflows, kind),
        Some((RunType::Actor, kind, _)) => rights.require(Actors, kind),
        None => all_runs(rights),
    }
}

fn any_queue(rights: &Rights, _: &Target<'_>) -> Result<(), Problem> {
    rights.require_some(&[Queues])
}

fn any_kind(rights: &Rights, _: &Target<'_>) -> Result<(), Problem> {
    rights.require_some(&[Workflows, Actors])
}

fn task(rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
    rights.require(Queues, queue_of(target.name).unwrap_or("*"))
}

fn queue(rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
    rights.require(Queues, target.name)
}

fn workflow(rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
    rights.require(Workflows, target.name)
}

fn actor(rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
    rights.require(Actors, target.name)
}

fn collection(rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
    rights.require(Documents, target.name)
}

fn all_runs(rights: &Rights) -> Result<(), Problem> {
    rights.require(Workflows, "*")?;
    rights.require(Actors, "*")
}

/// The answer to `starting_after` shows whether that task exists.
fn task_list(rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
    rights.require(Queues, &target.filter("queue")?)?;
    queue_of(&target.filter("starting_after")?).map_or(Ok(()), |queue| rights.require(Queues, queue))
}

/// The answer to `starting_after` shows whether that run exists.
fn run_list(rights: &Rights, target: &Target<'_>, area: Area, kind: &str) -> Result<(), Problem> {
    rights.require(area, kind)?;
    let after = target.filter("starting_after")?;
    id::parse(&after).map_or(Ok(()), |_| require_run(rights, &after))
}

fn kind_list(rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
    let kind = target.filter("kind")?;
    match target.filter("type")?.as_str() {
        "workflow" => rights.require(Workflows, &kind),
        "actor" => rights.require(Actors, &kind),
        _ => rights.require(Workflows, &kind).and_then(|()| rights.require(Actors, &kind)),
    }
}

/// A worker asks for a kind, and not for a type.
fn worker_list(rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
    match target.filter("kind")?.as_str() {
        "*" => all_runs(rights),
        kind if rights.allows(Actors, kind) => Ok(()),
        kind => rights.require(Workflows, kind),
    }
}

fn feed_status(rights: &Rights, _: &Target<'_>) -> Result<(), Problem> {
    if rights.allows(Workflows, "*") && rights.allows(Actors, "*") { Ok(()) } else { rights.require(Documents, "*") }
}

/// A page is not filtered by name, because the cursor of a snapshot would still show the other ids.
fn feed_page(rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
    target.filter("types")?.split(',').try_for_each(|entity_type| match entity_type {
        "document" => rights.require(Documents, "*"),
        "run" => all_runs(rights),
        _ => Err(rights.refusal("a token without scopes, or only `document` and `run` in `types`")),
    })
}
