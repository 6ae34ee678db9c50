//! Access tokens: each role on each kind of route, and rejected requests.

mod restored;
mod stored;

use super::{Answer, Shop, order, routes_table::routes};
use axum::{
    Router,
    body::{Body, to_bytes},
    http::{Request, StatusCode},
    routing::get,
};
use quorate::{
    Builder, Cluster, Config,
    http::{
        Options, RouteGroup,
        auth::{Role, TokenOptions},
    },
};
use quorate_http::__private::token_hash;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tower::ServiceExt;

const METRICS: &str = "token-of-prometheus-itself";
const READ: &str = "token-of-the-one-who-reads";
const WRITE: &str = "token-of-the-one-who-writes";
const WRITE_2: &str = "token-that-follows-the-other";
pub(super) const ADMIN: &str = "token-of-the-one-who-may-all";
/// The probes, the pages that hold no data and ask for the token, and a route that checks signatures.
const OPEN: [&str; 10] = [
    "/livez",
    "/healthz",
    "/readyz",
    "/startupz",
    "/console",
    "/",
    "/docs",
    "/docs/",
    "/docs/{file}",
    "/v1/gateway/stripe",
];

fn tokens() -> Vec<TokenOptions> {
    vec![
        TokenOptions::new("prometheus", Role::Metrics, METRICS),
        TokenOptions::new("reader", Role::Read, READ),
        TokenOptions::new("shop", Role::Write, WRITE),
        TokenOptions::new("shop-2", Role::Write, WRITE_2),
        TokenOptions::new("ops", Role::Admin, ADMIN),
    ]
}

/// A node whose interface asks for tokens.
async fn guarded() -> Shop {
    let mut shop = Shop::start(1).await;
    let options = Options { tokens: tokens(), ..Options::default() };
    shop.routers[0] = shop.cluster.node_router(&options);
    shop
}

/// A cluster that has the tokens in its own configuration, and so accepts stored ones, too.
pub(super) async fn with_stored_tokens(nodes: usize) -> Shop {
    with_stored_tokens_on(Cluster::in_memory(nodes), nodes).await
}

async fn with_stored_tokens_on(builder: Builder, nodes: usize) -> Shop {
    let builder = builder.configure(|config| config.http.tokens = tokens());
    let mut shop = Shop::start_with_work(builder, nodes).await;
    let options = Options { tokens: tokens(), ..Options::default() };
    shop.routers = (0..nodes).map(|node| shop.cluster.on_node(node).node_router(&options)).collect();
    shop
}

/// Stores a token, and returns its text.
pub(super) async fn create_token(shop: &Shop, name: &str, role: &str, scopes: &[&str]) -> String {
    let token = format!("the-stored-token-of-{name}");
    let body = json!({"role": role, "scopes": scopes, "sha256": token_hash(token.as_bytes())});
    let put = shop.send("PUT", &format!("/admin/v1/tokens/{name}")).json(&body);
    put.header("authorization", &format!("Bearer {ADMIN}")).await_answer().await.is(200);
    token
}

pub(super) async fn ask(shop: &Shop, method: &str, path: &str, token: &str) -> Answer {
    shop.send(method, path).header("authorization", &format!("Bearer {token}")).await_answer().await
}

/// Sends a change with a new idempotency key, and waits for its result.
pub(super) async fn change(shop: &Shop, route: &str, token: &str, body: &Value) -> Answer {
    let (method, path) = route.split_once(' ').expect("a method and a path");
    let send = shop.send(method, path).json(body).key(&rand::random::<u64>().to_string()).header("prefer", "wait=20");
    send.header("authorization", &format!("Bearer {token}")).await_answer().await
}

/// True if a request passes authorization. Accepted responses are not read to the end, because streams are endless.
async fn is_let_in(shop: &Shop, route: &str, token: Option<&str>) -> bool {
    let (method, template) = route.split_once(' ').expect("a method and a path");
    let mut request = Request::builder().method(method).uri(concrete(template));
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    let answered = shop.routers[0].clone().oneshot(request.body(Body::empty()).expect("a request")).await;
    let (head, body) = answered.expect("infallible").into_parts();
    if ![StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&head.status) {
        return true;
    }
    let problem = to_bytes(body, 1 << 20).await.expect("a problem in memory");
    let problem: Value = serde_json::from_slice(&problem).expect("JSON");
    // Other problems use the same status codes.
    problem["code"] != "unauthorized" && problem["code"] != "forbidden"
}

/// Builds a path that matches the template.
fn concrete(template: &str) -> String {
    let path = template.replace("{id}", "x").replace("{sku}", "x").replace("{type}", "order").replace("{name}", "x");
    path.replace("{code}", "no-quorum").replace("{file}", "swagger-ui.css").replace("{receipt}", "0-1-1-00000000")
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_lets_in_those_whose_role_its_description_names() {
    let shop = guarded().await;
    let document = ask(&shop, "GET", "/openapi.json", READ).await.is(200).body;
    let mut open = BTreeSet::new();
    for route in routes() {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        let security = &document["paths"][path][method.to_lowercase()]["security"];
        let needed = security[0]["bearer"][0].as_str().map(|name| Role::parse(name).expect("a role"));
        assert_eq!(is_let_in(&shop, &route, None).await, needed.is_none(), "{route} without a token");
        let Some(needed) = needed else {
            open.insert(path.to_owned());
            continue;
        };
        let roles = [Role::Metrics, Role::Read, Role::Write, Role::Write, Role::Admin];
        for (role, token) in roles.into_iter().zip([METRICS, READ, WRITE, WRITE_2, ADMIN]) {
            assert_eq!(is_let_in(&shop, &route, Some(token)).await, role >= needed, "{route} as {role}");
        }
    }
    assert_eq!(open, OPEN.map(str::to_owned).into());
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_does_what_it_is_for() {
    let shop = guarded().await;
    let put = |token: &'static str| {
        let put = shop.send("PUT", "/v1/inventory/mug").json(&json!({"on_hand": 3}));
        put.header("authorization", &format!("Bearer {token}")).await_answer()
    };
    assert_eq!(put(READ).await.is(403).text("code"), "forbidden");
    put(WRITE).await.is(200);
    assert_eq!(ask(&shop, "GET", "/v1/inventory/mug", READ).await.is(200).body["on_hand"], 3);
    let place = shop.send("POST", "/v1/orders").key("one").json(&order("mug", 1));
    place.header("authorization", &format!("Bearer {WRITE_2}")).await_answer().await.is(201);
    ask(&shop, "GET", "/admin/v1/status", READ).await.is(200);
    assert_eq!(ask(&shop, "HEAD", "/v1/inventory/mug", READ).await.is(200).text, "");
    let retry = "/admin/v1/dead-letters/dl_0_1/retry";
    let refused = ask(&shop, "POST", retry, WRITE).await.is(403);
    assert_eq!((refused.text("needs"), refused.text("role")), ("admin", "write"));
    assert!(refused.text("detail").contains("`shop` has `write`"), "{}", refused.text);
    assert_eq!(ask(&shop, "POST", retry, ADMIN).await.is(404).text("code"), "not-found");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_is_not_known_is_told_so_as_rfc_6750_has_it_and_nothing_else() {
    let shop = guarded().await;
    let basic = ("authorization", "Basic dXNlcjpwYXNz");
    let wrong = ("authorization", "Bearer token-of-nobody-at-all");
    for path in [
        "/v1/orders/ord_1",
        "/nowhere",
        "/admin/v1/status",
        "/metrics",
        "/problems/conflict",
        "/openapi.json",
        "/livez/x",
    ] {
        let problem = shop.get(path).problem().await;
        assert_eq!((problem.0, problem.1.as_str()), (401, "unauthorized"), "{path}");
        let answer = shop.get(path).await_answer().await;
        assert_eq!(answer.header("www-authenticate"), "Bearer realm=\"quorate\"", "{path}");
        let answer = shop.get(path).header(basic.0, basic.1).await_answer().await.is(401);
        assert_eq!(answer.header("www-authenticate"), "Bearer realm=\"quorate\"", "{path}: another scheme");
        let answer = shop.get(path).header(wrong.0, wrong.1).await_answer().await.is(401);
        assert!(answer.header("www-authenticate").ends_with("error=\"invalid_token\""), "{path}");
        assert!(!answer.text.contains("nobody"), "{}", answer.text);
    }
    // Authentication precedes validation of the method, the query and the body.
    assert_eq!(shop.send("BREW", "/v1/orders").problem().await.1, "unauthorized");
    assert_eq!(shop.send("DELETE", "/v1/orders").problem().await.1, "unauthorized");
    assert_eq!(shop.get(&format!("/v1/orders?access_token={ADMIN}")).problem().await.1, "unauthorized");
    let large = "x".repeat(2 << 20);
    assert_eq!(shop.send("POST", "/v1/orders").raw(&large).problem().await.1, "unauthorized");
    // An authenticated client gets the specific error.
    assert_eq!(ask(&shop, "GET", "/nowhere", READ).await.is(404).text("code"), "route-not-found");
    assert_eq!(ask(&shop, "DELETE", "/v1/orders", WRITE).await.is(405).text("code"), "method-not-allowed");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_are_counted_by_reason_and_no_token_is_shown() {
    let shop = guarded().await;
    shop.get("/v1/orders").await_answer().await.is(401);
    ask(&shop, "GET", "/v1/orders", "token-of-nobody-at-all").await.is(401);
    ask(&shop, "PUT", "/v1/inventory/mug", READ).await.is(403);
    let metrics = ask(&shop, "GET", "/metrics", READ).await.is(200).text;
    for reason in ["no_token", "unknown_token", "role"] {
        assert!(metrics.contains(&format!("quorate_http_refused_total{{reason=\"{reason}\"}}")), "{reason}: {metrics}");
    }
    let shown = Config { http: Options { tokens: tokens(), ..Options::default() }, ..Config::default() };
    let shown = shown.show(&quorate::config::Sources::default());
    let config = ask(&shop, "GET", "/admin/v1/config", READ).await.is(200).text;
    for text in [metrics, config, shown.clone()] {
        assert!([READ, WRITE, WRITE_2, ADMIN].iter().all(|token| !text.contains(token)), "{text}");
    }
    assert!(shown.contains("\"shop-2\"") && shown.contains("<redacted>"), "{shown}");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_that_mounts_the_routes_keeps_its_own_open_and_the_configured_tokens_guard_the_others() {
    let builder =
        Cluster::in_memory(1).app(quorate::shop::Shop::new()).configure(|config| config.http.tokens = tokens());
    let cluster = builder.start().await.expect("a cluster in memory starts");
    let mine = Router::new().route("/mine", get(|| async { "mine" })).fallback(|| async { "my own fallback" });
    let merged = mine.clone().merge(cluster.http_router_with(&RouteGroup::ALL));
    let nested = mine.nest("/quorate", cluster.http_router_with(&RouteGroup::ALL));
    for (app, prefix) in [(merged, ""), (nested, "/quorate")] {
        let status = |method: &'static str, path: String, token: Option<&'static str>| {
            let mut request = Request::builder().method(method).uri(path);
            if let Some(token) = token {
                request = request.header("authorization", format!("Bearer {token}"));
            }
            let answered = app.clone().oneshot(request.body(Body::empty()).expect("a request"));
            async { answered.await.expect("infallible").status().as_u16() }
        };
        assert_eq!(status("GET", "/mine".into(), None).await, 200);
        assert_eq!(status("GET", "/elsewhere".into(), None).await, 200);
        assert_eq!(status("GET", format!("{prefix}/readyz"), None).await, 200);
        assert_eq!(status("GET", format!("{prefix}/admin/v1/status"), None).await, 401);
        assert_eq!(status("GET", format!("{prefix}/admin/v1/status"), Some(READ)).await, 200);
        let discard = format!("{prefix}/admin/v1/dead-letters/dl_0_1/discard");
        assert_eq!(status("POST", discard.clone(), Some(WRITE)).await, 403);
        assert_eq!(status("POST", discard, Some(ADMIN)).await, 404);
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_cluster_whose_tokens_cannot_be_used_does_not_start() {
    let missing = || TokenOptions {
        token: None,
        token_file: Some("/nonexistent/token".into()),
        ..TokenOptions::new("ops", Role::Admin, "")
    };
    let builder = Cluster::in_memory(1).app(quorate::shop::Shop::new());
    let refused = builder.configure(move |config| config.http.tokens = vec![missing()]).start().await;
    let error = refused.err().expect("refused").to_string();
    assert!(error.contains("`ops`") && error.contains("/nonexistent/token"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_calls_need_the_same_tokens() {
    let shop = guarded().await;
    let status = async |method: &str, token: Option<&str>| {
        // A message whose first field, the id, is "x".
        let request =
            Request::post(format!("/quorate.v1.OrderService/{method}")).header("content-type", "application/grpc");
        let request =
            token.iter().fold(request, |request, token| request.header("authorization", format!("Bearer {token}")));
        let request = request.body(Body::from(&b"\0\0\0\0\x03\x0a\x01x"[..])).expect("a request");
        let response = shop.routers[0].clone().oneshot(request).await.expect("infallible");
        response.headers()["grpc-status"].to_str().expect("a number").parse::<u32>().expect("a number")
    };
    let (not_found, permission_denied, unauthenticated) = (5, 7, 16);
    assert_eq!(status("GetOrder", None).await, unauthenticated);
    assert_eq!(status("GetOrder", Some(READ)).await, not_found);
    assert_eq!(status("CancelOrder", Some(READ)).await, permission_denied);
    assert_eq!(status("CancelOrder", Some(WRITE)).await, not_found);
    shop.stop().await;
}
