//! Fault injection, for nodes that were started with `--allow-faults`. All others respond with 403.

mod ownership;
mod request;

pub use request::NewFault;

use crate::{
    api::{
        Api,
        conditions::Conditions,
        extract::{self, Params},
        problem::{Code, FieldError, Problem},
        reply::{self, List},
        schemas::{KeyHeader, ProblemResponse},
    },
    routes,
    routes::Routes,
};
use axum::{
    Json,
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
};
use quorate_runtime::cluster::{FaultError, FaultStatus};

pub fn routes() -> Routes {
    routes![list, inject, end].and(ownership::routes())
}

/// List the active faults of this node.
#[utoipa::path(
    get, operation_id = "list_faults", path = "/admin/v1/faults", tag = "administration",
    responses(
        (status = 200, description = "The active faults, oldest first", body = List<FaultStatus>),
        (status = 400, response = ProblemResponse), (status = 403, response = ProblemResponse),
    )
)]
pub async fn list(State(api): State<Api>, uri: Uri) -> Result<Json<List<FaultStatus>>, Problem> {
    Params::none(&uri)?;
    Ok(Json(List { data: api.cluster.faults()?.list(), has_more: false }))
}

/// Inject a fault into this node.
///
/// The node remembers the idempotency key, like the fault, until its process ends.
#[utoipa::path(
    post, operation_id = "inject_fault", path = "/admin/v1/faults", tag = "administration", params(KeyHeader),
    request_body = NewFault,
    responses(
        (status = 201, description = "The fault is active", body = FaultStatus),
        (status = 400, response = ProblemResponse), (status = 403, response = ProblemResponse),
        (status = 412, response = ProblemResponse), (status = 413, response = ProblemResponse),
        (status = 415, response = ProblemResponse), (status = 422, response = ProblemResponse),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn inject(
    State(api): State<Api>,
    uri: Uri,
    conditions: Conditions,
    body: extract::Json<NewFault>,
) -> Result<Response, Problem> {
    Params::none(&uri)?;
    let switch = api.cluster.faults()?;
    conditions.refuse_version("a new fault has no version")?;
    let (kind, duration) = body.value.read()?;
    let idempotency = conditions.ask_options(&body.bytes, &api.options).idempotency;
    let (fault, replayed) = switch.inject(kind, duration, idempotency)?;
    let mut response = (StatusCode::CREATED, Json(fault)).into_response();
    if replayed {
        reply::mark_replayed(&mut response);
    }
    Ok(response)
}

/// End a fault early.
#[utoipa::path(
    delete, operation_id = "end_fault", path = "/admin/v1/faults/{id}", tag = "administration",
    params(("id" = String, Path, example = "1")),
    responses(
        (status = 200, description = "The fault, which has ended", body = FaultStatus),
        (status = 400, response = ProblemResponse), (status = 403, response = ProblemResponse),
        (status = 404, response = ProblemResponse),
    )
)]
pub async fn end(State(api): State<Api>, Path(id): Path<String>, uri: Uri) -> Result<Json<FaultStatus>, Problem> {
    Params::none(&uri)?;
    let switch = api.cluster.faults()?;
    let number = id.parse().map_err(|_| Problem::not_found("fault", &id))?;
    Ok(Json(switch.end(number)?))
}

impl From<FaultError> for Problem {
    fn from(error: FaultError) -> Self {
        match error {
            FaultError::NotAllowed => Self::new(Code::FaultsNotAllowed, error.to_string()),
            FaultError::TooMany => Self::new(Code::Overloaded, format!("{error}; nothing happened")).retry_after(1),
            FaultError::IdempotencyKeyReused => Self::key_reused(),
            FaultError::UnknownPeer { .. } => {
                Self::validation(vec![FieldError { field: "peers".into(), detail: error.to_string() }])
            }
            FaultError::NotFound(id) => Self::not_found("fault", &id.to_string()),
            other => Self::unmapped(&other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_runtime::cluster::{FaultDirection, FaultKind, FaultPath};

    #[test]
    fn what_a_fault_shows_is_what_is_described() {
        let kind = FaultKind::SlowDisk { delay_ms: 5 };
        crate::openapi::describes("ActiveFault", FaultStatus { id: 1, kind, duration_ms: 7 });
        let kind = FaultKind::NearlyFullDisk { free_bytes: 5 };
        crate::openapi::describes("ActiveFault", FaultStatus { id: 1, kind, duration_ms: 7 });
        let kind = FaultKind::ClockJump { offset_ms: -5 };
        crate::openapi::describes("ActiveFault", FaultStatus { id: 1, kind, duration_ms: 7 });
        let path = FaultPath { peers: Some(vec!["n2".into()]), direction: FaultDirection::Both };
        let kind = FaultKind::Loss { path, probability: 0.1 };
        crate::openapi::describes("ActiveFault", FaultStatus { id: 1, kind, duration_ms: 7 });
    }
}
