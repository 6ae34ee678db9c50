//! The routes with which a caller asks a workflow, and gets its reply.

use super::{
    KindKeyAndName, PreferHeader, RunPath, ask, checked_id,
    replies::{self, ActorReply},
    workflows::signal_in,
    write_options,
};
use crate::{
    api::openapi::{KeyHeader, ProblemResponse},
    runs::{id::RunType, messages::Command},
};
use axum::{
    extract::{Path, Request, State},
    http::{HeaderMap, Uri},
    response::Response,
};
use quorate_http::{Api, Routes, conditions::Conditions, headers::prefer_wait, problem::Problem, routes};

pub fn routes() -> Routes {
    routes![call, read_reply]
}

/// Ask a workflow a question.
///
/// The question is a signal with a number. With `Prefer: wait=30` the answer has the reply, if it comes in that time.
/// The status is 409 if the workflow ends or restarts without a reply.
#[utoipa::path(
    post, operation_id = "ask_workflow", path = "/v1/workflows/{kind}/{key}/calls/{name}", tag = "workflows",
    params(RunPath, ("name" = String, Path, example = "approve"), KeyHeader, PreferHeader),
    request_body(content = Option<serde_json::Value>, description = "Any JSON up to 64 KiB", example = json!({"by": "ada"})),
    responses(
        (status = 202, description = "The question waits", body = ActorReply),
        (status = 200, description = "The reply", body = ActorReply),
        (status = 409, response = ProblemResponse),
        (status = 410, response = ProblemResponse),
    )
)]
async fn call(
    State(api): State<Api>,
    Path((kind, key, name)): Path<KindKeyAndName>,
    conditions: Conditions,
    request: Request,
) -> Result<Response, Problem> {
    let wait = prefer_wait(request.headers(), api.options.prefer_wait_max);
    let (signal, bytes) = signal_in(&api, &name, request).await?;
    let id = checked_id(&api, RunType::Workflow, &kind, &key)?;
    let answer = ask(&api, &id, Command::Ask(signal), write_options(&api, &conditions, &bytes)?).await?;
    replies::after_call(&api, &kind, &id, &answer, wait).await
}

/// Read the reply to a question.
///
/// A workflow keeps the latest 32 KiB of its replies.
#[utoipa::path(
    get, operation_id = "read_workflow_reply", path = "/v1/workflows/{kind}/{key}/replies/{message}", tag = "workflows",
    params(RunPath, ("message" = String, Path, example = "1", description = "The number of the question."), PreferHeader),
    responses(
        (status = 202, description = "The question waits", body = ActorReply),
        (status = 200, description = "The reply", body = ActorReply),
        (status = 409, response = ProblemResponse),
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
    replies::read(&api, RunType::Workflow, path, &uri, &headers).await
}
