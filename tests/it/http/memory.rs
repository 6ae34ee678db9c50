//! Requests and responses count against `http.body_memory_max`. A response that the test keeps is one that is not read.

use super::Shop;
use axum::{
    Router,
    body::{Body, to_bytes},
    http::{Request, Version},
    response::Response,
};
use bytesize::ByteSize;
use futures::{FutureExt, future::join_all};
use quorate::{Cluster, http::Options};
use serde_json::{Value, json};
use tower::ServiceExt;

const BUDGET_BYTES: usize = 2 << 20;
const DOCUMENT_BYTES: usize = 200_000;
const DOCUMENTS: usize = 4;
const LIST: &str = "/v1/documents/large";

async fn node_with_large_documents() -> Shop {
    let mut shop = Shop::start_with_work(Cluster::in_memory(1), 1).await;
    let options = Options { body_memory_max: ByteSize::b(BUDGET_BYTES as u64), ..Options::default() };
    shop.routers[0] = shop.cluster.node_router(&options);
    for id in 0..DOCUMENTS {
        shop.send("PUT", &format!("{LIST}/{id}")).json(&document()).await_answer().await.is(201);
    }
    shop
}

fn document() -> Value {
    json!({"text": "x".repeat(DOCUMENT_BYTES)})
}

async fn unread(router: &Router, method: &str, path: &str, body: &str) -> Response {
    let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
    router.clone().oneshot(request.body(Body::from(body.to_owned())).expect("a request")).await.expect("infallible")
}

#[tokio::test]
async fn large_requests_take_turns_and_none_is_refused() {
    let shop = node_with_large_documents().await;
    let lists = join_all((0..6).map(|_| shop.get(LIST).await_answer()));
    let puts = join_all(
        (0..4).map(|id| shop.send("PUT", &format!("/v1/documents/more/{id}")).json(&document()).await_answer()),
    );
    let (lists, puts) = tokio::join!(lists, puts);
    for list in lists {
        assert_eq!(list.is(200).body["data"].as_array().map(Vec::len), Some(DOCUMENTS));
    }
    for put in puts {
        put.is(201);
    }
    shop.stop().await;
}

#[tokio::test]
async fn unread_responses_stop_large_requests_unchanged_and_no_small_ones() {
    let shop = node_with_large_documents().await;
    let router = &shop.routers[0];
    let first = unread(router, "GET", LIST, "").await;
    // The connection has taken the bytes, and has not sent them yet.
    let first = to_bytes(first.into_body(), usize::MAX).await.expect("a body");
    let second = unread(router, "GET", &format!("{LIST}/0"), "").await;
    assert!(first.len() > DOCUMENTS * DOCUMENT_BYTES && second.status() == 200);

    let put = shop.send("PUT", "/v1/documents/more/refused").json(&document()).problem();
    let (list, put) = tokio::join!(shop.get(LIST).problem(), put);
    for (status, code, _) in [list, put] {
        assert_eq!((status, code.as_str()), (503, "body-memory-full"));
    }
    shop.get("/v1/documents/more/refused").await_answer().await.is(404);
    shop.send("PUT", "/v1/documents/more/small").json(&json!({})).await_answer().await.is(201);

    let mut waiting = Box::pin(shop.get(LIST).await_answer());
    assert!(waiting.as_mut().now_or_never().is_none());
    drop((first, second));
    waiting.await.is(200);
    shop.stop().await;
}

#[tokio::test]
async fn write_whose_response_finds_no_room_has_an_unknown_outcome() {
    let shop = node_with_large_documents().await;
    let path = format!("{LIST}/0");
    let mut responses = Vec::new();
    for number in 0..=2 * BUDGET_BYTES / DOCUMENT_BYTES {
        responses.push(unread(&shop.routers[0], "PATCH", &path, &json!({"number": number}).to_string()).await);
    }
    let last = responses.pop().expect("there are some");
    assert!(responses.iter().all(|response| response.status() == 200));
    assert_eq!(last.status(), 504);
    let number = responses.len();
    drop(responses);
    assert_eq!(shop.get(&path).await_answer().await.is(200).body["number"], number);
    shop.stop().await;
}

#[tokio::test]
async fn unread_responses_over_http2_are_limited_and_their_refusal_has_no_body() {
    let shop = Shop::start(1).await;
    let send = async || {
        let request = Request::get("/nowhere").version(Version::HTTP_2).header("x-large", "x".repeat(60_000));
        shop.routers[0].clone().oneshot(request.body(Body::empty()).expect("a request")).await.expect("infallible")
    };
    let mut responses = Vec::new();
    for _ in 0..600 {
        responses.push(send().await);
    }
    let refusal = responses.pop().expect("there are some");
    assert_eq!((responses[0].status().as_u16(), refusal.status().as_u16()), (404, 503));
    assert_eq!(to_bytes(refusal.into_body(), usize::MAX).await.expect("a body"), "");
    drop(responses);
    assert_eq!(send().await.status(), 404);
    shop.stop().await;
}

#[tokio::test]
async fn problem_does_not_repeat_a_long_name() {
    let shop = Shop::start(1).await;
    let body = json!({"ä".repeat(100_000): 1});
    let problem = shop.send("PUT", "/v1/inventory/mug").json(&body).await_answer().await.is(422);
    assert!(problem.text.len() < 16 << 10, "{} bytes", problem.text.len());
    shop.stop().await;
}

#[tokio::test]
async fn node_with_limited_memory_serves_two_backups_at_a_time() {
    let builder = Cluster::in_memory(1).configure(|config| config.node.memory_max = Some(ByteSize::mib(256)));
    let shop = Shop::start_on(builder.app(quorate::shop::Shop::new()), 1).await;
    let mut backups = Vec::new();
    for _ in 0..3 {
        backups.push(unread(&shop.routers[0], "POST", "/admin/v1/backup", "").await);
    }
    assert_eq!(backups.iter().map(|backup| backup.status().as_u16()).collect::<Vec<_>>(), [200, 200, 429]);
    drop(backups);
    shop.stop().await;
}
