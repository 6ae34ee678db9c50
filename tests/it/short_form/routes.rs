//! The routes that `#[quorate::entity]` writes.

use super::Account;
use axum::{
    Router,
    body::{Body, to_bytes},
    http::{HeaderMap, Request},
};
use quorate::{
    http::{
        RouteGroup,
        auth::{Role, TokenOptions},
    },
    prelude::*,
};
use serde_json::{Value, json};
use tower::ServiceExt;

struct Reply {
    status: u16,
    headers: HeaderMap,
    body: Value,
}

/// `route` is a method and a path.
async fn send(router: &Router, route: &str, headers: &[(&str, &str)], body: &str) -> Reply {
    let (method, path) = route.split_once(' ').expect("a method and a path");
    let mut request = Request::builder().method(method).uri(path).header("content-type", "application/json");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let response = router.clone().oneshot(request.body(Body::from(body.to_owned())).expect("a request")).await;
    let (head, body) = response.expect("infallible").into_parts();
    let body = to_bytes(body, usize::MAX).await.expect("a body in memory");
    Reply {
        status: head.status.as_u16(),
        headers: head.headers,
        body: serde_json::from_slice(&body).unwrap_or_default(),
    }
}

async fn post(router: &Router, command: &str, key: &str, body: &str) -> Reply {
    send(router, &format!("POST /v1/accounts/ada/{command}"), &[("idempotency-key", key)], body).await
}

async fn start(builder: Builder) -> (Cluster, Router) {
    crate::logs();
    let cluster = builder.app(Account::with_routes()).start().await.expect("it starts");
    let router = cluster.http_router_with(&RouteGroup::ALL);
    (cluster, router)
}

#[tokio::test]
async fn command_has_its_reply_its_rejection_and_its_key() {
    let (cluster, router) = start(Cluster::in_memory(1)).await;
    for is_replay in [false, true] {
        let reply = post(&router, "deposit", "1", r#"{"amount": 20}"#).await;
        assert_eq!((reply.status, reply.body), (200, json!({"balance": 20})));
        assert_eq!(reply.headers["etag"], "\"1\"");
        assert_eq!(reply.headers.contains_key("idempotent-replayed"), is_replay);
        assert!(reply.headers.contains_key("x-receipt"));
    }
    let Reply { status, body, .. } = post(&router, "withdraw", "2", r#"{"amount": 23}"#).await;
    assert_eq!((status, &body["detail"], &body["rejection"]), (409, &json!("3 are missing"), &json!({"missing": 3})));
    assert!(body["trace_id"].is_string(), "{body}");
    assert_eq!(post(&router, "withdraw", "1", r#"{"amount": 20}"#).await.body["code"], "idempotency-key-reused");

    for (version, status) in [("\"7\"", 412), ("\"1\"", 200)] {
        let headers = [("idempotency-key", "3"), ("if-match", version)];
        assert_eq!(send(&router, "POST /v1/accounts/ada/withdraw", &headers, r#"{"amount": 1}"#).await.status, status);
    }
    assert_eq!(post(&router, "close", "4", "").await.status, 200, "a command without parameters needs no body");
    assert_eq!(send(&router, "GET /v1/accounts/ada", &[], "").await.status, 404);
    cluster.shutdown().await;
}

#[tokio::test]
async fn wrong_request_and_unlisted_command_change_nothing() {
    let (cluster, router) = start(Cluster::in_memory(1)).await;
    let bodies = [
        (r#"{"amount": -1}"#, "amount"),
        (r#"{"amount": 1, "bonsu": 2}"#, "bonsu"),
        ("", "amount"),
        ("[1, 2]", "body"),
    ];
    for (body, field) in bodies {
        let reply = post(&router, "deposit", "1", body).await;
        assert_eq!((reply.status, &reply.body["errors"][0]["field"]), (422, &json!(field)), "{body}");
    }
    let valid = r#"{"amount": 1}"#;
    assert_eq!(post(&router, "deposit", "1", "{").await.body["code"], "malformed-json");
    assert_eq!(post(&router, "deposit?bonus=1", "1", valid).await.body["code"], "invalid-parameter");
    let without_key = send(&router, "POST /v1/accounts/ada/deposit", &[], valid).await;
    assert_eq!(without_key.body["code"], "idempotency-key-missing");
    assert_eq!(send(&router, "POST /v1/accounts/a%20b/deposit", &[("idempotency-key", "1")], valid).await.status, 404);
    assert_eq!(post(&router, "collect", "1", r#"{"from": "bob", "amount": 1}"#).await.status, 404);
    assert_eq!(cluster.entity::<Account>("ada").state(Consistency::Linearizable).await.expect("read").version, 0);
    cluster.shutdown().await;
}

#[tokio::test]
async fn read_has_the_version_and_needs_an_entity_that_exists() {
    let (cluster, router) = start(Cluster::in_memory(1)).await;
    assert_eq!(send(&router, "GET /v1/accounts/ada/is_rich", &[], "").await.status, 404);
    post(&router, "deposit", "1", r#"{"amount": 13}"#).await;
    assert_eq!(send(&router, "GET /v1/accounts/ada", &[], "").await.status, 404, "`exists` is false");
    post(&router, "deposit", "2", r#"{"amount": 80, "bonus": 7}"#).await;
    let state = send(&router, "GET /v1/accounts/ada", &[], "").await;
    assert_eq!((state.status, state.body), (200, json!({"balance": 100})));
    assert_eq!(send(&router, "GET /v1/accounts/ada/is_rich?consistency=local", &[], "").await.body, true);
    assert_eq!(send(&router, "GET /v1/accounts/ada/is_rich", &[("if-none-match", "\"2\"")], "").await.status, 304);
    cluster.shutdown().await;
}

#[tokio::test]
async fn routes_need_a_token_and_have_the_scope_of_their_type() {
    const ADMIN: &str = "an-admin-token-of-sufficient-length";
    let entry = TokenOptions::new("root", Role::Admin, ADMIN);
    let builder = Cluster::in_memory(1).configure(move |config| config.http.tokens = vec![entry.clone()]);
    let (cluster, router) = start(builder).await;
    assert_eq!(post(&router, "close", "1", "").await.status, 401);
    for (role, scope, status) in [("write", "account", 200), ("write", "other", 403), ("read", "account", 403)] {
        let token = format!("a-token-of-sufficient-length-to-{role}-{scope}");
        let sha256 = quorate_http::__private::token_hash(token.as_bytes());
        let stored = json!({"role": role, "scopes": [format!("app:{scope}")], "sha256": sha256}).to_string();
        let route = format!("PUT /admin/v1/tokens/{role}-{scope}");
        assert_eq!(send(&router, &route, &[("authorization", &format!("Bearer {ADMIN}"))], &stored).await.status, 200);
        let headers = [("authorization", &*format!("Bearer {token}")), ("idempotency-key", "1")];
        assert_eq!(send(&router, "POST /v1/accounts/ada/close", &headers, "").await.status, status, "{role} {scope}");
    }
    cluster.shutdown().await;
}

#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
struct Note(String);

#[quorate::entity(name = "note", http = "/v1/notes", get(state, text), post(write))]
impl Note {
    fn write(note: &mut Draft<Self>, text: Option<String>) {
        note.emit(text.unwrap_or_default());
    }

    fn text(&self) -> &str {
        &self.0
    }

    fn evolve(&mut self, text: &String) {
        self.0.clone_from(text);
    }
}

#[tokio::test]
async fn description_has_the_listed_routes_with_their_types() {
    let (cluster, router) = start(Cluster::in_memory(1).app(Note::with_routes())).await;
    let description = send(&router, "GET /openapi.json", &[], "").await.body;
    assert_eq!(description["info"]["title"], "Quorate");
    let paths = description["paths"].as_object().expect("paths");
    let own: Vec<_> = paths.keys().filter_map(|path| path.strip_prefix("/v1/accounts/{id}")).collect();
    assert_eq!(own, ["", "/close", "/deposit", "/is_rich", "/withdraw"]);

    let schema = |of: &Value| of["content"]["application/json"]["schema"].clone();
    let deposit = &paths["/v1/accounts/{id}/deposit"]["post"];
    assert_eq!([&deposit["summary"], &deposit["description"]], ["Add money.", "A bonus counts, too."]);
    let body = schema(&deposit["requestBody"]);
    assert_eq!((&body["required"], &body["properties"]["bonus"]["type"]), (&json!(["amount"]), &json!("integer")));
    assert_eq!(schema(&deposit["responses"]["200"])["required"], json!(["balance"]));
    assert_eq!(deposit["responses"]["409"]["$ref"], "#/components/responses/Problem409");
    assert_eq!(deposit["parameters"][1]["name"], "Idempotency-Key");
    assert_eq!(deposit["parameters"][1]["required"], true);

    assert_eq!(schema(&paths["/v1/notes/{id}"]["get"]["responses"]["200"]), json!({}), "it has no `ToSchema`");
    assert_eq!(schema(&paths["/v1/notes/{id}/text"]["get"]["responses"]["200"])["type"], "string");
    assert_eq!(paths["/v1/notes/{id}/write"]["post"]["requestBody"]["required"], Value::Null);
    cluster.shutdown().await;
}
