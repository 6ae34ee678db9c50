//! Stored tokens: their scopes, their revocation, and nodes that have not heard of them.

use super::{ADMIN, ask, change, create_token, with_stored_tokens, with_stored_tokens_on};
use crate::{
    http::{PATIENCE, Shop, order, paid_with},
    support::harness::wait_until,
};
use axum::{
    body::{Body, to_bytes},
    http::Request,
};
use quorate::Cluster;
use quorate_net::transport::memory::Network;
use serde_json::json;
use tokio::time::timeout;
use tower::ServiceExt;

async fn status_at(shop: &Shop, node: usize, token: &str) -> u16 {
    let send = shop.send_to(node, "GET", "/admin/v1/config").header("authorization", &format!("Bearer {token}"));
    send.await_answer().await.status.as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn checkout_token_reads_the_next_action_and_cannot_refund() {
    let shop = with_stored_tokens(1).await;
    let web = create_token(&shop, "web", "write", &["checkout"]).await;
    change(&shop, "PUT /v1/inventory/mug", ADMIN, &json!({"on_hand": 1})).await.is(200);
    let placed = change(&shop, "POST /v1/orders", &web, &paid_with("pm_card_3ds", order("mug", 1))).await.is(201);
    let path = format!("/v1/payments/{}", placed.text("payment_id"));
    let payment = ask(&shop, "GET", &path, &web).await.is(200);
    assert!(payment.body["next_action"].is_object(), "{}", payment.text);
    ask(&shop, "GET", "/v1/payments", &web).await.is(403);
    change(&shop, &format!("POST {path}/refunds"), &web, &json!({})).await.is(403);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn console_learns_the_rights_of_any_valid_token() {
    let shop = with_stored_tokens(1).await;
    let mailer = create_token(&shop, "mailer", "read", &["queues:mail"]).await;
    let rights = || shop.get("/console").header("accept", "application/json");
    rights().await_answer().await.is(401);
    let answer = rights().header("authorization", &format!("Bearer {mailer}")).await_answer().await.is(200);
    assert_eq!(answer.body, json!({"name": "mailer", "role": "read", "scopes": ["queues:mail"]}));

    let with_routes = shop.get("/console?routes=true").header("accept", "application/json");
    let answer = with_routes.header("authorization", &format!("Bearer {mailer}")).await_answer().await.is(200);
    assert_eq!(answer.body["routes"]["GET /v1/tasks"], json!(["mail"]));
    for refused in ["GET /v1/queues", "GET /v1/workflows", "POST /v1/orders"] {
        assert!(answer.body["routes"].get(refused).is_none(), "{refused}");
    }
    let changes = json!({"path": "/v1/*", "is_for_reading": false, "is_allowed": false});
    assert!(answer.body["paths"].as_array().is_some_and(|paths| paths.contains(&changes)), "{}", answer.text);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn revocation_ends_the_streams_of_its_token_on_every_node() {
    let shop = with_stored_tokens(3).await;
    let revoked = create_token(&shop, "agency", "read", &[]).await;
    let kept = create_token(&shop, "staff", "read", &[]).await;
    let placed = change(&shop, "POST /v1/orders", ADMIN, &order("mug", 1)).await.is(201);
    let open = async |node: usize, path: &str, token: &str| {
        let request = Request::get(path).header("accept", "text/event-stream");
        let request = request.header("authorization", format!("Bearer {token}")).body(Body::empty());
        let response = shop.routers[node].clone().oneshot(request.expect("a request")).await.expect("infallible");
        assert_eq!(response.status(), 200);
        response.into_body()
    };
    let of_order = format!("/v1/orders/{}/events", placed.text("id"));
    let ending = [open(1, &of_order, &revoked).await, open(2, "/admin/v1/events", &revoked).await];
    let staying = tokio::spawn(to_bytes(open(1, &of_order, &kept).await, usize::MAX));

    ask(&shop, "DELETE", "/admin/v1/tokens/agency", ADMIN).await.is(200);
    for stream in ending {
        timeout(PATIENCE, to_bytes(stream, usize::MAX)).await.expect("the stream ends").expect("no error");
    }
    assert!(!staying.is_finished());
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_that_waits_with_a_revoked_token_gets_401_and_holds_no_later_task() {
    let shop = with_stored_tokens(1).await;
    let mailer = create_token(&shop, "mailer", "write", &["queues:mail"]).await;
    let lease = json!({"wait": "60s", "worker": "w1"});
    let revoke = async {
        let is_waiting = || async { ask(&shop, "GET", "/v1/queues/mail", ADMIN).await.text.contains("w1") };
        wait_until("the worker waits", PATIENCE, is_waiting).await;
        ask(&shop, "DELETE", "/admin/v1/tokens/mailer", ADMIN).await.is(200);
    };
    let (refused, ()) = tokio::join!(change(&shop, "POST /v1/queues/mail/lease", &mailer, &lease), revoke);
    assert!(refused.is(401).text("detail").contains("revoked"));
    change(&shop, "POST /v1/tasks", ADMIN, &json!({"queue": "mail", "payload": 1})).await.is(201);
    let leased = change(&shop, "POST /v1/queues/mail/lease", ADMIN, &json!({"wait": "20s"})).await.is(200);
    assert_eq!(leased.body["tasks"][0]["payload"], 1);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_calls_a_token_unknown_only_if_the_majority_agrees() {
    let network = Network::new();
    let shop = with_stored_tokens_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    // The other nodes may not have heard of a token yet when its creation is answered.
    let early = create_token(&shop, "early", "read", &[]).await;
    assert_eq!([status_at(&shop, 1, &early).await, status_at(&shop, 2, &early).await], [200, 200]);
    assert_eq!(status_at(&shop, 2, "a-token-that-nobody-has-made").await, 401);

    network.isolate(shop.cluster.on_node(2).name());
    let can_create = || async { ask(&shop, "GET", "/admin/v1/tokens", ADMIN).await.status == 200 };
    wait_until("the catalog has an owner", PATIENCE, can_create).await;
    let late = create_token(&shop, "late", "read", &[]).await;
    assert_eq!([status_at(&shop, 2, &early).await, status_at(&shop, 2, &late).await], [200, 503]);
    assert_eq!(status_at(&shop, 2, "too-short").await, 401);

    network.heal_all();
    let is_accepted = || async {
        let status = status_at(&shop, 2, &late).await;
        assert_ne!(status, 401);
        status == 200
    };
    wait_until("the node knows the token", PATIENCE, is_accepted).await;
    shop.stop().await;
}
