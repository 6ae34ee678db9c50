//! The replies to the messages of actors and to the questions of workflows.

use super::{KindKeyAndName, checked_id, unexpected_reply, wait_at_owner, with_outcome};
use crate::{
    dispatcher::runs::{self as owner, Request},
    json::JsonText,
    runs::{
        id::RunType,
        mailbox::{Answer, Replied},
        messages::Reply,
    },
};
use axum::{
    Json,
    http::{HeaderMap, StatusCode, Uri},
    response::{IntoResponse, Response},
};
use quorate_http::{
    Api,
    extract::Params,
    headers::prefer_wait,
    problem::{Code, Problem},
    resource::add_waited,
};
use quorate_runtime::cluster;
use serde::Serialize;
use serde_json::{json, value::RawValue};
use std::time::Duration;
use utoipa::ToSchema;

/// A message to an actor or a question to a workflow, and its reply if there is one yet.
#[derive(Serialize, ToSchema)]
pub(super) struct ActorReply {
    /// The number of the message or the question.
    message: u64,
    /// The value of the reply; absent in a 202.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    result: Option<JsonText>,
}

/// The response to a call that the run has accepted.
pub(super) async fn after_call(
    api: &Api,
    kind: &str,
    id: &str,
    answer: &cluster::Answer<Reply>,
    wait: Option<Duration>,
) -> Result<Response, Problem> {
    let Reply::Received(number) = answer.reply else { return Err(unexpected_reply()) };
    let replied = match wait {
        // The message is accepted, so a failed wait is no error. Only a deletion makes its number unknown.
        Some(wait) => match until_replied(api, kind, id, number, wait).await.unwrap_or(Replied::NotYet) {
            Replied::Unknown => Replied::Forgotten,
            replied => replied,
        },
        None => Replied::NotYet,
    };
    let mut response = respond(number, replied).map_err(|problem| Problem { replayed: answer.replayed, ..problem })?;
    add_waited(&mut response, wait);
    Ok(with_outcome(response, answer))
}

pub(super) async fn read(
    api: &Api,
    of: RunType,
    (kind, key, number): KindKeyAndName,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<Response, Problem> {
    Params::none(uri)?;
    let id = checked_id(api, of, &kind, &key)?;
    let number =
        number.parse().map_err(|_| Problem::not_found("message", &number.chars().take(64).collect::<String>()))?;
    let wait = prefer_wait(headers, api.options.prefer_wait_max);
    let mut response = respond(number, until_replied(api, &kind, &id, number, wait.unwrap_or_default()).await?)?;
    add_waited(&mut response, wait);
    Ok(response)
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
            let problem = Problem::new(Code::ActorRejected, format!("message {number} was rejected"));
            return Ok(problem.with("message", json!(number)).into_response_with("error", error));
        }
        Replied::Forgotten => {
            let detail = format!("message {number} has left the inbox, and its reply is not kept any more");
            return Err(Problem::new(Code::ReplyForgotten, detail).with("message", json!(number)));
        }
        Replied::Never => {
            let detail = format!("the workflow has ended or restarted without a reply to question {number}");
            return Err(Problem::new(Code::Conflict, detail).with("message", json!(number)));
        }
        Replied::Unknown => return Err(Problem::not_found("message", &number.to_string())),
    };
    Ok((status, Json(ActorReply { message: number, result })).into_response())
}
