//! `/v1/actors/{kind}/{key}`: for programs that call actors.

use super::{
    DeletedRun, KindAndKey, KindKeyAndName, PreferHeader, RunPath, ask, checked_id, delete_run, not_found,
    refuse_conditions, unexpected_reply, wait_at_owner, with_outcome,
};
use crate::{
    api::openapi::{ConsistencyParam, KeyHeader, ProblemResponse},
    dispatcher::runs::{self as owner, Request},
    json::JsonText,
    runs::{
        Run,
        id::RunType,
        mailbox::{Answer, Replied},
        messages::{Command, Reply},
        request::{CallActor, ResumeActor, message},
        view::ActorView,
    },
};
use axum::{
    Json,
    extract::{Path, State},
    http::{HeaderMap, StatusCode, Uri},
    response::{IntoResponse, Response},
};
use quorate_http::{
    Api, Routes,
    change::OptionalChange,
    conditions::Conditions,
    extract::Params,
    headers::{current_traceparent, prefer_wait},
    problem::{Code, Problem},
    reply,
    resource::{Get, add_waited},
    routes,
};
use serde::Serialize;
use serde_json::{json, value::RawValue};
use std::time::Duration;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![call, read_reply, read, resume, delete]
}

/// A message to an actor, and its reply if there is one yet.
#[derive(Serialize, ToSchema)]
struct ActorReply {
    /// The number of the message.
    message: u64,
    /// The value that the method returned; absent in a 202.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    result: Option<JsonText>,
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
    let Reply::Received(number) = answer.reply else { return Err(unexpected_reply()) };
    let wait = prefer_wait(&change.headers, api.options.prefer_wait_max);
    let replied = match wait {
        // The message is accepted, so a failed wait is no error. Only a deletion makes its number unknown.
        Some(wait) => match until_replied(api, &kind, &id, number, wait).await.unwrap_or(Replied::NotYet) {
            Replied::Unknown => Replied::Forgotten,
            replied => replied,
        },
        None => Replied::NotYet,
    };
    let mut response = respond(number, replied).map_err(|problem| Problem { replayed: answer.replayed, ..problem })?;
    add_waited(&mut response, wait);
    Ok(with_outcome(response, &answer))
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
    Path((kind, key, number)): Path<KindKeyAndName>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    Params::none(&uri)?;
    let id = checked_id(&api, RunType::Actor, &kind, &key)?;
    let number =
        number.parse().map_err(|_| Problem::not_found("message", &number.chars().take(64).collect::<String>()))?;
    let wait = prefer_wait(&headers, api.options.prefer_wait_max);
    let mut response = respond(number, until_replied(&api, &kind, &id, number, wait.unwrap_or_default()).await?)?;
    add_waited(&mut response, wait);
    Ok(response)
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
    let view = ActorView::of(&id, &found.state, found.version).ok_or_else(|| not_found(&id))?;
    Ok(get.respond(&view, found.version, found.applied_index))
}

/// Let a blocked actor go on.
#[utoipa::path(
    post, operation_id = "resume_actor", path = "/v1/actors/{kind}/{key}/resume", tag = "actors",
    params(RunPath, KeyHeader),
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
    refuse_conditions(&change.conditions)?;
    let answer = ask(&change.api, &id, Command::Resume { skip: change.value.skip }, change.ask_options()).await?;
    let Reply::Run { summary, .. } = &answer.reply else { return Err(unexpected_reply()) };
    let view = ActorView::without_state(&id, summary, answer.version).ok_or_else(unexpected_reply)?;
    Ok(with_outcome(reply::written(StatusCode::OK, &view, answer.version, false), &answer))
}

/// Delete an actor with its state, its messages and its timers.
///
/// A worker loses its lease. The next message creates the actor again.
#[utoipa::path(
    delete, operation_id = "delete_actor", path = "/v1/actors/{kind}/{key}", tag = "actors",
    params(RunPath, KeyHeader),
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

async fn until_replied(api: &Api, kind: &str, id: &str, number: u64, wait: Duration) -> Result<Replied, Problem> {
    let request = |wait_ms| Request::AwaitReply { id: id.to_owned(), number, wait_ms };
    let known = |reply| match reply {
        owner::Reply::Replied(replied) if replied != Replied::NotYet => Some(replied),
        _ => None,
    };
    Ok(wait_at_owner(api, kind, wait, request, known).await?.unwrap_or(Replied::NotYet))
}

fn respond(number: u64, replied: Replied) -> Result<Response, Problem> {
    let (status, result) = match replied {
        Replied::NotYet => (StatusCode::ACCEPTED, None),
        Replied::With(Answer { json, is_error: false, .. }) => (StatusCode::OK, Some(JsonText::from_checked(json))),
        Replied::With(Answer { json, .. }) => {
            let error = RawValue::from_string(json.to_string()).map_err(|_| unexpected_reply())?;
            let problem = Problem::new(Code::ActorRejected, format!("the actor has rejected message {number}"));
            return Ok(problem.with("message", json!(number)).into_response_with("error", error));
        }
        Replied::Forgotten => {
            let detail = format!("message {number} has left the inbox, and its reply is not kept any more");
            return Err(Problem::new(Code::ReplyForgotten, detail).with("message", json!(number)));
        }
        Replied::Unknown => return Err(Problem::not_found("message", &number.to_string())),
    };
    Ok((status, Json(ActorReply { message: number, result })).into_response())
}
