//! The routes of an embedded node, and an app's own routes.

use super::{Command, Tally, start};
use axum::{
    Json, Router,
    body::{Body, to_bytes},
    extract::{Path, Query, State},
    http::{HeaderMap, Request, StatusCode},
    routing::post,
};
use quorate::{
    cluster::ServeError,
    http::{
        Caller, RouteGroup,
        auth::{Role, TokenOptions},
    },
    prelude::*,
    shop::gateway::Sandbox,
};
use quorate_runtime::Cluster as AppCluster;
use serde_json::{Value, json};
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

async fn post_text(router: &Router, path: &str, token: &str, body: &'static str) -> (u16, String) {
    let request = Request::post(path).header("content-type", "application/json");
    let request = request.header("authorization", format!("Bearer {token}")).body(Body::from(body));
    let response = router.clone().oneshot(request.expect("a request")).await.expect("infallible");
    let status = response.status().as_u16();
    let body = to_bytes(response.into_body(), usize::MAX).await.expect("a body in memory");
    (status, String::from_utf8_lossy(&body).into_owned())
}

fn app_of(routes: Router<quorate::http::Api>) -> quorate::http::App {
    quorate::http::App { routes, ..Default::default() }
}

#[tokio::test]
async fn errors_of_an_app_arrive_unchanged_and_those_of_extractors_keep_their_reason() {
    #[derive(serde::Deserialize)]
    struct Offer {
        price: u64,
    }
    let refuse = async |Path(status): Path<u16>| (StatusCode::from_u16(status).expect("a status"), "mine");
    let routes = Router::new()
        .route("/v1/refusals/{status}", post(refuse))
        .route("/v1/offers", post(async |offer: Json<Offer>| offer.price.to_string()))
        .route("/v1/search", post(async |offer: Query<Offer>| offer.price.to_string()));
    let cluster = start(Cluster::in_memory(1).routes(app_of(routes))).await;
    let router = cluster.http_router();
    for status in [400, 401, 402, 403, 404, 405, 409, 422, 429, 500, 503] {
        assert_eq!(post_text(&router, &format!("/v1/refusals/{status}"), "", "").await, (status, "mine".into()));
    }
    let refusals = [
        ("/v1/offers", r#"{"price": "ten"}"#, 422, "validation-failed", "price"),
        ("/v1/offers", "{", 400, "malformed-json", "EOF"),
        ("/v1/search?price=ten", "", 400, "bad-request", "price"),
        ("/v1/refusals/ten", "", 400, "bad-request", "`ten`"),
    ];
    for (path, body, expected, code, reason) in refusals {
        let (status, text) = post_text(&router, path, "", body).await;
        let problem: Value = serde_json::from_str(&text).expect("a problem");
        assert_eq!((status, &problem["code"]), (expected, &code.into()), "{text}");
        assert!(problem["detail"].as_str().is_some_and(|detail| detail.contains(reason)), "{text}");
    }
    assert_eq!(send(&router, "POST", "/v1/offers", None).await.2["code"], "unsupported-media-type");
    assert_eq!(send(&router, "GET", "/v1/offers", None).await.2["code"], "method-not-allowed");
    cluster.shutdown().await;
}

#[tokio::test]
async fn scope_of_an_app_allows_its_routes_alone_and_a_handler_knows_its_caller() {
    const ADMIN: &str = "an-admin-token-of-sufficient-length";
    const SCOPED: &str = "a-scoped-token-of-sufficient-length";
    let who = || post(async |caller: Caller| format!("{} {} {:?}", caller.name(), caller.role(), caller.scopes()));
    let reviews = quorate::http::App {
        admin_routes: Router::new().route("/admin/v1/reviews", axum::routing::get(async || "all")),
        ..app_of(Router::new().route("/v1/reviews", who()))
    };
    let builder = || {
        let builder = Cluster::in_memory(1).app(Shop::new()).scoped_routes("reviews", reviews.clone());
        let builder = builder.scoped_routes("tips", app_of(Router::new().route("/v1/tips", who())));
        builder.routes(app_of(Router::new().route("/v1/other", who())))
    };
    let entry = TokenOptions::new("root", Role::Admin, ADMIN);
    let cluster = builder().configure(move |config| config.http.tokens = vec![entry.clone()]).start().await;
    let cluster = cluster.expect("it starts");
    let router = cluster.http_router_with(&RouteGroup::ALL);
    let status_of = async |method: &str, path: &str, token: &str, body: Value| {
        let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
        let request = request.header("authorization", format!("Bearer {token}")).body(Body::from(body.to_string()));
        router.clone().oneshot(request.expect("a request")).await.expect("infallible").status()
    };
    let sha256 = quorate_http::__private::token_hash(SCOPED.as_bytes());
    let stored = json!({"role": "write", "scopes": ["app:reviews"], "sha256": sha256});
    assert_eq!(status_of("PUT", "/admin/v1/tokens/ada", ADMIN, stored).await, 200);

    assert_eq!(post_text(&router, "/v1/reviews", SCOPED, "").await, (200, r#"ada write ["app:reviews"]"#.into()));
    assert_eq!(post_text(&router, "/v1/other", ADMIN, "").await, (200, "root admin []".into()));
    assert_eq!(post_text(&router, "/v1/reviews", "wrong", "").await.0, 401);
    let others = [("POST", "/v1/tips"), ("POST", "/v1/other"), ("POST", "/v1/orders"), ("GET", "/admin/v1/reviews")];
    for (method, path) in others {
        assert_eq!(status_of(method, path, SCOPED, Value::Null).await, 403, "{path}");
    }
    cluster.shutdown().await;

    let cluster = builder().start().await.expect("it starts");
    assert_eq!(post_text(&cluster.http_router(), "/v1/reviews", SCOPED, "").await.0, 401, "a node without tokens");
    cluster.shutdown().await;
}

#[tokio::test]
async fn app_can_add_a_method_to_a_path_of_the_node_and_cannot_replace_one() {
    let with =
        |method| Cluster::in_memory(1).app(Shop::new()).routes(app_of(Router::new().route("/v1/orders", method)));
    let error = with(post(async || "mine")).start().await.map(drop).expect_err("the route is taken").to_string();
    assert!(error.contains("POST /v1/orders") && error.contains("Cluster::serve"), "{error}");
    let error = Cluster::in_memory(1).scoped_routes("a b", Default::default()).start().await.map(drop);
    assert!(error.expect_err("no token can have that scope").to_string().contains("\"a b\""));

    let error = with(axum::routing::any(async || "mine")).start().await.map(drop).expect_err("it has all methods");
    assert!(error.to_string().contains("Cluster::serve"), "{error}");

    let with_fallback = app_of(Router::new().route("/v1/mine", post(async || "mine")).fallback(async || "other"));
    let cluster = start(Cluster::in_memory(1).routes(with_fallback)).await;
    assert_eq!(send(&cluster.node_router(&Default::default()), "GET", "/v1/other", None).await.0, 404);
    cluster.shutdown().await;

    let cluster = with(axum::routing::put(async || StatusCode::ACCEPTED)).start().await.expect("it starts");
    let router = cluster.http_router();
    for (method, status) in [("PUT", 202), ("GET", 200), ("DELETE", 405)] {
        assert_eq!(send(&router, method, "/v1/orders", None).await.0, status, "{method}");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn counter_of_an_app_shows_beside_those_of_the_node() {
    let cluster = start(Cluster::in_memory(1)).await;
    quorate::metrics::counter!("signups_of_an_app_total").increment(1);
    let request = Request::get("/metrics").body(Body::empty()).expect("a request");
    let response = cluster.http_router_with(&[RouteGroup::Metrics]).oneshot(request).await.expect("infallible");
    let text = to_bytes(response.into_body(), usize::MAX).await.expect("a body in memory");
    assert!(String::from_utf8_lossy(&text).contains("signups_of_an_app_total 1"));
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
