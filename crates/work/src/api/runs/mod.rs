//! The routes of workflows and actors.

mod actors;
mod commits;
mod kinds;
mod leases;
mod lists;
mod output;
mod questions;
mod replies;
mod workflows;

use super::{erased, long_poll::WAIT_STEP};
use crate::{
    dispatcher::{
        runs as owner,
        runs::{Request, ask_once},
    },
    runs::{
        Run,
        id::{self, RunType},
        messages::{Command, Rejection, Reply},
    },
};
use axum::response::Response;
use quorate_http::{
    Api, Routes,
    conditions::Conditions,
    problem::{Code, Problem},
    reply,
    resource::OWNER_PAUSE,
};
use quorate_runtime::cluster::{Answer, AskError, AskOptions, Unavailable};
use serde::Serialize;
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;
use utoipa::{IntoParams, ToSchema};

pub fn routes() -> Routes {
    workflows::routes()
        .and(output::routes())
        .and(questions::routes())
        .and(actors::routes())
        .and(lists::routes())
        .and(kinds::routes())
        .and(leases::routes())
        .and(commits::routes())
}

// With tuples in their place, utoipa would describe the parameters of `RunPath` twice.
type KindAndKey = (String, String);
type KindKeyAndName = (String, String, String);

/// The path of a run.
#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[allow(dead_code, reason = "it only describes")]
struct RunPath {
    /// Named like a queue, whose settings it takes.
    #[param(min_length = 1, max_length = 64, pattern = "^[A-Za-z0-9_.-]+$", example = "fulfil")]
    kind: String,
    #[param(min_length = 1, max_length = 180, pattern = "^[!-.0-~]+$", example = "ord_1")]
    key: String,
}

/// The header that asks to wait for the end of a workflow, or for the reply of an actor.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[allow(dead_code, reason = "it only describes")]
struct PreferHeader {
    /// Wait up to this many seconds (at most 30) for the end of the workflow, for output, or for the reply.
    #[param(rename = "Prefer", example = "wait=30")]
    prefer: Option<String>,
}

/// A workflow or an actor that was deleted.
#[derive(Serialize, ToSchema)]
struct DeletedRun {
    id: String,
    /// Always true.
    deleted: bool,
}

/// A program may have its own entity type `run`.
fn require_runs(api: &Api) -> Result<(), Problem> {
    if !api.cluster.has_entity::<Run>() {
        let detail = "this program has no workflows and actors; they need the entity type `run`, and it has its own";
        return Err(Problem::new(Code::RouteNotFound, detail));
    }
    Ok(())
}

/// The id in a path.
fn checked_id(api: &Api, of: RunType, kind: &str, key: &str) -> Result<String, Problem> {
    let id = of.checked_id("", kind, key)?;
    require_runs(api).map(|()| id)
}

/// Workers change a run all the time, so only the changes that an operator makes take a version.
fn refuse_conditions(conditions: &Conditions) -> Result<(), Problem> {
    conditions.refuse_version("a workflow or an actor takes a condition only to be resumed, cancelled or deleted")
}

fn write_options(api: &Api, conditions: &Conditions, body: &[u8]) -> Result<AskOptions, Problem> {
    refuse_conditions(conditions).map(|()| conditions.ask_options(body, &api.options))
}

async fn ask(api: &Api, id: &str, command: Command, options: AskOptions) -> Result<Answer<Reply>, Problem> {
    let answer = ask_once(&api.cluster, id, command, options, |rejection| *rejection == Rejection::InboxFull).await;
    let mut answer = answer.map_err(|error| match error {
        // Its key stays usable.
        AskError::Rejected(Rejection::InboxFull) => rejected(id, &Rejection::InboxFull),
        error => Problem::of_ask(error, |rejection| rejected(id, &rejection)),
    })?;
    if answer.replayed
        && let Reply::Run { summary, .. } = &mut answer.reply
    {
        Box::pin(erased::redact_run(&api.cluster, id, summary)).await?;
    }
    Ok(answer)
}

async fn delete_run(api: &Api, id: String, conditions: &Conditions) -> Result<Response, Problem> {
    let answer = ask(api, &id, Command::Delete, conditions.ask_options(b"{}", &api.options)).await?;
    Ok(reply::deleted(&DeletedRun { id, deleted: true }, answer.replayed, answer.receipt))
}

/// Waits at the owner of a kind, in steps. `request` gets the length of a step, and `outcome` returns `None` to go on.
///
/// # Errors
/// The last step has failed.
async fn wait_at_owner<T>(
    api: &Api,
    kind: &str,
    wait: Duration,
    request: impl Fn(u64) -> Request + Sync,
    outcome: impl Fn(owner::Reply) -> Option<T>,
) -> Result<Option<T>, Problem> {
    quorate_runtime::__private::begin_long_wait();
    let deadline = Instant::now() + wait;
    loop {
        let step = deadline.saturating_duration_since(Instant::now()).min(WAIT_STEP);
        let step_ms = u64::try_from(step.as_millis()).unwrap_or(u64::MAX);
        let reply = owner::wait_at_owner(&api.cluster, kind, step_ms, &request, step + api.options.write_timeout).await;
        match (reply.map(&outcome), Instant::now() >= deadline) {
            (Ok(Some(found)), _) => return Ok(Some(found)),
            (Ok(None), true) => return Ok(None),
            (Err(refused), true) => return Err(refused.into()),
            (Ok(None), false) => {}
            (Err(_), false) => tokio::time::sleep(OWNER_PAUSE).await,
        }
    }
}

fn not_found(id: &str) -> Problem {
    match id::parse(id) {
        Some((of, kind, key)) => Problem::not_found(of.name(), &format!("{kind}/{key}")),
        None => Problem::not_found("run", &id.chars().take(64).collect::<String>()),
    }
}

fn unexpected_reply() -> Problem {
    Unavailable::unexpected_reply().into()
}

fn rejected(id: &str, rejection: &Rejection) -> Problem {
    let problem = |code| Problem::new(code, rejection.to_string());
    match rejection {
        Rejection::NotFound => not_found(id),
        Rejection::Ended { status } => Problem::illegal_transition("be signalled or cancelled", status.name(), &[]),
        Rejection::NotEnded { status } | Rejection::NotBlocked { status } => {
            problem(Code::Conflict).with("state", json!(status))
        }
        Rejection::OtherInput | Rejection::NotReady | Rejection::Conflict(_) => problem(Code::Conflict),
        Rejection::InboxFull => problem(Code::InboxFull).retry_after(1),
        Rejection::LeaseLost => problem(Code::LeaseLost),
        Rejection::Invalid(_) => problem(Code::ValidationFailed),
        Rejection::TooLarge(_) => problem(Code::PayloadTooLarge),
    }
}

/// Marks the answer to a write, if it repeats an earlier one, and adds its receipt.
fn with_outcome(mut response: Response, answer: &Answer<Reply>) -> Response {
    if answer.replayed {
        reply::mark_replayed(&mut response);
    }
    reply::with_receipt(response, answer.receipt)
}
