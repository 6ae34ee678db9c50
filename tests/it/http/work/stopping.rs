//! An attempt counts against the limits of concurrency until it has stopped, also after its task has ended.

use super::*;
use std::time::Duration;

/// Limits `mail`, and enqueues `count` tasks with one key.
async fn limit(shop: &Shop, setting: &str, count: usize) {
    shop.send("PUT", "/v1/queues/mail").json(&json!({setting: 1, "lease": "1h"})).await_answer().await.is(200);
    enqueue_many(shop, json!({"queue": "mail", "payload": 1, "key": "ada"}), count).await;
}

async fn next(shop: &Shop) -> Value {
    lease(shop, 0, "mail", json!({"wait": "20s"})).await.pop().expect("a task")
}

async fn is_full(shop: &Shop) -> bool {
    lease(shop, 0, "mail", json!({"wait": "50ms"})).await.is_empty()
}

async fn cancel(shop: &Shop, task: &Value) {
    let path = format!("/v1/tasks/{}/cancel", task["id"].as_str().expect("an id"));
    assert_eq!(shop.send("POST", &path).await_answer().await.is(200).text("status"), "cancelled");
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_attempt_keeps_its_place_until_its_worker_reports() {
    for setting in ["concurrency", "concurrency_per_key"] {
        let shop = start(1).await;
        limit(&shop, setting, 5).await;
        let mut task = next(&shop).await;
        for (action, body) in [("release", json!({})), ("fail", json!({"error": "no"})), ("complete", json!({}))] {
            cancel(&shop, &task).await;
            report(&shop, 0, &json!({"id": task["id"], "lease_token": "other"}), action, body.clone()).await.is(409);
            assert!(is_full(&shop).await, "{setting}, before {action}");
            let (later, refused) = tokio::join!(next(&shop), report(&shop, 0, &task, action, body));
            assert_eq!(refused.is(409).text("code"), "lease-lost");
            task = later;
        }
        cancel(&shop, &task).await;
        let done = json!({"tasks": [{"id": task["id"], "lease_token": task["lease_token"]}]});
        shop.send("POST", "/v1/queues/mail/complete").json(&done).await_answer().await.is(200);
        next(&shop).await;
        shop.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn place_is_free_at_the_end_of_the_lease_unless_the_worker_extends_it_again() {
    let (shop, hand) = start_with_clock().await;
    limit(&shop, "concurrency", 3).await;
    for extensions in [1, 2] {
        let task = next(&shop).await;
        cancel(&shop, &task).await;
        for _ in 0..extensions {
            report(&shop, 0, &task, "extend", json!({"lease": "2h"})).await.is(409);
        }
        hand.advance(Duration::from_secs(3601));
    }
    assert!(is_full(&shop).await);
    hand.advance(Duration::from_secs(3600));
    next(&shop).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn attempt_past_its_deadline_keeps_its_place() {
    let (shop, hand) = start_with_clock().await;
    enqueue(&shop, json!({"queue": "mail", "payload": 1, "key": "ada", "deadline": "10m"})).await;
    limit(&shop, "concurrency", 1).await;
    let late = next(&shop).await;
    hand.advance(Duration::from_secs(601));
    assert!(is_full(&shop).await);
    assert_eq!(report(&shop, 0, &late, "complete", json!({})).await.is(409).text("state"), "failed");
    next(&shop).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn next_owner_keeps_the_place_of_a_cancelled_attempt() {
    let network = Network::new();
    let mut shop = start_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    limit(&shop, "concurrency_per_key", 2).await;
    let task = next(&shop).await;
    cancel(&shop, &task).await;
    isolate_owner(&mut shop, &network).await;
    shop.wait_until("/v1/queues/mail", "a new owner answers", |_| true).await;
    assert!(is_full(&shop).await);
    report(&shop, 0, &task, "release", json!({})).await.is(409);
    next(&shop).await;
    network.heal_all();
    shop.stop().await;
}

/// Hands all shards to a node that does not own `mail`.
async fn change_owner(shop: &Shop) {
    let next = (owner(shop, "queue", "mail").await + 1) % 3;
    shop.cluster.on_node(next).take_shards(Duration::from_secs(600)).await.expect("it takes over");
}

#[tokio::test(flavor = "multi_thread")]
async fn next_owner_knows_how_long_an_attempt_runs_and_that_it_has_stopped() {
    let (clock, hand) = Clock::movable();
    let shop = start_on(Cluster::in_memory(3).clock(clock), 3).await;
    limit(&shop, "concurrency", 3).await;
    let stopped = next(&shop).await;
    cancel(&shop, &stopped).await;
    report(&shop, 0, &stopped, "release", json!({})).await.is(409);
    change_owner(&shop).await;

    let long = lease(&shop, 0, "mail", json!({"wait": "20s", "lease": "3h"})).await.pop().expect("the place is free");
    cancel(&shop, &long).await;
    report(&shop, 0, &long, "extend", json!({"lease": "3h"})).await.is(409);
    change_owner(&shop).await;
    hand.advance(Duration::from_secs(2 * 3600));
    assert!(is_full(&shop).await, "the queue's usual lease is over, and the attempt's is not");
    hand.advance(Duration::from_secs(3601));
    next(&shop).await;
    let note = format!("/admin/v1/entities/quorate_queue_note/{}", long["id"].as_str().expect("an id"));
    let is_deleted = async {
        while shop.get(&note).await_answer().await.body["state"].is_object() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(crate::http::PATIENCE, is_deleted).await.expect("the note expires");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn next_owner_keeps_a_slow_rate() {
    let shop = start(3).await;
    limit_rate(&shop).await;
    next(&shop).await;
    change_owner(&shop).await;
    assert!(is_full(&shop).await);
    shop.stop().await;
}

/// Gives `mail` a slow rate, and two tasks.
async fn limit_rate(shop: &Shop) {
    shop.send("PUT", "/v1/queues/mail").json(&json!({"rate_per_second": 0.002})).await_answer().await.is(200);
    enqueue_many(shop, json!({"queue": "mail", "payload": 1}), 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn returned_task_does_not_count_against_the_rate_but_a_failed_one_does() {
    let shop = start(1).await;
    limit_rate(&shop).await;
    let mut task = next(&shop).await;
    for body in [json!({}), json!({"reason": "it is unknown"}), json!({})] {
        assert!(is_full(&shop).await);
        let (later, released) = tokio::join!(next(&shop), report(&shop, 0, &task, "release", body));
        released.is(200);
        task = later;
    }
    report(&shop, 0, &task, "fail", json!({"error": "no", "delay": "0s"})).await.is(200);
    assert!(is_full(&shop).await);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn next_owner_knows_that_a_returned_task_has_not_used_the_rate() {
    let shop = start(3).await;
    limit_rate(&shop).await;
    let task = next(&shop).await;
    report(&shop, 0, &task, "release", json!({})).await.is(200);
    let is_refunded = |note: &Value| note["state"]["subject"]["LastLease"]["at_ms"] == 0;
    shop.wait_until("/admin/v1/entities/quorate_queue_note/rate:mail", "the refund is stored", is_refunded).await;
    change_owner(&shop).await;
    next(&shop).await;
    assert!(is_full(&shop).await);
    shop.stop().await;
}
