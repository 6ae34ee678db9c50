//! The routes embedded in an application: route selection, and access to the admin routes.

use super::{Shop, routes_table::routes};
use axum::{
    Extension, Router,
    body::{Body, to_bytes},
    extract::{ConnectInfo, connect_info::MockConnectInfo},
    http::Request,
    routing::get,
};
use quorate::{Cluster, cluster::ServeError, http::RouteGroup};
use serde_json::Value;
use std::net::SocketAddr;
use tower::ServiceExt;

async fn ask(app: &Router, method: &str, path: &str) -> (u16, String) {
    let request = Request::builder().method(method).uri(path).body(Body::empty()).expect("a request");
    let (head, body) = app.clone().oneshot(request).await.expect("infallible").into_parts();
    if head.status.is_success() {
        // A stream has no end.
        return (head.status.as_u16(), String::new());
    }
    let bytes = to_bytes(body, 1 << 20).await.expect("a body in memory");
    (head.status.as_u16(), String::from_utf8_lossy(&bytes).into_owned())
}

fn code(problem: &str) -> String {
    let problem: Value = serde_json::from_str(problem).unwrap_or_default();
    problem["code"].as_str().unwrap_or_default().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_has_the_shop_and_the_probes_and_chooses_the_rest() {
    let shop = Shop::start(1).await;
    // The application's metrics do not collide with the node's.
    let mine = || {
        let own = Router::new().route("/metrics", get(|| async { "my own" }));
        own.fallback(|| async { (axum::http::StatusCode::IM_A_TEAPOT, "my own fallback") })
    };
    let app = mine().merge(shop.cluster.http_router());
    for (path, status) in
        [("/readyz", 200), ("/v1/orders", 200), ("/openapi.json", 200), ("/problems/no-quorum", 200), ("/metrics", 200)]
    {
        assert_eq!(ask(&app, "GET", path).await.0, status, "{path}");
    }
    for path in ["/elsewhere", "/admin/v1/status", "/admin/v1/sagas", "/console"] {
        assert_eq!(ask(&app, "GET", path).await, (418, "my own fallback".into()), "{path}");
    }
    let chosen = [RouteGroup::Admin, RouteGroup::Probes, RouteGroup::Probes];
    let app = mine().merge(shop.cluster.http_router_with(&chosen));
    assert_eq!(ask(&app, "GET", "/readyz").await.0, 200);
    assert_eq!(ask(&app, "GET", "/console").await.0, 200);
    assert_eq!(ask(&app, "GET", "/admin/v1/status").await.0, 403);
    assert_eq!(ask(&app, "GET", "/v1/orders").await.0, 418);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn administration_of_an_open_node_is_for_this_machine_only() {
    let shop = Shop::start(1).await;
    let node = shop.cluster.node_router(&quorate::http::Options { open: true, ..Default::default() });
    let from = |address: &str| {
        let address: SocketAddr = address.parse().expect("an address");
        node.clone().layer(Extension(ConnectInfo(address)))
    };
    let (local, remote) = (from("127.0.0.1:1024"), from("192.0.2.7:1024"));
    let admin: Vec<String> = routes().into_iter().filter(|route| route.contains(" /admin/")).collect();
    assert!(admin.len() > 15, "{admin:?}");
    for route in admin {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        let (status, problem) = ask(&remote, method, path).await;
        assert_eq!((status, code(&problem).as_str()), (403, "local-only"), "{route}");
        assert!(problem.contains("192.0.2.7") && problem.contains("http.tokens"), "{problem}");
    }
    assert_eq!(ask(&local, "GET", "/admin/v1/status").await.0, 200);
    for path in ["/v1/orders", "/readyz", "/metrics", "/console"] {
        assert_eq!(ask(&remote, "GET", path).await.0, 200, "{path}");
    }
    // This application does not provide the client's address.
    let (status, problem) = ask(&node, "GET", "/admin/v1/status").await;
    assert_eq!((status, code(&problem).as_str()), (403, "local-only"));
    assert!(problem.contains("into_make_service_with_connect_info"), "{problem}");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_apps_own_server_gives_no_data_to_other_machines_or_names() {
    let shop = Shop::start(1).await;
    let app = shop.cluster.http_router();
    let remote = app.clone().layer(Extension(ConnectInfo(SocketAddr::from(([192, 0, 2, 7], 1024)))));
    let (status, problem) = ask(&remote, "GET", "/v1/orders").await;
    assert_eq!((status, code(&problem).as_str()), (403, "local-only"));
    assert_eq!(ask(&remote, "GET", "/readyz").await.0, 200);
    for host in ["other.test", "192.0.2.1:3000"] {
        let (status, problem) = ask(&app, "GET", &format!("http://{host}/v1/orders")).await;
        assert_eq!((status, code(&problem).as_str()), (403, "unknown-host"), "{host}");
    }
    assert_eq!(ask(&app, "GET", "http://localhost:3000/v1/orders").await.0, 200);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_sees_the_same_client_as_http() {
    let shop = Shop::start(1).await;
    let node = shop.cluster.node_router(&quorate::http::Options::default());
    for (address, expected) in [([127, 0, 0, 1], 404), ([192, 0, 2, 7], 403)] {
        let app = node.clone().layer(MockConnectInfo(SocketAddr::from((address, 1024))));
        let (status, problem) = ask(&app, "GET", "/v1/orders/x").await;
        assert_eq!(status, expected);
        // A message whose first field, the id, is "x".
        let message = Body::from(&b"\0\0\0\0\x03\x0a\x01x"[..]);
        let call = Request::post("/quorate.v1.OrderService/GetOrder").header("content-type", "application/grpc");
        let response = app.oneshot(call.body(message).expect("a request")).await.expect("infallible");
        assert_eq!(response.headers()["x-error-code"], code(&problem).as_str());
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_serves_the_network_only_with_tokens_or_if_it_is_open() {
    let on_network = || Cluster::in_memory(1).configure(|config| config.node.http = "0.0.0.0:0".into());
    let Err(refusal) = on_network().start().await else { panic!("it has started") };
    assert!(refusal.to_string().contains("http.open"), "{refusal}");
    on_network().configure(|config| config.http.open = true).start().await.expect("it starts").shutdown().await;

    let cluster = Cluster::in_memory(1).start().await.expect("it starts");
    let listener = tokio::net::TcpListener::bind("0.0.0.0:0").await.expect("a port");
    assert!(matches!(cluster.serve_on(listener, Router::new()).await, Err(ServeError::Exposed(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_on_disk_gives_no_data_to_a_client_of_unknown_origin() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let shop = Shop::start_on(Cluster::single_node(dir.path()).app(quorate::shop::Shop::new()), 1).await;
    let app = shop.cluster.http_router();
    for uri in ["/v1/orders", "http://localhost/v1/orders"] {
        let (status, problem) = ask(&app, "GET", uri).await;
        assert_eq!((status, code(&problem).as_str()), (403, "local-only"), "{uri}");
        assert!(problem.contains("into_make_service_with_connect_info"), "{problem}");
    }
    assert_eq!(ask(&app, "GET", "/readyz").await.0, 200);
    let local = app.layer(Extension(ConnectInfo(SocketAddr::from(([127, 0, 0, 1], 1024)))));
    assert_eq!(ask(&local, "GET", "/v1/orders").await.0, 200);
    shop.stop().await;
}
