//! `/v1/workflows/{kind}`: for programs that start workflows and follow them.

use super::{
    DeletedRun, KindAndKey, KindKeyAndName, PreferHeader, RunPath, ask, checked_id, delete_run, not_found,
    refuse_conditions, unexpected_reply, wait_at_owner, with_outcome, write_options,
};
use crate::{
    api::openapi::{ConsistencyParam, KeyHeader, ProblemResponse, WriteHeaders},
    dispatcher::{
        runs as owner,
        runs::{Ending, JournalPage, Request},
    },
    json::JsonText,
    queues::Queue,
    runs::{
        Run,
        id::RunType,
        limits::ENTRIES_MAX,
        messages::{Command, Reply, Signal},
        request::{CancelWorkflow, StartWorkflow, checked_signal},
        view::{WorkflowView, leased::EntryView},
    },
};
use axum::{
    Json as JsonBody,
    body::{Bytes, HttpBody},
    extract::{FromRequest, Path, Request as HttpRequest, State},
    http::{HeaderMap, StatusCode, Uri},
    response::{IntoResponse, Response},
};
use futures::future::join;
use quorate_entity::Retry;
use quorate_http::{
    Api, Routes,
    change::OptionalChange,
    conditions::Conditions,
    extract::{AnyJson, Json, Nothing, Params},
    headers::{current_traceparent, prefer_wait},
    identity::{derived_id, random_id},
    lists::no_place,
    problem::Problem,
    reply,
    resource::{Get, add_location, add_waited},
    routes,
};
use quorate_runtime::cluster::{Answer, Consistency};
use serde::Serialize;
use std::time::Duration;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![start, start_with_new_key, read, journal, signal, cancel, resume, delete]
}

/// A page of a workflow's journal.
#[derive(Serialize, ToSchema)]
struct Journal {
    /// In the order of their first record.
    #[schema(value_type = Vec<EntryView>)]
    data: Vec<JsonText>,
    /// True if more entries follow.
    has_more: bool,
    /// The workflow's input, on the first page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    input: Option<JsonText>,
    /// The version of the code that began the journal; `null` before the first commit.
    code_version: Option<u32>,
}

/// Start a workflow under a key.
///
/// If the key exists with the same input, the answer is 200 with that workflow, and a `signal` is still delivered.
/// Another input gets 409, and so does a `signal` for a workflow that has ended. The member `$unset`, which the Python
/// client adds to models, does not count as input. With `reuse`, a workflow that has ended is replaced, and a `signal`
/// is also delivered to one with another input. If that one ends before its worker has received the signal, a new
/// workflow gets all such unread signals, and the input of the latest start with `reuse`. If the new one also ends
/// without reading any of them, no further one begins.
#[utoipa::path(
    put, operation_id = "start_workflow", path = "/v1/workflows/{kind}/{key}", tag = "workflows",
    params(RunPath, KeyHeader, PreferHeader),
    request_body(content = Option<StartWorkflow>),
    responses(
        (status = 201, description = "The new workflow", body = WorkflowView, headers(("location" = String))),
        (status = 200, description = "The workflow that has this key and this input", body = WorkflowView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn start(Path(path): Path<KindAndKey>, change: OptionalChange<StartWorkflow>) -> Result<Response, Problem> {
    start_as(&path.0, &path.1, change).await
}

/// Start a workflow under a new key.
///
/// The key follows from the idempotency key, or is random.
#[utoipa::path(
    post, operation_id = "start_workflow_with_new_key", path = "/v1/workflows/{kind}", tag = "workflows",
    params(("kind" = String, Path, example = "fulfil"), KeyHeader, PreferHeader),
    request_body(content = Option<StartWorkflow>),
    responses(
        (status = 201, description = "The new workflow", body = WorkflowView, headers(("location" = String))),
        (status = 200, description = "The workflow of an idempotency key that has expired", body = WorkflowView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn start_with_new_key(
    Path(kind): Path<String>,
    change: OptionalChange<StartWorkflow>,
) -> Result<Response, Problem> {
    let key = change
        .0
        .conditions
        .key
        .as_ref()
        .map_or_else(|| random_id("run_"), |key| derived_id("run_", "/v1/workflows", key));
    start_as(&kind, &key, change).await
}

async fn start_as(
    kind: &str,
    key: &str,
    OptionalChange(change): OptionalChange<StartWorkflow>,
) -> Result<Response, Problem> {
    let api = &change.api;
    let mut start = change.value.checked(api.cluster.now_ms())?;
    start.trace = current_traceparent().map(Into::into);
    let id = checked_id(api, RunType::Workflow, kind, key)?;
    refuse_conditions(&change.conditions)?;
    let start = Box::new(start);
    let command = if change.value.reuse { Command::StartOrReuse(start) } else { Command::Start(start) };
    let created = ask(api, &id, command, change.ask_options());
    let answer = Box::pin(join(created, owner::announce(&api.cluster, kind, &id))).await.0?;
    let (view, is_new) = view_in(&id, &answer)?;
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    let wait = prefer_wait(&change.headers, api.options.prefer_wait_max);
    let response = match until_ended(api, &view, wait).await {
        Some((version, ended)) => reply::written(status, &ended, version, false),
        None => reply::written(status, &view, view.version, false),
    };
    let mut response = with_outcome(response, &answer);
    if is_new {
        add_location(&mut response, &format!("/v1/workflows/{kind}"), &in_path(key));
    }
    add_waited(&mut response, wait);
    Ok(response)
}

/// Read a workflow.
///
/// With `Prefer: wait=30` the answer comes when the workflow has ended, or after that time with the workflow as it is then.
#[utoipa::path(
    get, operation_id = "read_workflow", path = "/v1/workflows/{kind}/{key}", tag = "workflows",
    params(RunPath, ConsistencyParam, PreferHeader),
    responses(
        (status = 200, description = "The workflow", body = WorkflowView),
        (status = 304, description = "The client has this version"),
        (status = 422, response = ProblemResponse),
    )
)]
async fn read(Path((kind, key)): Path<KindAndKey>, headers: HeaderMap, get: Get) -> Result<Response, Problem> {
    let id = checked_id(&get.api, RunType::Workflow, &kind, &key)?;
    let (mut view, mut applied_index) = present(&get, &id).await?;
    let wait = prefer_wait(&headers, get.api.options.prefer_wait_max);
    let mut response = match until_ended(&get.api, &view, wait).await {
        Some((version, ended)) => get.respond(&ended, version, applied_index),
        None => {
            if wait.is_some() && !view.status.has_ended() {
                (view, applied_index) = present(&get, &id).await?;
            }
            get.respond(&view, view.version, applied_index)
        }
    };
    add_waited(&mut response, wait);
    Ok(response)
}

/// Read the journal of a workflow.
#[utoipa::path(
    get, operation_id = "read_workflow_journal", path = "/v1/workflows/{kind}/{key}/journal", tag = "workflows",
    params(
        RunPath,
        ("starting_after" = Option<String>, Query, description = "The name of the last entry that the client has seen."),
        ("limit" = Option<u32>, Query, minimum = 1, maximum = 1000, description = "Maximum number of entries; 1000 if absent. Large values make it fewer."),
    ),
    responses(
        (status = 200, description = "A page of entries", body = Journal),
        (status = 422, response = ProblemResponse),
    )
)]
async fn journal(State(api): State<Api>, Path((kind, key)): Path<KindAndKey>, uri: Uri) -> Result<Response, Problem> {
    let mut params = Params::of(&uri)?;
    let after = params.take("starting_after")?;
    let limit = params.number("limit", 1..=ENTRIES_MAX as u64)?.map_or(ENTRIES_MAX, |limit| limit as usize);
    params.finish()?;
    let id = checked_id(&api, RunType::Workflow, &kind, &key)?;
    let request = Request::Journal { id: id.clone(), after: after.clone(), limit };
    match owner::ask_owner(&api.cluster, &kind, &request, api.options.write_timeout).await? {
        owner::Reply::Journal(JournalPage::Page { entries, has_more, input, code_version }) => {
            Ok(JsonBody(Journal { data: entries, has_more, input, code_version }).into_response())
        }
        owner::Reply::Journal(JournalPage::NoWorkflow) => Err(not_found(&id)),
        owner::Reply::Journal(JournalPage::NoEntry) => Err(no_place(&after.unwrap_or_default(), "entry")),
        _ => Err(unexpected_reply()),
    }
}

/// Send a signal to a workflow.
///
/// The signal is kept until a wait takes it. Signals of one name keep their order. The status is 409 if the workflow
/// has ended, and 429 `inbox-full` if it has 1,000 unread signals.
#[utoipa::path(
    post, operation_id = "signal_workflow", path = "/v1/workflows/{kind}/{key}/signals/{name}", tag = "workflows",
    params(RunPath, ("name" = String, Path, example = "picked"), KeyHeader),
    request_body(content = Option<serde_json::Value>, description = "Any JSON up to 64 KiB", example = json!({"by": "ada"})),
    responses(
        (status = 202, description = "The signal is durable", body = Object),
        (status = 409, response = ProblemResponse),
    )
)]
async fn signal(
    State(api): State<Api>,
    Path((kind, key, name)): Path<KindKeyAndName>,
    conditions: Conditions,
    request: HttpRequest,
) -> Result<Response, Problem> {
    let (signal, bytes) = signal_in(&api, &name, request).await?;
    let id = checked_id(&api, RunType::Workflow, &kind, &key)?;
    let answer = ask(&api, &id, Command::Signal(signal), write_options(&api, &conditions, &bytes)?).await?;
    Ok(with_outcome((StatusCode::ACCEPTED, JsonBody(serde_json::json!({}))).into_response(), &answer))
}

/// Cancel a workflow.
///
/// The workflow meets the cancellation in its open waits or its next operation, and can then compensate. A blocked one
/// stays blocked. One that has gone on after a cancellation meets another one. With `force`, it ends at once.
///
/// The status is 200 if the workflow is already cancelled, or has not gone on since an earlier request. It has gone on
/// if its journal records that cancellation, and it is now parked or has begun another entry. The status is 409 if it
/// has succeeded or failed.
#[utoipa::path(
    post, operation_id = "cancel_workflow", path = "/v1/workflows/{kind}/{key}/cancel", tag = "workflows",
    params(RunPath, WriteHeaders),
    request_body(content = Option<CancelWorkflow>),
    responses(
        (status = 202, description = "The workflow, which is being cancelled", body = WorkflowView),
        (status = 200, description = "The workflow, which was forced or cancelled before", body = WorkflowView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn cancel(
    Path((kind, key)): Path<KindAndKey>,
    OptionalChange(change): OptionalChange<CancelWorkflow>,
) -> Result<Response, Problem> {
    let (api, force) = (&change.api, change.value.force);
    let id = checked_id(api, RunType::Workflow, &kind, &key)?;
    let mut retention_ms = 0;
    if force {
        let settings = api.cluster.entity::<Queue>(kind).state(Consistency::Linearizable).await?.state;
        retention_ms = settings.policy(Retry::BUILT_IN).retention_ms;
    }
    let answer = ask(api, &id, Command::Cancel { force, retention_ms }, change.ask_options()).await?;
    let (view, is_new) = view_in(&id, &answer)?;
    let status = if is_new { StatusCode::ACCEPTED } else { StatusCode::OK };
    Ok(with_outcome(reply::written(status, &view, view.version, false), &answer))
}

/// Let a blocked workflow go on.
#[utoipa::path(
    post, operation_id = "resume_workflow", path = "/v1/workflows/{kind}/{key}/resume", tag = "workflows",
    params(RunPath, WriteHeaders),
    request_body(content = Option<Nothing>, example = json!({})),
    responses(
        (status = 200, description = "The workflow", body = WorkflowView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn resume(
    Path((kind, key)): Path<KindAndKey>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    let id = checked_id(&change.api, RunType::Workflow, &kind, &key)?;
    let answer = ask(&change.api, &id, Command::Resume { skip: false }, change.ask_options()).await?;
    let (view, _) = view_in(&id, &answer)?;
    Ok(with_outcome(reply::written(StatusCode::OK, &view, view.version, false), &answer))
}

/// Delete an ended workflow with its journal.
///
/// Its key can then be used again. The status is 409 if it has not ended.
#[utoipa::path(
    delete, operation_id = "delete_workflow", path = "/v1/workflows/{kind}/{key}", tag = "workflows",
    params(RunPath, WriteHeaders),
    responses(
        (status = 200, description = "It is deleted", body = DeletedRun),
        (status = 409, response = ProblemResponse),
    )
)]
async fn delete(
    State(api): State<Api>,
    Path((kind, key)): Path<KindAndKey>,
    uri: Uri,
    conditions: Conditions,
) -> Result<Response, Problem> {
    Params::none(&uri)?;
    delete_run(&api, checked_id(&api, RunType::Workflow, &kind, &key)?, &conditions).await
}

/// The signal in a request, and the bytes of its body.
pub(super) async fn signal_in(api: &Api, name: &str, request: HttpRequest) -> Result<(Signal, Bytes), Problem> {
    Params::none(request.uri())?;
    let is_empty = request.body().is_end_stream();
    let (data, bytes) = match is_empty {
        true => (None, Bytes::from_static(b"null")),
        false => {
            let AnyJson(Json { value, bytes }) = AnyJson::<JsonText>::from_request(request, api).await?;
            (Some(value), bytes)
        }
    };
    Ok((checked_signal("name", name, data.as_ref())?, bytes))
}

/// The workflow, and the log index at which it was read.
async fn present(get: &Get, id: &str) -> Result<(WorkflowView, u64), Problem> {
    let found = get.api.cluster.entity::<Run>(id).state(get.consistency).await?;
    let view = WorkflowView::of(id, &found.state, found.version).ok_or_else(|| not_found(id))?;
    Ok((view, found.applied_index))
}

/// The version and the JSON of the workflow, if it ends during the wait.
async fn until_ended(api: &Api, view: &WorkflowView, wait: Option<Duration>) -> Option<(u64, JsonText)> {
    let wait = wait.filter(|wait| !wait.is_zero() && !view.status.has_ended())?;
    let ended = |reply| match reply {
        owner::Reply::Ended(Ending::Ended(version, json)) => Some(Some((version, json))),
        owner::Reply::Ended(Ending::Gone) => Some(None),
        _ => None,
    };
    let request = |wait_ms| Request::AwaitEnd { id: view.id.clone(), wait_ms };
    wait_at_owner(api, &view.kind, wait, request, ended).await.ok().flatten().flatten()
}

/// The workflow in a reply, and `true` if the command has created it or asked for its cancellation.
fn view_in(id: &str, answer: &Answer<Reply>) -> Result<(WorkflowView, bool), Problem> {
    let Reply::Run { summary, is_new } = &answer.reply else { return Err(unexpected_reply()) };
    WorkflowView::of(id, summary, answer.version).map(|view| (view, *is_new)).ok_or_else(unexpected_reply)
}

/// Percent-encodes a key.
fn in_path(key: &str) -> String {
    let encoded = |byte: u8| match byte.is_ascii_alphanumeric() || b"-._~:@".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    key.bytes().map(encoded).collect()
}
