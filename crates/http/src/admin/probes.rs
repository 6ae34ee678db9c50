//! Probes and metrics, for load balancers, Kubernetes and Prometheus.
//!
//! Liveness depends only on this process, so that an outage of peers never restarts a healthy node.

use super::Readiness;
use crate::{
    api::{
        Api,
        extract::Params,
        problem::{Code, Problem},
    },
    routes,
    routes::Routes,
};
use axum::{
    Extension, Json,
    extract::State,
    http::{Uri, header},
    response::{IntoResponse, Response},
};
use quorate_runtime::cluster::{NodeStatus, Phase};
use quorate_telemetry as telemetry;
use serde::Serialize;
use serde_json::json;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![livez, healthz, readyz, startupz]
}

pub fn metrics() -> Routes {
    routes![metrics_text]
}

#[derive(Serialize, ToSchema)]
pub struct Health {
    #[schema(example = "ok")]
    status: &'static str,
    /// With `?verbose`.
    #[serde(skip_serializing_if = "Option::is_none")]
    checks: Option<Vec<Check>>,
}

/// One check of a probe.
#[derive(Serialize, ToSchema)]
#[schema(as = HealthCheck)]
struct Check {
    name: &'static str,
    ok: bool,
    detail: String,
}

/// Check whether the process is alive. Does not depend on peers.
#[utoipa::path(
    get, operation_id = "check_liveness", path = "/livez", tag = "operations", params(("verbose" = Option<bool>, Query, description = "List the checks")),
    responses((status = 200, description = "Alive", body = Health))
)]
pub async fn livez(uri: Uri) -> Result<Response, Problem> {
    answer(Params::of(&uri)?, vec![Check { name: "process", ok: true, detail: "answers".into() }])
}

/// The same as `/livez`.
#[utoipa::path(
    get, operation_id = "check_health", path = "/healthz", tag = "operations", params(("verbose" = Option<bool>, Query, description = "List the checks")),
    responses((status = 200, description = "Alive", body = Health))
)]
pub async fn healthz(uri: Uri) -> Result<Response, Problem> {
    livez(uri).await
}

/// Check whether this node can get traffic: it has joined, its shards are recovered, and it is not draining.
#[utoipa::path(
    get, operation_id = "check_readiness", path = "/readyz", tag = "operations",
    params(
        ("verbose" = Option<bool>, Query, description = "List the checks"),
        ("serving" = Option<bool>, Query, description = "Also fail while the node cannot reach the cluster's majority"),
    ),
    responses((status = 200, description = "Ready", body = Health))
)]
pub async fn readyz(State(api): State<Api>, uri: Uri) -> Response {
    let answer = Params::of(&uri).and_then(|mut params| {
        let checks = checks_for_traffic(&api, params.flag("serving")?);
        answer(params, checks)
    });
    (Extension(Readiness(api)), answer).into_response()
}

/// True if `/readyz?serving=true` succeeds.
pub(super) fn is_serving(api: &Api) -> bool {
    let is_ready = *api.cluster.phase().borrow() == Phase::Ready;
    is_ready && !lacks_tokens(api) && api.cluster.reaches_majority()
}

fn checks_for_traffic(api: &Api, needs_majority: bool) -> Vec<Check> {
    let mut checks = readiness(&api.cluster.status());
    if lacks_tokens(api) {
        let detail = "the cluster has `http.tokens`, and this node has none".into();
        checks.push(Check { name: "settings", ok: false, detail });
    }
    if needs_majority {
        let ok = api.cluster.reaches_majority();
        let detail = if ok { "reached" } else { "this node cannot reach the majority of its cluster" };
        checks.push(Check { name: "majority", ok, detail: detail.into() });
    }
    checks
}

/// Such a node refuses all clients, so a load balancer must send it none.
fn lacks_tokens(api: &Api) -> bool {
    api.options.tokens.is_empty() && api.cluster.check_settings(&[crate::auth::agreement::TOKENS]).is_err()
}

/// Check whether this node has joined its cluster.
#[utoipa::path(
    get, operation_id = "check_startup", path = "/startupz", tag = "operations", params(("verbose" = Option<bool>, Query, description = "List the checks")),
    responses((status = 200, description = "Started", body = Health))
)]
pub async fn startupz(State(api): State<Api>, uri: Uri) -> Result<Response, Problem> {
    answer(Params::of(&uri)?, vec![joined(api.cluster.status().phase)])
}

fn joined(phase: Phase) -> Check {
    let (ok, detail) = match phase {
        Phase::Joining => (false, "waiting for its seeds, or joining"),
        Phase::Left => (false, "this node has left the cluster permanently"),
        _ => (true, "a member"),
    };
    Check { name: "joined", ok, detail: detail.into() }
}

fn readiness(status: &NodeStatus) -> Vec<Check> {
    let draining = status.phase == Phase::Draining;
    let recovered = matches!(status.phase, Phase::Ready | Phase::Draining);
    vec![
        joined(status.phase),
        Check {
            name: "shards",
            ok: recovered,
            detail: if recovered { "caught up" } else { "not all caught up" }.into(),
        },
        Check { name: "serving", ok: !draining, detail: if draining { "draining" } else { "not draining" }.into() },
    ]
}

fn answer(mut params: Params, checks: Vec<Check>) -> Result<Response, Problem> {
    let verbose = params.flag("verbose")?;
    params.finish()?;
    if let Some(failing) = checks.iter().find(|check| !check.ok) {
        let problem = Problem::new(Code::NotReady, format!("{}: {}", failing.name, failing.detail)).retry_after(1);
        return Err(if verbose { problem.with("checks", json!(checks)) } else { problem });
    }
    let body = Health { status: "ok", checks: verbose.then_some(checks) };
    Ok(([(header::CACHE_CONTROL, "no-store")], Json(body)).into_response())
}

/// Read the metrics in the Prometheus text format.
#[utoipa::path(
    get, operation_id = "read_metrics", path = "/metrics", tag = "operations",
    responses((status = 200, description = "Metrics in the Prometheus text format", body = String, content_type = "text/plain"))
)]
pub async fn metrics_text(State(api): State<Api>, uri: Uri) -> Result<Response, Problem> {
    Params::none(&uri)?;
    // Behind a load balancer, the console must know whose counters these are.
    let text = format!("{}# NODE {}\n", telemetry::metrics().render(), api.cluster.name());
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(phase: Phase) -> NodeStatus {
        NodeStatus {
            format: 3,
            members_of_other_versions: Vec::new(),
            cluster: None,
            node: None,
            name: "a".into(),
            version: "0".into(),
            uptime_ms: 0,
            phase,
            shards_without_owner: Vec::new(),
            shards_owned: 0,
            violations: 0,
            shards_without_quorum: Vec::new(),
            shards_under_replicated: Vec::new(),
            clock_ahead_ms: None,
            disk_full: false,
        }
    }

    #[test]
    fn only_a_ready_node_is_ready_and_the_first_failing_check_is_named() {
        let uri = Uri::from_static("/readyz");
        assert!(answer(Params::of(&uri).expect("a query"), readiness(&status(Phase::Ready))).is_ok());
        for (phase, named) in [(Phase::Joining, "joined"), (Phase::Recovering, "shards"), (Phase::Draining, "serving")]
        {
            let problem = answer(Params::of(&uri).expect("a query"), readiness(&status(phase))).expect_err("not ready");
            assert_eq!(problem.code, Code::NotReady);
            assert!(problem.detail.starts_with(named), "{phase:?}: {}", problem.detail);
            assert!(problem.extra.is_empty());
        }
    }

    #[test]
    fn verbose_lists_the_checks_of_a_failing_probe_too() {
        let uri = Uri::from_static("/readyz?verbose");
        let problem =
            answer(Params::of(&uri).expect("a query"), readiness(&status(Phase::Draining))).expect_err("not ready");
        assert_eq!(problem.extra[0].0, "checks");
        assert_eq!(problem.extra[0].1.as_array().map(Vec::len), Some(3));
    }

    #[test]
    fn a_node_that_has_left_the_cluster_is_not_ready_and_says_why() {
        let uri = Uri::from_static("/readyz");
        let problem =
            answer(Params::of(&uri).expect("a query"), readiness(&status(Phase::Left))).expect_err("not ready");
        assert!(problem.detail.contains("has left the cluster"), "{}", problem.detail);
    }

    #[test]
    fn a_node_has_started_once_it_is_a_member() {
        assert!(!joined(Phase::Joining).ok);
        assert!(joined(Phase::Recovering).ok && joined(Phase::Draining).ok);
    }

    #[tokio::test]
    async fn probes_take_no_other_parameter() {
        let problem = livez(Uri::from_static("/livez?verbos")).await.expect_err("unknown parameter");
        assert_eq!(problem.code, Code::InvalidParameter);
        assert!(livez(Uri::from_static("/livez?verbose")).await.is_ok());
    }
}
