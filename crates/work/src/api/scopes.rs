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
        Rights, Scope, ScopedRoute, Target,
    },
    problem::Problem,
};

const ANY_QUEUE: Scope = Scope::Any(&[Queues]);
const ANY_KIND: Scope = Scope::Any(&[Workflows, Actors]);
const TASK: Scope = Scope::Checked(&[Queues], task);
const QUEUE: Scope = Scope::Path(Queues);
const WORKFLOW: Scope = Scope::Path(Workflows);
const ACTOR: Scope = Scope::Path(Actors);
const COLLECTION: Scope = Scope::Path(Documents);

/// A route that is not in this list refuses every token with scopes.
pub const SCOPED_ROUTES: &[ScopedRoute] = &[
    // Their handlers check the names in the body, and those in a stored schedule.
    ("POST /v1/tasks", ANY_QUEUE),
    ("POST /v1/tasks/batch", ANY_QUEUE),
    ("PUT /v1/schedules/{name}", ANY_QUEUE),
    ("GET /v1/schedules/{name}", ANY_QUEUE),
    ("DELETE /v1/schedules/{name}", ANY_QUEUE),
    ("POST /v1/schedules/{name}/pause", ANY_QUEUE),
    ("POST /v1/schedules/{name}/resume", ANY_QUEUE),
    ("POST /v1/schedules/{name}/trigger", ANY_QUEUE),
    ("POST /v1/runs/lease", ANY_KIND),
    ("POST /v1/runs/commit", ANY_KIND),
    // Tasks
    ("GET /v1/tasks", Scope::Checked(&[Queues], task_list)),
    ("GET /v1/tasks/{id}", TASK),
    ("DELETE /v1/tasks/{id}", TASK),
    ("POST /v1/tasks/{id}/cancel", TASK),
    ("POST /v1/tasks/{id}/complete", TASK),
    ("POST /v1/tasks/{id}/extend", TASK),
    ("POST /v1/tasks/{id}/fail", TASK),
    ("POST /v1/tasks/{id}/release", TASK),
    ("POST /v1/tasks/{id}/retry", TASK),
    ("GET /v1/schedules", Scope::Checked(&[Queues], |rights, target| rights.require(Queues, &target.filter("queue")?))),
    ("GET /v1/queues", Scope::All(Queues)),
    ("GET /v1/queues/{queue}", QUEUE),
    ("PUT /v1/queues/{queue}", QUEUE),
    ("POST /v1/queues/{queue}/complete", QUEUE),
    ("POST /v1/queues/{queue}/lease", QUEUE),
    ("POST /v1/queues/{queue}/purge", QUEUE),
    ("POST /v1/queues/{queue}/retry-failed", QUEUE),
    // Workflows
    ("GET /v1/runs/kinds", Scope::Checked(&[Workflows, Actors], kind_list)),
    ("GET /v1/runs/workers", Scope::Checked(&[Workflows, Actors], worker_list)),
    (
        "GET /v1/workflows",
        Scope::Checked(&[Workflows], |rights, target| run_list(rights, target, Workflows, &target.filter("kind")?)),
    ),
    ("POST /v1/workflows/{kind}", WORKFLOW),
    ("PUT /v1/workflows/{kind}/{key}", WORKFLOW),
    ("GET /v1/workflows/{kind}/{key}", WORKFLOW),
    ("DELETE /v1/workflows/{kind}/{key}", WORKFLOW),
    ("POST /v1/workflows/{kind}/{key}/calls/{name}", WORKFLOW),
    ("POST /v1/workflows/{kind}/{key}/cancel", WORKFLOW),
    ("GET /v1/workflows/{kind}/{key}/journal", WORKFLOW),
    ("GET /v1/workflows/{kind}/{key}/output", WORKFLOW),
    ("GET /v1/workflows/{kind}/{key}/replies/{message}", WORKFLOW),
    ("POST /v1/workflows/{kind}/{key}/resume", WORKFLOW),
    ("POST /v1/workflows/{kind}/{key}/signals/{name}", WORKFLOW),
    // Actors
    (
        "GET /v1/actors",
        Scope::Checked(&[Actors], |rights, target| run_list(rights, target, Actors, &target.filter("kind")?)),
    ),
    (
        "GET /v1/actors/{kind}",
        Scope::Checked(&[Actors], |rights, target| run_list(rights, target, Actors, target.name)),
    ),
    ("GET /v1/actors/{kind}/{key}", ACTOR),
    ("DELETE /v1/actors/{kind}/{key}", ACTOR),
    ("POST /v1/actors/{kind}/{key}/calls/{method}", ACTOR),
    ("GET /v1/actors/{kind}/{key}/replies/{message}", ACTOR),
    ("POST /v1/actors/{kind}/{key}/resume", ACTOR),
    // Documents
    ("GET /v1/collections", Scope::All(Documents)),
    ("GET /v1/collections/{collection}", COLLECTION),
    ("PUT /v1/collections/{collection}", COLLECTION),
    ("GET /v1/documents", Scope::All(Documents)),
    ("GET /v1/documents/{collection}", COLLECTION),
    ("PATCH /v1/documents/{collection}", COLLECTION),
    ("PUT /v1/documents/{collection}/{id}", COLLECTION),
    ("GET /v1/documents/{collection}/{id}", COLLECTION),
    ("PATCH /v1/documents/{collection}/{id}", COLLECTION),
    ("DELETE /v1/documents/{collection}/{id}", COLLECTION),
    // The feed
    ("GET /v1/feed", Scope::Checked(&[Workflows, Actors, Documents], feed_status)),
    ("GET /v1/feed/{part}", Scope::Checked(&[Workflows, Actors, Documents], feed_page)),
];

/// Refuses the id of a workflow or an actor that no scope covers.
pub fn require_run(rights: &Rights, id: &str) -> Result<(), Problem> {
    match id::parse(id) {
        Some((RunType::Workflow, kind, _)) => rights.require(Workflows, kind),
        Some((RunType::Actor, kind, _)) => rights.require(Actors, kind),
        None => all_runs(rights),
    }
}

fn task(rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
    rights.require(Queues, queue_of(target.name).unwrap_or("*"))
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
