//! Lists of workflows and of actors.

use super::require_runs;
use crate::{
    api::{
        expiry, name_in,
        openapi::{ConsistencyParam, PageParams, ProblemResponse},
    },
    runs::{
        Run,
        id::{self, RunType},
        rows::{ALL, CODE_VERSION, KIND, KIND_STATUS, STATUS, of_kind, with_status},
        state::Status,
        view::{ActorView, WorkflowView},
    },
    tasks::id::checked,
};
use axum::{
    Json,
    extract::{Path, State},
    http::Uri,
};
use quorate_http::{
    Api, Routes,
    extract::Params,
    lists::{Asked, no_place, place_by},
    problem::Problem,
    reply::List,
    routes,
};
use quorate_runtime::cluster::Listing;
use utoipa::IntoParams;

pub fn routes() -> Routes {
    routes![list_workflows, list_actors, list_actors_of_kind]
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[allow(dead_code, reason = "it only describes")]
pub(super) struct KindFilter {
    /// Only those of this kind.
    #[param(min_length = 1, max_length = 64, pattern = "^[A-Za-z0-9_.-]+$", example = "fulfil")]
    kind: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[allow(dead_code, reason = "it only describes")]
struct StatusFilter {
    /// Only those that currently have this status.
    #[param(inline)]
    status: Option<Status>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[allow(dead_code, reason = "it only describes")]
struct VersionFilter {
    /// Only those that began with this version of their code.
    #[param(minimum = 0, maximum = 4_294_967_295_u32)]
    code_version: Option<u32>,
}

/// List workflows, newest first.
///
/// Ended workflows are listed until they are deleted. Lists have no `input` and no `result`.
#[utoipa::path(
    get, operation_id = "list_workflows", path = "/v1/workflows", tag = "workflows",
    params(KindFilter, StatusFilter, VersionFilter, PageParams, ConsistencyParam),
    responses((status = 200, description = "A page of workflows", body = List<WorkflowView>)),
)]
async fn list_workflows(State(api): State<Api>, uri: Uri) -> Result<Json<List<WorkflowView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let (kind, code_version) = (name_in(&mut params, "kind")?, params.number("code_version", 0..=u64::from(u32::MAX))?);
    let (asked, mut listing) = listing(&api, RunType::Workflow, kind, params).await?;
    if let Some(version) = code_version {
        listing = listing.and(CODE_VERSION, version.to_string());
    }
    expiry::page::<Run, _>(&api, &asked, listing, WorkflowView::of).await
}

/// List actors without their states, newest first.
#[utoipa::path(
    get, operation_id = "list_actors", path = "/v1/actors", tag = "actors",
    params(KindFilter, StatusFilter, PageParams, ConsistencyParam),
    responses((status = 200, description = "A page of actors", body = List<ActorView>)),
)]
async fn list_actors(State(api): State<Api>, uri: Uri) -> Result<Json<List<ActorView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let (asked, listing) = listing(&api, RunType::Actor, name_in(&mut params, "kind")?, params).await?;
    expiry::page::<Run, _>(&api, &asked, listing, ActorView::without_state).await
}

/// List the actors of a kind without their states, newest first.
#[utoipa::path(
    get, operation_id = "list_actors_of_kind", path = "/v1/actors/{kind}", tag = "actors",
    params(("kind" = String, Path, example = "cart"), StatusFilter, PageParams, ConsistencyParam),
    responses(
        (status = 200, description = "A page of actors", body = List<ActorView>),
        (status = 422, response = ProblemResponse),
    ),
)]
async fn list_actors_of_kind(
    State(api): State<Api>,
    Path(kind): Path<String>,
    uri: Uri,
) -> Result<Json<List<ActorView>>, Problem> {
    let (asked, listing) = listing(&api, RunType::Actor, Some(checked("kind", kind)?), Params::of(&uri)?).await?;
    expiry::page::<Run, _>(&api, &asked, listing, ActorView::without_state).await
}

/// Takes the remaining parameters of a list.
async fn listing(
    api: &Api,
    of: RunType,
    kind: Option<String>,
    mut params: Params,
) -> Result<(Asked, Listing), Problem> {
    let asked = Asked::of(&mut params)?;
    let status = params.choice("status", &Status::ALL.map(|status| (status.name(), status)))?;
    params.finish()?;
    require_runs(api)?;
    let listing = match (&kind, status) {
        (Some(kind), Some(status)) => Listing::of(KIND_STATUS, with_status(&of_kind(of, kind), status)),
        (Some(kind), None) => Listing::of(KIND, of_kind(of, kind)),
        (None, Some(status)) => Listing::of(STATUS, with_status(of.letter(), status)),
        (None, None) => Listing::of(ALL, of.letter()),
    };
    let Some(last) = asked.starting_after.clone() else { return Ok((asked, listing)) };
    let is_of_type = |id: &String| id::parse(id).is_some_and(|(found, ..)| found == of);
    let by_key = kind.map(|kind| of.id(&kind, &last));
    let id = Some(last.clone())
        .filter(is_of_type)
        .or(by_key.filter(is_of_type))
        .ok_or_else(|| no_place(&last, of.name()))?;
    let place = place_by::<Run>(api, &id, asked.consistency, created_at_ms).await?;
    Ok((asked, listing.after(Some(place.ok_or_else(|| no_place(&last, of.name()))?))))
}

fn created_at_ms(state: &crate::runs::state::State) -> Option<u64> {
    state.run_type().map(|_| state.created_at_ms)
}
