//! `PATCH /v1/documents/{collection}/{id}`. The content type chooses between a merge patch and a JSON Patch.

use super::{Name, check_size, respond, write};
use crate::{
    api::openapi::WriteHeaders,
    documents::{
        Command, Document, Reply,
        operations::{self, Outcome, Refusal},
    },
    json::JsonText,
};
use axum::{
    extract::{FromRequest, Path, Request, State},
    http::{HeaderValue, StatusCode, Uri, header::CONTENT_TYPE},
    response::Response,
};
use quorate_http::{
    Api, Routes,
    conditions::Conditions,
    extract::{AnyJson, Json, Params},
    openapi::ProblemResponse,
    problem::{Code, Problem},
    routes,
};
use quorate_runtime::cluster::Consistency;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

const JSON_PATCH: &str = "application/json-patch+json";

pub fn routes() -> Routes {
    routes![patch]
}

/// The body of a patch of either kind.
pub struct Patch {
    body: Json<JsonText>,
    is_json_patch: bool,
}

/// One operation of a JSON Patch (RFC 6902).
#[derive(Serialize, ToSchema)]
#[serde(tag = "op", rename_all = "lowercase")]
#[allow(dead_code, reason = "it only describes")]
pub enum PatchOperation {
    /// Set a field, or insert an element. The index `-` appends to an array.
    Add { path: JsonPointer, value: Value },
    /// Remove a field or an element.
    Remove { path: JsonPointer },
    /// Replace a value that exists.
    Replace { path: JsonPointer, value: Value },
    /// Remove the value at `from`, and add it at `path`.
    Move { from: JsonPointer, path: JsonPointer },
    /// Add the value at `from` at `path`, too.
    Copy { from: JsonPointer, path: JsonPointer },
    /// Refuse the whole patch unless `path` has this value.
    Test { path: JsonPointer, value: Value },
}

/// A place in a document (RFC 6901), such as `/lines/0/quantity`.
#[derive(Serialize, ToSchema)]
#[schema(pattern = "^(/([^/~]|~[01])*)*$")]
pub struct JsonPointer(String);

impl FromRequest<Api> for Patch {
    type Rejection = Problem;

    async fn from_request(mut request: Request, api: &Api) -> Result<Self, Problem> {
        let given = request.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let (essence, parameters) = given.split_at(given.find(';').unwrap_or(given.len()));
        let is_json_patch = essence.trim().eq_ignore_ascii_case(JSON_PATCH);
        // The reader of JSON refuses this type, so that no other route takes the operations for a value.
        if is_json_patch && let Ok(plain) = HeaderValue::try_from(format!("application/json{parameters}")) {
            request.headers_mut().insert(CONTENT_TYPE, plain);
        }
        let AnyJson(body) = AnyJson::from_request(request, api).await?;
        Ok(Self { body, is_json_patch })
    }
}

/// Change a part of a document.
///
/// With `application/merge-patch+json` (RFC 7396), the fields of the body replace those of the document, and `null`
/// removes one. With `application/json-patch+json` (RFC 6902), the body has up to 1,000 operations, of which all apply
/// or none. A failed `test` or a missing path is 409. The expiry stays.
///
/// The problem's field `operation` has the number of the operation that has failed, from 0. `test` compares values, so
/// `1` equals `1.0`. The status is 413 if the result would have more than 256 KiB or 128 levels, or if the patch would
/// read and copy more than 16 MiB. A path cannot name a field whose name has U+FFFF or half of a surrogate pair.
///
/// Values that the patch does not name stay as they were written. An object that it changes gets its fields sorted by
/// name. If an object repeats a name, patches and indexes use the last value. A patch that is repeated with its
/// idempotency key gets 404 if the document is gone by then.
#[utoipa::path(
    patch, operation_id = "patch_document", path = "/v1/documents/{collection}/{id}", tag = "documents",
    params(("collection" = String, Path, example = "users"), ("id" = String, Path, example = "ada"), WriteHeaders),
    request_body(content(
        (Value = "application/merge-patch+json", example = json!({"name": null})),
        (Vec<PatchOperation> = "application/json-patch+json", example = json!([{"op": "add", "path": "/seen", "value": true}])),
    )),
    responses(
        (status = 200, description = "The whole document after the change", body = Value),
        (status = 409, response = ProblemResponse),
    ),
)]
pub async fn patch(
    State(api): State<Api>,
    Path(path): Path<(String, String)>,
    uri: Uri,
    conditions: Conditions,
    request: Patch,
) -> Result<Response, Problem> {
    let Patch { body: Json { value, bytes }, is_json_patch } = request;
    Params::none(&uri)?;
    let name = Name::of(path)?;
    check_size(&value)?;
    let command = if is_json_patch {
        operations::parse(value.as_str()).map_err(problem)?;
        Command::JsonPatch { operations: value }
    } else {
        Command::Patch { patch: value }
    };
    let answer = write(&api, &name, command, &conditions, &bytes).await?;
    let outcome = match &answer.reply {
        Reply::Patched(json) if is_json_patch => serde_json::from_str(json.as_str()).ok(),
        Reply::Patched(json) => Some(Outcome::Applied(json.clone())),
        _ => None,
    };
    match outcome {
        Some(Outcome::Applied(json)) => {
            if answer.replayed {
                Box::pin(check_not_deleted(&api, &name, answer.version)).await?;
            }
            Ok(respond(StatusCode::OK, &json, &answer))
        }
        Some(Outcome::Refused(refusal)) => {
            Err(Problem { is_decision: true, replayed: answer.replayed, ..problem(refusal) })
        }
        // The reply that is kept under the key belongs to a patch of the other kind.
        None if answer.replayed => Err(Problem::key_reused()),
        None => Err(Problem::new(Code::Internal, "the document gave no answer")),
    }
}

/// The reply under an idempotency key has the whole document, and outlasts it. It must not show a document that was
/// deleted or erased, also if another one has its id now. `version` is that of the reply.
async fn check_not_deleted(api: &Api, name: &Name, version: u64) -> Result<(), Problem> {
    let found = api.cluster.entity::<Document>(name.key()).state(Consistency::Linearizable).await;
    // The error of a read says that nothing has happened, but the patch has taken effect.
    let found = found.map_err(|error| {
        Problem::new(Code::OutcomeUnknown, format!("the patch was applied, but its result cannot be read now: {error}"))
            .retry_after(1)
    })?;
    if found.state.exists_at(api.cluster.now_ms()) && !found.state.is_created_after(version, found.version) {
        return Ok(());
    }
    let detail = format!("the patch was applied, but the document `{}/{}` was deleted since", name.collection, name.id);
    Err(Problem { is_decision: true, replayed: true, ..Problem::new(Code::NotFound, detail) })
}

fn problem(refusal: Refusal) -> Problem {
    match refusal {
        Refusal::Malformed { field, detail } => Problem::field(Code::ValidationFailed, field, detail),
        Refusal::Conflict { operation, detail } => {
            let detail = format!("operation {operation}: {detail}; nothing was changed");
            Problem::new(Code::Conflict, detail).with("operation", operation.into())
        }
        Refusal::TooLarge(detail) => Problem::new(Code::PayloadTooLarge, detail),
    }
}
