//! `POST /v1/runs/lease`.
//!
//! The request stores no response under its idempotency key, which saves a log entry.

use super::{refuse_conditions, require_runs, unexpected_reply};
use crate::{
    api::{
        forwarded,
        long_poll::{self, Leases},
        openapi::KeyHeader,
        scopes::require_run,
    },
    dispatcher::{
        LeaseRequest,
        runs::{self as owner, Request},
    },
    duration::HumanDuration,
    json::JsonText,
    runs::{commit::Commit, view::leased::LeasedRun},
    tasks::{id::checked, request::LeaseTasks},
};
use axum::{Extension, response::Response};
use quorate_http::{
    __private::{Area, Rights},
    Api, Draining, Routes,
    change::Change,
    identity::random_id,
    problem::Problem,
    reply, routes,
};
use quorate_runtime::cluster::Idempotency;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![lease]
}

/// A worker asks for workflows and actors.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"kind": "fulfil", "worker": "worker-1", "max": 10, "wait": "20s", "lease": "60s"}))]
struct LeaseRuns {
    #[schema(min_length = 1, max_length = 64, pattern = "^[A-Za-z0-9_.-]+$")]
    kind: String,
    /// Names the worker, for people.
    #[serde(default)]
    #[schema(max_length = 255)]
    worker: String,
    /// Maximum number of runs; 1 if absent. Large journals and states make it fewer.
    #[schema(minimum = 1, maximum = 1000)]
    max: Option<u32>,
    /// Time to wait for a first run; none if absent.
    wait: Option<HumanDuration>,
    /// Duration of the leases; that of the kind's queue if absent. Each commit extends a lease by it.
    lease: Option<HumanDuration>,
}

/// Runs for a worker; none if there was none within `wait`.
#[derive(Serialize, ToSchema)]
struct LeasedRuns {
    #[schema(value_type = Vec<LeasedRun>)]
    runs: Vec<JsonText>,
}

/// Lease workflows and actors of a kind, and wait until there is one.
///
/// A repeated request with the same idempotency key gets those of its leases that no commit has used yet.
#[utoipa::path(
    post, operation_id = "lease_runs", path = "/v1/runs/lease", tag = "workers", params(KeyHeader),
    request_body = LeaseRuns,
    responses((status = 200, description = "The runs", body = LeasedRuns, headers(("x-forwarded-to-owner" = String)))),
)]
async fn lease(
    rights: Rights,
    draining: Option<Extension<Draining>>,
    change: Change<LeaseRuns>,
) -> Result<Response, Problem> {
    refuse_conditions(&change.conditions)?;
    // With a key, the next owner finds the leases whose answer a failed one could not send.
    let fresh = || Idempotency { key: random_id(""), fingerprint: [0; 16] };
    let idempotency = change.ask_options().idempotency.unwrap_or_else(fresh);
    let Change { api, value: LeaseRuns { kind, worker, max, wait, lease }, .. } = change;
    let kind = checked("kind", kind)?;
    if !rights.allows(Area::Actors, &kind) {
        rights.require(Area::Workflows, &kind)?;
    }
    require_runs(&api)?;
    let asked = LeaseTasks { worker, max, wait, lease };
    let runs: Vec<owner::LeasedRun> = long_poll::lease(&api, &kind, asked, Some(idempotency), draining).await?;
    // Workflows and actors may share the name of a kind.
    if rights.is_limited()
        && let Err(refusal) = runs.iter().try_for_each(|run| require_run(&rights, &run.id))
    {
        release(&api, &kind, runs).await;
        return Err(refusal);
    }
    let mut response = reply::json(&LeasedRuns { runs: runs.into_iter().map(|run| run.json).collect() });
    forwarded::mark(&api, &kind, &mut response).await;
    Ok(response)
}

impl Leases for Vec<owner::LeasedRun> {
    async fn ask(api: &Api, request: LeaseRequest, timeout: Duration) -> Result<Self, Problem> {
        let waiting = |wait_ms| Request::Lease(LeaseRequest { wait_ms, ..request.clone() });
        match owner::wait_at_owner(&api.cluster, &request.queue, request.wait_ms, waiting, timeout).await? {
            owner::Reply::Leased(runs) => Ok(runs),
            _ => Err(unexpected_reply()),
        }
    }

    fn is_answer(&self) -> bool {
        !self.is_empty()
    }

    async fn end_waits(api: &Api, kind: &str) {
        _ = owner::ask_owner(&api.cluster, kind, &Request::EndWaits(kind.to_owned()), api.options.write_timeout).await;
    }

    async fn end_early(_: &Api, _: LeaseRequest) -> Result<Self, Problem> {
        Ok(Vec::new())
    }

    async fn give_back(self, api: &Api, request: &LeaseRequest) {
        release(api, &request.queue, self).await;
    }
}

async fn release(api: &Api, kind: &str, runs: Vec<owner::LeasedRun>) {
    let releases: Vec<_> = runs.into_iter().map(|run| (run.id, Commit::release(run.token))).collect();
    if !releases.is_empty() {
        _ = owner::ask_owner(&api.cluster, kind, &Request::Commit(releases), api.options.write_timeout).await;
    }
}
