//! Lists of workflows, of actors, and of their kinds.

use super::require_runs;
use crate::{
    api::{
        expiry,
        openapi::{ConsistencyParam, PageParams, ProblemResponse},
    },
    dispatcher::runs::count_runs,
    runs::{
        Run,
        id::{self, RunType},
        rows::{ALL, CODE_VERSION, KIND, KIND_STATUS, STATUS, of_kind, parse_kind_status, with_status},
        state::Status,
        view::{ActorView, WorkflowView},
    },
    tasks::id::{check_queue, checked},
};
use axum::{
    Json,
    extract::{Path, State},
    http::Uri,
};
use quorate_http::{
    Api, Routes,
    extract::{Params, invalid},
    lists::{Asked, no_place, place_by},
    problem::Problem,
    reply::List,
    routes,
};
use quorate_runtime::cluster::Listing;
use serde::Serialize;
use std::collections::BTreeMap;
use utoipa::{IntoParams, ToSchema};

/// Maximum number of kinds in an answer.
const KINDS_MAX: usize = 1000;

pub fn routes() -> Routes {
    routes![list_workflows, list_actors, list_actors_of_kind, list_kinds]
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[allow(dead_code, reason = "it only describes")]
struct KindFilter {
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

/// A kind that has workflows or actors.
#[derive(Serialize, ToSchema)]
struct RunKind {
    #[schema(inline)]
    r#type: RunType,
    kind: String,
    /// The number of its runs for each status.
    #[schema(value_type = BTreeMap<String, u64>)]
    counts: BTreeMap<&'static str, u64>,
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
    let (kind, code_version) = (kind_in(&mut params)?, params.number("code_version", 0..=u64::from(u32::MAX))?);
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
    let (asked, listing) = listing(&api, RunType::Actor, kind_in(&mut params)?, params).await?;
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

/// List the first 1,000 kinds of workflows and actors by name, with their numbers of runs.
#[utoipa::path(
    get, operation_id = "list_run_kinds", path = "/v1/runs/kinds", tag = "workflows",
    responses((status = 200, description = "The kinds", body = List<RunKind>)),
)]
async fn list_kinds(State(api): State<Api>, uri: Uri) -> Result<Json<List<RunKind>>, Problem> {
    Params::none(&uri)?;
    require_runs(&api)?;
    let counts = count_runs(&api.cluster, api.options.write_timeout).await?;
    let mut kinds = BTreeMap::new();
    for (value, count) in &counts {
        let Some((of, kind, status)) = parse_kind_status(value) else { continue };
        let counts = || Status::ALL.into_iter().map(|status| (status.name(), 0)).collect();
        let new = || RunKind { r#type: of, kind: kind.to_owned(), counts: counts() };
        kinds.entry((kind, of.name())).or_insert_with(new).counts.insert(status.name(), *count);
    }
    Ok(Json(List { has_more: kinds.len() > KINDS_MAX, data: kinds.into_values().take(KINDS_MAX).collect() }))
}

fn kind_in(params: &mut Params) -> Result<Option<String>, Problem> {
    let kind = params.take("kind")?;
    match kind.as_ref().and_then(|kind| check_queue("kind", kind)) {
        Some(error) => Err(invalid("kind", error.detail)),
        None => Ok(kind),
    }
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
