//! The kinds of workflows and actors: their numbers of runs, and their workers.

use super::{lists::KindFilter, require_runs};
use crate::{
    api::name_in,
    dispatcher::runs as owner,
    runs::{id::RunType, rows::parse_kind_status, state::Status},
};
use axum::{Json, extract::State, http::Uri};
use quorate_http::{Api, Routes, extract::Params, problem::Problem, reply::List, routes, time::rfc3339};
use quorate_runtime::__private::Feature;
use serde::Serialize;
use std::collections::BTreeMap;
use utoipa::{IntoParams, ToSchema};

/// Maximum number of kinds in an answer.
const KINDS_MAX: usize = 1000;
/// Maximum number of workers in an answer. A worker counts once for each of its kinds.
const WORKERS_MAX: usize = 1000;

pub fn routes() -> Routes {
    routes![list_kinds, list_workers]
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[allow(dead_code, reason = "it only describes")]
struct TypeFilter {
    /// Only the kinds of workflows, or only those of actors.
    #[param(rename = "type", inline)]
    of: Option<RunType>,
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

/// A worker that serves a kind of workflows or actors.
#[derive(Serialize, ToSchema)]
struct RunWorker {
    #[schema(example = "fulfil")]
    kind: String,
    /// As in its lease requests; empty if it gives none.
    #[schema(example = "worker-1")]
    name: String,
    /// The time at which it last asked for runs of the kind, or at which one of its runs changed.
    #[schema(format = DateTime)]
    last_seen: String,
    /// Number of runs of the kind that it has leased.
    running: usize,
}

/// List the first 1,000 kinds of workflows and actors by name, with their numbers of runs.
#[utoipa::path(
    get, operation_id = "list_run_kinds", path = "/v1/runs/kinds", tag = "workflows",
    params(TypeFilter, KindFilter),
    responses((status = 200, description = "The kinds", body = List<RunKind>)),
)]
async fn list_kinds(State(api): State<Api>, uri: Uri) -> Result<Json<List<RunKind>>, Problem> {
    let mut params = Params::of(&uri)?;
    let only_type = params.choice("type", &[RunType::Workflow, RunType::Actor].map(|of| (of.name(), of)))?;
    let only_kind = name_in(&mut params, "kind")?;
    params.finish()?;
    require_runs(&api)?;
    let counts = owner::count_runs(&api.cluster, api.options.write_timeout).await?;
    let mut kinds = BTreeMap::new();
    for (value, count) in &counts {
        let Some((of, kind, status)) = parse_kind_status(value) else { continue };
        if only_type.is_some_and(|only| only != of) || only_kind.as_ref().is_some_and(|only| only != kind) {
            continue;
        }
        let counts = || Status::ALL.into_iter().map(|status| (status.name(), 0)).collect();
        let new = || RunKind { r#type: of, kind: kind.to_owned(), counts: counts() };
        kinds.entry((kind, of.name())).or_insert_with(new).counts.insert(status.name(), *count);
    }
    Ok(Json(List { has_more: kinds.len() > KINDS_MAX, data: kinds.into_values().take(KINDS_MAX).collect() }))
}

/// List the first 1,000 workers of workflows and actors, by kind and name.
///
/// A worker is listed for each kind of which it has leased a run, or for which it has asked in the last minute.
#[utoipa::path(
    get, operation_id = "list_run_workers", path = "/v1/runs/workers", tag = "workflows",
    params(KindFilter),
    responses((status = 200, description = "The workers", body = List<RunWorker>)),
)]
async fn list_workers(State(api): State<Api>, uri: Uri) -> Result<Json<List<RunWorker>>, Problem> {
    let mut params = Params::of(&uri)?;
    let kind = name_in(&mut params, "kind")?;
    params.finish()?;
    require_runs(&api)?;
    api.cluster.require(Feature::RunWorkers)?;
    let found = owner::list_workers(&api.cluster, kind.as_deref(), WORKERS_MAX + 1, api.options.write_timeout).await?;
    let has_more = found.len() > WORKERS_MAX;
    let views = found.into_iter().take(WORKERS_MAX).map(|(kind, worker)| RunWorker {
        kind,
        name: worker.name,
        last_seen: rfc3339(worker.last_seen_ms),
        running: worker.running,
    });
    Ok(Json(List { data: views.collect(), has_more }))
}
