//! `/v1/actors/{kind}/{key}`: for programs that call actors.

use super::{
    DeletedRun, KindAndKey, KindKeyAndName, PreferHeader, RunPath, ask, checked_id, delete_run, not_found,
    refuse_conditions,
    replies::{self, ActorReply},
    unexpected_reply, with_outcome,
};
use crate::{
    api::openapi::{ConsistencyParam, KeyHeader, ProblemResponse, WriteHeaders},
    runs::{
        Run,
        id::RunType,
        messages::{Command, Reply},
        request::{CallActor, ResumeActor, message},
        view::ActorView,
    },
};
use axum::{
    extract::{Path, State},
    http::{HeaderMap, StatusCode, Uri},
    response::Response,
};
use quorate_http::{
    Api, Routes,
    change::OptionalChange,
    conditions::Conditions,
    extract::Params,
    headers::{current_traceparent, prefer_wait},
    problem::Problem,
    reply,
    resource::Get,
    routes,
};

pub fn routes() -> Routes {
    routes![call, read_reply, read, resume, delete]
}

/// Call a method of an actor.
///
/// The message is durable, and takes effect once, after the earlier ones. With `Prefer: wait=30` the answer has the reply,
/// if it comes in that time.
#[utoipa::path(
    post, operation_id = "call_actor", path = "/v1/actors/{kind}/{key}/calls/{method}", tag = "actors",
    params(RunPath, ("method" = String, Path, example = "add"), KeyHeader, PreferHeader),
    request_body(content = Option<CallActor>),
    responses(
        (status = 202, description = "The message waits", body = ActorReply),
        (status = 200, description = "The reply", body = ActorReply),
        (status = 410, response = ProblemResponse),
    )
)]
async fn call(
    Path((kind, key, method)): Path<KindKeyAndName>,
    OptionalChange(change): OptionalChange<CallActor>,
) -> Result<Response, Problem> {
    let api = &change.api;
    let mut message = message(&method, change.value.args.as_ref(), change.value.kwargs.as_ref())?;
    message.trace = current_traceparent().map(Into::into);
    let id = checked_id(api, RunType::Actor, &kind, &key)?;
    refuse_conditions(&change.conditions)?;
    let answer = ask(api, &id, Command::Call(message), change.ask_options()).await?;
    replies::after_call(api, &kind, &id, &answer, prefer_wait(&change.headers, api.options.prefer_wait_max)).await
}

/// Read the reply to a message.
///
/// An actor keeps its replies for 10 minutes, and only the latest 128 KiB of them.
#[utoipa::path(
    get, operation_id = "read_actor_reply", path = "/v1/actors/{kind}/{key}/replies/{message}", tag = "actors",
    params(RunPath, ("message" = String, Path, example = "1", description = "The number of the message."), PreferHeader),
    responses(
        (status = 202, description = "The message waits", body = ActorReply),
        (status = 200, description = "The reply", body = ActorReply),
        (status = 410, response = ProblemResponse),
        (status = 422, response = ProblemResponse),
    )
)]
async fn read_reply(
    State(api): State<Api>,
    Path(path): Path<KindKeyAndName>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    replies::read(&api, RunType::Actor, path, &uri, &headers).await
}

/// Read an actor with its state. It needs no worker.
#[utoipa::path(
    get, operation_id = "read_actor", path = "/v1/actors/{kind}/{key}", tag = "actors",
    params(RunPath, ConsistencyParam),
    responses(
        (status = 200, description = "The actor", body = ActorView),
        (status = 304, description = "The client has this version"),
        (status = 422, response = ProblemResponse),
    )
)]
async fn read(Path((kind, key)): Path<KindAndKey>, get: Get) -> Result<Response, Problem> {
    let id = checked_id(&get.api, RunType::Actor, &kind, &key)?;
    let found = get.api.cluster.entity::<Run>(id.as_str()).state(get.consistency).await?;
    let view = ActorView::with_rejected(&id, &found.state, found.version).ok_or_else(|| not_found(&id))?;
    Ok(get.respond(&view, found.version, found.applied_index))
}

/// Let a blocked actor go on.
#[utoipa::path(
    post, operation_id = "resume_actor", path = "/v1/actors/{kind}/{key}/resume", tag = "actors",
    params(RunPath, WriteHeaders),
    request_body(content = Option<ResumeActor>),
    responses(
        (status = 200, description = "The actor", body = ActorView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn resume(
    Path((kind, key)): Path<KindAndKey>,
    OptionalChange(change): OptionalChange<ResumeActor>,
) -> Result<Response, Problem> {
    let id = checked_id(&change.api, RunType::Actor, &kind, &key)?;
    let answer = ask(&change.api, &id, Command::Resume { skip: change.value.skip }, change.ask_options()).await?;
    let Reply::Run { summary, .. } = &answer.reply else { return Err(unexpected_reply()) };
    let view = ActorView::without_state(&id, summary, answer.version).ok_or_else(unexpected_reply)?;
    Ok(with_outcome(reply::written(StatusCode::OK, &view, answer.version, false), &answer))
}

/// Delete an actor with its state, its messages and its timers.
///
/// A worker loses its lease. The next message creates the actor again. Its message numbers continue if that comes
/// within 25 hours, and begin at 1 otherwise.
#[utoipa::path(
    delete, operation_id = "delete_actor", path = "/v1/actors/{kind}/{key}", tag = "actors",
    params(RunPath, WriteHeaders),
    responses((status = 200, description = "It is deleted", body = DeletedRun))
)]
async fn delete(
    State(api): State<Api>,
    Path((kind, key)): Path<KindAndKey>,
    uri: Uri,
    conditions: Conditions,
) -> Result<Response, Problem> {
    Params::none(&uri)?;
    delete_run(&api, checked_id(&api, RunType::Actor, &kind, &key)?, &conditions).await
}
