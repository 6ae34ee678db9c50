//! Runs all of `bench` against a simulated cluster.

use super::*;
use axum::{
    Json, Router,
    extract::Path as Segment,
    http::{HeaderMap, StatusCode},
    routing,
};
use serde_json::{Value, json};
use std::{collections::BTreeSet, sync::Mutex};

/// The requests that the simulated node received.
#[derive(Default)]
struct Seen {
    stocked: Mutex<BTreeSet<String>>,
    ordered: Mutex<BTreeSet<String>>,
    keys: Mutex<Vec<String>>,
}

/// A node that confirms everything, except that every fifth order is refused.
async fn pretend() -> (String, Arc<Seen>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let seen = Arc::new(Seen::default());
    let members =
        json!({ "data": [{ "http": address, "gossip": "alive" }, { "http": "127.0.0.1:1", "gossip": "down" }] });
    let (put, post) = (seen.clone(), seen.clone());
    let router = Router::new()
        .route("/admin/v1/members", routing::get(|| async { Json(members) }))
        .route(
            "/v1/inventory/{sku}",
            routing::put(|Segment(sku): Segment<String>| async move {
                put.stocked.lock().expect("lock").insert(sku);
                Json(json!({}))
            }),
        )
        .route("/v1/orders/{id}", routing::get(|Segment(id): Segment<String>| async move { Json(json!({ "id": id })) }))
        .route(
            "/v1/orders",
            routing::post(|headers: HeaderMap, Json(order): Json<Value>| async move {
                let mut keys = post.keys.lock().expect("lock");
                keys.push(headers["idempotency-key"].to_str().expect("text").to_owned());
                post.ordered.lock().expect("lock").insert(order["items"][0]["sku"].as_str().expect("a sku").to_owned());
                if keys.len().is_multiple_of(5) && headers.contains_key("prefer") {
                    return (StatusCode::TOO_MANY_REQUESTS, Json(json!({ "code": "overloaded" })));
                }
                (StatusCode::CREATED, Json(json!({ "id": format!("ord_{}", keys.len()), "status": "confirmed" })))
            })
            .layer(axum::middleware::map_response(|mut answer: axum::response::Response| async move {
                answer.headers_mut().insert("x-receipt", "3-2-1047-9c0b7e11".parse().expect("visible"));
                answer
            })),
        );
    tokio::spawn(async move { axum::serve(listener, router).await });
    (format!("http://{address}"), seen)
}

async fn bench(url: &str, arguments: &[&str]) -> (Result<(), Failure>, Value) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("result.json");
    let fixed = ["--duration", "300ms", "--warmup", "50ms", "--concurrency", "4", "--url", url, "--json"];
    let all = fixed.iter().copied().chain([file.to_str().expect("a path")]).chain(arguments.iter().copied());
    let args = crate::cli::args::parse(&Vec::from_iter(all));
    let result = run(&args).await;
    let report = std::fs::read(&file).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
    (result, report)
}

#[tokio::test]
async fn checkout_counts_what_was_confirmed_and_errors_by_code() {
    let (url, seen) = pretend().await;
    let (result, report) = bench(&url, &["--skus", "7"]).await;
    assert_eq!(result, Ok(()));
    assert!(report["succeeded"].as_u64() > Some(0), "{report}");
    assert!(report["errors"]["overloaded"].as_u64() > Some(0), "{report}");
    assert_eq!(report["nodes"].as_array().map(Vec::len), Some(1), "the node that is down is left out: {report}");
    assert_eq!(report["concurrency"], 4);
    let keys = seen.keys.lock().expect("lock");
    assert_eq!(keys.iter().collect::<BTreeSet<_>>().len(), keys.len(), "no idempotency key twice");
    assert_eq!(seen.stocked.lock().expect("lock").len(), 7);
    assert!(seen.ordered.lock().expect("lock").is_subset(&seen.stocked.lock().expect("lock")));
}

#[tokio::test]
async fn receipts_of_what_was_acknowledged_are_kept_in_a_file() {
    let (url, seen) = pretend().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("receipts.jsonl");
    let (result, _) = bench(&url, &["--workload", "place", "--receipts", file.to_str().expect("a path")]).await;
    assert_eq!(result, Ok(()));
    let kept = std::fs::read_to_string(&file).expect("the file");
    let lines: Vec<Value> = kept.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert!(lines.iter().all(|line| line["receipt"] == "3-2-1047-9c0b7e11"), "{kept}");
    let ids: BTreeSet<&str> = lines.iter().filter_map(|line| line["id"].as_str()).collect();
    assert!(!ids.is_empty() && ids.len() <= seen.keys.lock().expect("lock").len());
    let (result, _) = bench(&url, &["--receipts", "/nonexistent/r.jsonl"]).await;
    assert!(matches!(&result, Err(Failure::Usage(text)) if text.contains("/nonexistent/r.jsonl")), "{result:?}");
}

#[tokio::test]
async fn baskets_have_their_own_keys_and_need_three_skus() {
    let (url, seen) = pretend().await;
    let (result, _) = bench(&url, &["--workload", "basket", "--skus", "2"]).await;
    assert!(matches!(&result, Err(Failure::Usage(text)) if text.contains("--skus")), "{result:?}");
    let (result, _) = bench(&url, &["--workload", "basket", "--skus", "3"]).await;
    assert_eq!(result, Ok(()));
    let keys = seen.keys.lock().expect("lock");
    assert_eq!(keys.iter().collect::<BTreeSet<_>>().len(), keys.len());
}

#[tokio::test]
async fn rate_sets_the_number_of_requests() {
    let (url, _) = pretend().await;
    let (result, report) = bench(&url, &["--workload", "place", "--skus", "1", "--rate", "100"]).await;
    assert_eq!(result, Ok(()));
    assert_eq!(report["succeeded"], 30, "{report}");
    assert_eq!(report["failed"], 0, "{report}");
}

#[tokio::test]
async fn overload_shows_as_latency_and_unsent_requests() {
    let (url, _) = pretend().await;
    // Each connection pauses after a refused order, so the four send about 1,000 requests per second at most.
    let (_, report) = bench(&url, &["--skus", "1", "--rate", "10000"]).await;
    let count = |name: &str| report[name].as_u64().expect("a count");
    assert_eq!(count("succeeded") + count("failed"), 3000, "{report}");
    assert!(report["errors"].to_string().contains("not sent"), "{report}");
    assert!(count("succeeded") == 0 || report["latency_ms"]["p50"].as_f64() > Some(300.0), "{report}");
}

/// Runs an open loop. Returns the columns of each line of its trace.
async fn trace_of(urls: &str, arguments: &[&str]) -> Vec<Vec<String>> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("trace.tsv");
    let fixed = ["--url", urls, "--trace", file.to_str().expect("a path")];
    let args = crate::cli::args::parse(&[&fixed, arguments].concat());
    assert_eq!(run(&args).await, Ok(()));
    let text = std::fs::read_to_string(&file).expect("the trace");
    text.lines().skip(1).map(|line| line.split('\t').map(str::to_owned).collect()).collect()
}

#[tokio::test]
async fn every_arrival_is_traced_with_its_status() {
    let (url, seen) = pretend().await;
    let lines = trace_of(&url, &["--skus", "1", "--arrivals", "20:500ms,40:500ms"]).await;
    assert_eq!(lines.len(), 30);
    let refused = lines.iter().filter(|line| line[5] == "429" && line[6] == "overloaded").count();
    let keys = seen.keys.lock().expect("lock");
    assert_eq!(refused, keys.len() / 5);
    assert_eq!(keys.iter().collect::<BTreeSet<_>>().len(), keys.len(), "no idempotency key twice");
}

#[tokio::test]
async fn arrivals_beyond_the_connection_limit_are_not_sent() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let slow = || async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        Json(json!({}))
    };
    let router = Router::new().route("/v1/documents/bench/{id}", routing::put(slow));
    tokio::spawn(async move { axum::serve(listener, router).await });
    let arguments = ["--workload", "document", "--concurrency", "4", "--arrivals", "20:500ms"];
    let lines = trace_of(&format!("{url},{url}"), &arguments).await;
    let unsent = lines.iter().filter(|line| line[6].starts_with("not sent")).count();
    assert_eq!(lines.len(), 10);
    assert!(unsent >= 6, "{lines:?}");
}

#[tokio::test]
async fn a_hot_sku_is_one_sku() {
    let (url, seen) = pretend().await;
    let (result, _) = bench(&url, &["--workload", "hot-sku"]).await;
    assert_eq!(result, Ok(()));
    assert_eq!(seen.ordered.lock().expect("lock").len(), 1);
}

#[tokio::test]
async fn reads_place_their_orders_first() {
    let (url, seen) = pretend().await;
    let (result, report) = bench(&url, &["--workload", "read", "--skus", "3"]).await;
    assert_eq!(result, Ok(()));
    assert_eq!(seen.keys.lock().expect("lock").len(), 512);
    assert_eq!(report["failed"], 0, "{report}");
}

#[tokio::test]
async fn nobody_there_is_unavailable() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    drop(listener);
    let (result, _) = bench(&url, &[]).await;
    assert!(matches!(result, Err(Failure::Unavailable(_))), "{result:?}");
}

#[tokio::test]
async fn no_success_at_all_is_a_failure() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let broken = || async { (StatusCode::INTERNAL_SERVER_ERROR, Json(json!({ "code": "internal" }))) };
    let router = Router::new()
        .route("/v1/inventory/{sku}", routing::put(|| async { Json(json!({})) }))
        .route("/admin/v1/members", routing::get(|| async { Json(json!([])) }))
        .route("/v1/orders", routing::post(broken));
    tokio::spawn(async move { axum::serve(listener, router).await });
    let (result, report) = bench(&url, &["--skus", "1"]).await;
    assert!(matches!(&result, Err(Failure::Operation(text)) if text.contains("internal")), "{result:?}");
    assert_eq!(report["succeeded"], 0);
}
