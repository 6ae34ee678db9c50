//! Tasks and schedules whose time is up, before their timers have fired.

use super::*;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);

/// Stops an entity, so that no timer reaches it.
async fn hold(shop: &Shop, entity_type: &str, id: &str) {
    shop.cluster.stop_entity(entity_type, id, None).await.expect("a healthy cluster answers");
}

/// The values of a field in a page, and its `has_more`.
async fn listed(shop: &Shop, path: &str, field: &str) -> Value {
    let page = shop.get(path).await_answer().await.is(200).body;
    json!([
        page["data"].as_array().expect("a list").iter().map(|entry| &entry[field]).collect::<Vec<_>>(),
        page["has_more"]
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_and_lists_show_tasks_as_they_are_now() {
    let (shop, hand) = start_with_clock().await;
    let running = enqueue(&shop, json!({"queue": "mail", "payload": "running"})).await;
    lease(&shop, 0, "mail", json!({"wait": "20s", "lease": "10m"})).await;
    let late = enqueue(&shop, json!({"queue": "mail", "payload": "late", "deadline": "10m"})).await;
    shop.send("PUT", "/v1/queues/mail").json(&json!({"retention": "10m"})).await_answer().await.is(200);
    let mut ended = Vec::new();
    for _ in 0..3 {
        let id = enqueue(&shop, json!({"queue": "mail", "payload": "ended"})).await;
        shop.send("POST", &format!("/v1/tasks/{id}/cancel")).await_answer().await.is(200);
        ended.push(id);
    }
    for id in ended.iter().chain([&running, &late]) {
        hold(&shop, "task", id).await;
    }
    hand.advance(HOUR);
    for query in ["", "?consistency=local"] {
        let read = async |id: &str| shop.get(&format!("/v1/tasks/{id}{query}")).await_answer().await;
        assert_eq!(read(&running).await.is(200).text("status"), "running", "only the dispatcher ends a lease");
        assert_eq!(read(&late).await.is(200).text("status"), "failed");
        read(&ended[0]).await.is(404);
    }
    assert_eq!(listed(&shop, "/v1/tasks?limit=1", "payload").await, json!([["late"], true]));
    assert_eq!(listed(&shop, "/v1/tasks?limit=2", "status").await, json!([["failed", "running"], false]));
    assert_eq!(listed(&shop, "/v1/tasks?status=queued", "id").await, json!([[], false]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_of_timers_holds_no_key_lease_or_version() {
    let (shop, hand) = start_with_clock().await;
    let backlog = json!({"tasks": vec![json!({"queue": "mail", "payload": 0, "deadline": "10m"}); 100]});
    enqueue(&shop, json!({"queue": "mail", "payload": "leased"})).await;
    lease(&shop, 0, "mail", json!({"wait": "20s", "lease": "20m"})).await;
    for _ in 0..6 {
        shop.send("POST", "/v1/tasks/batch").json(&backlog).await_answer().await.is(201);
    }
    let unique = json!({"queue": "mail", "payload": "unique", "unique_key": "u", "deadline": "20m"});
    enqueue(&shop, unique.clone()).await;
    let late = enqueue(&shop, json!({"queue": "mail", "payload": "late", "deadline": "20m"})).await;
    hand.advance(HOUR);
    let cancel = shop.send("POST", &format!("/v1/tasks/{late}/cancel")).header("if-match", "\"1\"").problem();
    let (refused, _, leased) = tokio::join!(cancel, enqueue(&shop, unique), lease(&shop, 0, "mail", json!({})));
    assert_eq!((refused.1.as_str(), payloads(&leased)), ("version-mismatch", vec![&json!("leased")]));
    assert_eq!(payloads(&lease(&shop, 0, "mail", json!({"max": 10, "wait": "20s"})).await), [&json!("unique")]);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_is_absent_a_day_after_its_last_time() {
    let (shop, hand) = start_with_clock().await;
    let at = quorate_http::time::rfc3339(shop.cluster.now_ms() + 600_000);
    let task = json!({"queue": "mail", "payload": 1});
    let put = |name: &str, plan: Value| shop.send("PUT", &format!("/v1/schedules/{name}")).json(&plan);
    put("a", json!({"at": at, "task": task})).await_answer().await.is(201);
    put("b", json!({"every": "100d", "task": task})).await_answer().await.is(201);
    hand.advance(HOUR);
    shop.wait_until("/v1/schedules/a", "its time has passed", |view| view["next_run_at"].is_null()).await;
    hold(&shop, "schedule", "a").await;
    hand.advance(25 * HOUR);
    shop.get("/v1/schedules/a").await_answer().await.is(404);
    assert_eq!(listed(&shop, "/v1/schedules?limit=1", "name").await, json!([["b"], false]));
    shop.cluster.resume_entity("schedule", "a", None).await.expect("a healthy cluster answers");
    put("a", json!({"every": "1h", "task": task})).header("if-none-match", "*").await_answer().await.is(201);
    shop.stop().await;
}
