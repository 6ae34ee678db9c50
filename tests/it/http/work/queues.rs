//! The counts, ages and workers of queues, and tasks that are handed back.

use super::*;
use axum::body::Bytes;
use futures::TryStreamExt as _;
use std::time::Duration;

async fn mail(shop: &Shop) -> Value {
    shop.get("/v1/queues/mail").await_answer().await.is(200).body
}

/// Leaves 2 scheduled, 5 queued, 3 running and 1 failed task in `mail`. Returns the time of the oldest queued one.
async fn fill(shop: &Shop) -> Value {
    fail(shop, &json!({"queue": "mail", "payload": 0})).await;
    enqueue_many(shop, json!({"queue": "mail", "payload": 1, "delay": "1h"}), 2).await;
    enqueue_many(shop, json!({"queue": "mail", "payload": 2}), 3).await;
    assert_eq!(lease(shop, 0, "mail", json!({"worker": "busy", "max": 3, "lease": "1h"})).await.len(), 3);
    let oldest = shop.send("POST", "/v1/tasks").json(&json!({"queue": "mail", "payload": 3})).await_answer().await;
    enqueue_many(shop, json!({"queue": "mail", "payload": 4, "key": "ada"}), 4).await;
    oldest.is(201).body["created_at"].clone()
}

fn assert_filled(queue: &Value, oldest: &Value) {
    assert_eq!((&queue["counts"], &queue["oldest_queued_at"]), (&counts([2, 5, 3, 1]), oldest), "{queue}");
    let busy = queue["workers"].as_array().expect("a list").iter().find(|worker| worker["name"] == "busy");
    assert_eq!(busy.expect("its leases name it")["running"], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn counts_age_and_workers_survive_a_failover_and_a_restore() {
    let network = Network::new();
    let mut shop = start_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    let oldest = fill(&shop).await;
    assert_filled(&mail(&shop).await, &oldest);
    let file: Vec<Bytes> =
        shop.cluster.backup().await.expect("a cut").into_stream().try_collect().await.expect("whole");
    isolate_owner(&mut shop, &network).await;
    assert_filled(&shop.wait_until("/v1/queues/mail", "a new owner answers", |_| true).await, &oldest);
    network.heal_all();
    shop.stop().await;

    let shop = start(1).await;
    shop.cluster.restore(futures::stream::iter(file.into_iter().map(Ok::<_, String>))).await.expect("restored");
    assert_filled(&mail(&shop).await, &oldest);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn list_has_queues_with_tasks_settings_or_recent_workers() {
    let (shop, hand) = start_with_clock().await;
    for queue in ["a", "a-b", "a0"] {
        enqueue(&shop, json!({"queue": queue, "payload": 1, "delay": "1h"})).await;
    }
    shop.send("PUT", "/v1/queues/b").json(&json!({"paused": true})).await_answer().await.is(200);
    lease(&shop, 0, "c", json!({"worker": "idle"})).await;
    let (mut listed, mut path) = (Vec::new(), "/v1/queues?limit=1".to_owned());
    for has_more in [true, true, true, true, false] {
        let page = shop.get(&path).await_answer().await.is(200).body;
        assert_eq!(page["has_more"], has_more, "{page}");
        path = format!("/v1/queues?limit=1&starting_after={}", page["data"][0]["name"].as_str().expect("a name"));
        listed.push(page["data"][0].clone());
    }
    assert_eq!(listed.iter().map(|queue| &queue["name"]).collect::<Vec<_>>(), ["a", "a-b", "a0", "b", "c"]);
    assert_eq!((&listed[0]["counts"], &listed[0]["oldest_queued_at"]), (&counts([1, 0, 0, 0]), &Value::Null));
    assert_eq!(listed[4]["workers"][0]["name"], "idle");
    hand.advance(Duration::from_secs(61));
    assert_eq!(shop.get("/v1/queues?starting_after=b").await_answer().await.is(200).body["data"], json!([]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queue_with_tasks_can_be_read_and_put_back_and_is_never_304() {
    let shop = start(1).await;
    shop.send("PUT", "/v1/queues/mail").json(&json!({"concurrency_per_key": 4})).await_answer().await.is(200);
    fill(&shop).await;
    let mut queue = shop.get("/v1/queues/mail").header("if-none-match", "\"1\"").await_answer().await.is(200).body;
    queue["paused"] = true.into();
    let put = shop.send("PUT", "/v1/queues/mail").header("if-match", "\"1\"").json(&queue).await_answer().await.is(200);
    assert_eq!((&put.body["paused"], &put.body["concurrency_per_key"]), (&json!(true), &json!(4)));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_that_is_handed_back_pauses_keeps_its_attempts_and_shows_in_its_queue() {
    let (shop, hand) = start_with_clock().await;
    enqueue(&shop, json!({"queue": "mail", "payload": "new", "retry": {"attempts_max": 1}})).await;
    // The pause grows with the time since the first hand-back.
    for _ in 0..2 {
        hand.advance(Duration::from_secs(600));
        let leased = lease(&shop, 0, "mail", json!({"wait": "20s"})).await;
        let task = report(&shop, 0, &leased[0], "release", json!({"reason": "unknown"})).await.is(200).body;
        assert_eq!(json!([task["status"], task["attempts"], task["handed_back"]]), json!(["queued", 0, true]));
    }
    assert!(lease(&shop, 0, "mail", json!({})).await.is_empty(), "it pauses");
    let queue = mail(&shop).await;
    assert_eq!(json!([queue["handed_back"], queue["handed_back_reason"]]), json!([1, "unknown"]));
    enqueue(&shop, json!({"queue": "mail", "payload": "known"})).await;
    hand.advance(Duration::from_secs(30));
    shop.wait_until("/v1/tasks?queue=mail", "the pause ends", |page| page["data"][1]["next_attempt_at"].is_null())
        .await;
    for payload in ["known", "new"] {
        let leased = lease(&shop, 0, "mail", json!({"wait": "20s"})).await;
        assert_eq!(json!([leased[0]["payload"], leased[0]["attempt"]]), json!([payload, 1]));
    }
    assert_eq!(mail(&shop).await["handed_back"], 0);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn collections_are_listed_with_their_sizes_over_all_shards() {
    let shop = start(1).await;
    for path in (0..9).map(|id| format!("users/{id}")).chain(["carts/1".into(), "gone/1".into()]) {
        shop.send("PUT", &format!("/v1/documents/{path}")).text("1").await_answer().await.is(201);
    }
    shop.send("DELETE", "/v1/documents/gone/1").await_answer().await.is(200);
    let first = shop.get("/v1/documents?limit=1").await_answer().await.is(200).body;
    assert_eq!(first, json!({"data": [{"name": "carts", "documents": 1}], "has_more": true}));
    let rest = shop.get("/v1/documents?starting_after=carts").await_answer().await.is(200).body;
    assert_eq!(rest, json!({"data": [{"name": "users", "documents": 9}], "has_more": false}));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn few_queued_tasks_are_listed_among_many_others() {
    let shop = start(1).await;
    enqueue(&shop, json!({"queue": "mail", "payload": "old"})).await;
    for _ in 0..2 {
        enqueue_many(&shop, json!({"queue": "mail", "payload": 1, "delay": "1h"}), 1000).await;
    }
    for queue in ["mail", "other"] {
        enqueue(&shop, json!({"queue": queue, "payload": queue})).await;
    }
    let page = shop.get("/v1/tasks?queue=mail&status=queued").await_answer().await.is(200).body;
    assert_eq!(payloads(page["data"].as_array().expect("a list")), ["mail", "old"]);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_do_not_own_a_queue_say_so() {
    let shop = start(3).await;
    let task = json!({"queue": "mail", "payload": 1});
    let commits = json!({"commits": [{"id": "w:mail:1", "lease_token": "6b1f0f3a9c2d4e58"}]});
    for (path, body) in [
        ("/v1/tasks", task),
        ("/v1/queues/mail/lease", json!({})),
        ("/v1/runs/lease", json!({"kind": "mail"})),
        ("/v1/runs/commit", commits),
    ] {
        // Shards change their owners for a while after the start.
        let deadline = std::time::Instant::now() + super::super::PATIENCE;
        loop {
            let mut unmarked = Vec::new();
            for node in 0..3 {
                let answer = shop.send_to(node, "POST", path).json(&body).await_answer().await;
                unmarked.extend(answer.header("x-forwarded-to-owner").is_empty().then_some(node));
            }
            if unmarked == [owner(&shop, "queue", "mail").await] {
                break;
            }
            assert!(std::time::Instant::now() < deadline, "{path}: {unmarked:?} answer as the owner");
        }
    }
    shop.stop().await;
}
