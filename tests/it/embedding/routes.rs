//! The routes of an embedded node, and an app's own routes.

use super::{Command, Tally, start};
use axum::{
    Json, Router,
    body::{Body, to_bytes},
    extract::{Path, State},
    http::{HeaderMap, Request},
    routing::post,
};
use quorate::{cluster::ServeError, prelude::*, shop::gateway::Sandbox};
use quorate_runtime::Cluster as AppCluster;
use serde_json::Value;
use tower::ServiceExt;

async fn send(router: &Router, method: &str, path: &str, key: Option<&str>) -> (u16, HeaderMap, Value) {
    let mut request = Request::builder().method(method).uri(path);
    if let Some(key) = key {
        request = request.header("idempotency-key", key);
    }
    let response = router.clone().oneshot(request.body(Body::empty()).expect("a request")).await;
    let (head, body) = response.expect("infallible").into_parts();
    let body = to_bytes(body, usize::MAX).await.expect("a body in memory");
    (head.status.as_u16(), head.headers, serde_json::from_slice(&body).unwrap_or_default())
}

async fn add(State(cluster): State<Cluster>, Path(add): Path<u64>, key: IdempotencyKey) -> Result<Json<u64>, Problem> {
    Ok(Json(cluster.entity::<Tally>("t").ask_once(key, Command::Add(add)).await?))
}

#[tokio::test]
async fn routes_and_description_show_only_registered_apps() {
    crate::logs();
    let node = || Cluster::in_memory(1);
    let cases = [
        // It has the name of the shop's orders.
        (node().entity::<Tally>(), false, false),
        (node().app(Shop::new()), true, false),
        (node().app(Shop::new().gateway(Sandbox)).app(Work::new()), true, true),
        (node().app(Work::new()), false, true),
        (node().app(quorate::app(|builder| builder.entity::<Tally>().app(Work::new()))), false, true),
    ];
    for (case, (builder, has_shop, has_work)) in cases.into_iter().enumerate() {
        let cluster = builder.start().await.expect("it starts");
        // The runtime's handle, as extensions get it, knows the routes, too.
        let router = Cluster::from(AppCluster::from(cluster.clone())).http_router();
        let (_, _, description) = send(&router, "GET", "/openapi.json", None).await;
        for (path, is_there) in [("/v1/orders", has_shop), ("/v1/schedules", has_work), ("/readyz", true)] {
            assert_eq!(description["paths"].get(path).is_some(), is_there, "case {case}: {path}");
            assert_eq!(
                send(&router, "GET", path, None).await.0,
                if is_there { 200 } else { 404 },
                "case {case}: {path}"
            );
        }
        cluster.shutdown().await;
    }
}

#[tokio::test]
async fn errors_are_problems_in_own_routes_and_in_those_of_an_app() {
    let routes = quorate::http::App { routes: Router::new().route("/add/{add}", post(add)), ..Default::default() };
    let cluster = start(Cluster::in_memory(1).app(quorate::app(|builder| builder.routes(routes)))).await;
    let own = Router::new().route("/add/{add}", post(add)).with_state(cluster.clone());
    for router in [own, cluster.http_router()] {
        let (status, _, sum) = send(&router, "POST", "/add/2", Some("a")).await;
        assert_eq!((status, sum), (200, 2.into()));
        let refusals = [
            ("/add/0", Some("b"), 409, "conflict", "adding 0 changes nothing"),
            ("/add/3", Some("a"), 422, "idempotency-key-reused", "first used"),
            ("/add/3", None, 400, "idempotency-key-missing", "requires"),
            ("/add/3", Some("a b"), 400, "idempotency-key-invalid", "visible ASCII"),
        ];
        for (path, key, expected, code, detail) in refusals {
            let (status, headers, problem) = send(&router, "POST", path, key).await;
            assert_eq!((status, &problem["code"]), (expected, &code.into()));
            assert_eq!(headers["content-type"], "application/problem+json");
            assert!(problem["detail"].as_str().is_some_and(|text| text.contains(detail)), "{problem}");
        }
    }
    cluster.shutdown().await;
}

/// Sends a command, and then fails as if the cluster had been held before its second step.
async fn add_and_fail(State(cluster): State<Cluster>, Path(add): Path<u64>) -> Problem {
    _ = cluster.entity::<Tally>("t").ask(Command::Add(add)).await;
    Unavailable::Held.into()
}

#[tokio::test]
async fn refusal_after_a_step_that_took_effect_is_an_unknown_outcome() {
    let routes = Router::new().route("/add/{add}", post(add_and_fail));
    let routes = quorate::http::App { routes, ..Default::default() };
    let cluster = start(Cluster::in_memory(1).app(quorate::app(|builder| builder.routes(routes)))).await;
    let router = cluster.http_router();
    let (status, headers, problem) = send(&router, "POST", "/add/2", None).await;
    assert_eq!((status, &problem["code"]), (504, &"outcome-unknown".into()));
    assert_eq!(headers["retry-after"], "5");
    assert!(problem["detail"].as_str().is_some_and(|text| text.contains("held")), "{problem}");
    // The entity rejects this command.
    let (status, _, problem) = send(&router, "POST", "/add/0", None).await;
    assert_eq!((status, &problem["code"]), (503, &"held".into()));
    cluster.shutdown().await;
}

#[tokio::test]
async fn serve_names_a_port_that_is_taken_and_stops_the_node() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("an address").to_string();
    let http = address.clone();
    let cluster = start(Cluster::in_memory(1).configure(move |config| config.node.http = http.clone())).await;
    let error = cluster.serve(Router::new()).await.expect_err("the port is taken");
    assert!(matches!(error, ServeError::Bind { .. }) && error.to_string().contains(&address), "{error}");
    assert_eq!(cluster.entity::<Tally>("t").ask(Command::Add(1)).await, Err(Unavailable::ShuttingDown.into()));
}
