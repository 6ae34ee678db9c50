//! The purge of a queue, and the retry and deletion of ended tasks.

use super::*;

const MAIL: &str = "/v1/queues/mail";
const LETTERS: &str = "/admin/v1/dead-letters";

async fn finished(shop: &Shop) -> Value {
    let is_idle = |queue: &Value| queue["purging"] == false && queue["retrying_failed"] == false;
    shop.wait_until(MAIL, "the sweep finishes", is_idle).await["counts"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn purge_cancels_the_earlier_waiting_tasks_also_through_a_failover() {
    let network = Network::new();
    let mut shop = start_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    let running = enqueue(&shop, json!({"queue": "mail", "payload": "running"})).await;
    lease(&shop, 0, "mail", json!({"wait": "20s", "lease": "1h"})).await;
    enqueue_many(&shop, json!({"queue": "mail", "payload": 1}), 150).await;
    enqueue_many(&shop, json!({"queue": "mail", "payload": 2, "key": "ada"}), 50).await;
    let scheduled = enqueue(&shop, json!({"queue": "mail", "payload": 3, "delay": "1h"})).await;
    let gone = owner(&shop, "queue", "mail").await;
    shop.send_to(gone, "POST", "/v1/queues/mail/purge").await_answer().await.is(202);
    network.isolate(&format!("node-{}", gone + 1));
    shop.routers.swap(0, (gone + 1) % 3);
    assert_eq!(finished(&shop).await, counts([0, 0, 1, 0]));
    for (id, status) in [(running, "running"), (scheduled, "cancelled")] {
        assert_eq!(shop.get(&format!("/v1/tasks/{id}")).await_answer().await.is(200).text("status"), status);
    }
    network.heal_all();
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_the_answer_to_a_purge_only_later_tasks_are_leased() {
    let shop = start(1).await;
    enqueue_many(&shop, json!({"queue": "mail", "payload": "earlier"}), 600).await;
    shop.send("POST", "/v1/queues/mail/purge").await_answer().await.is(202);
    enqueue_many(&shop, json!({"queue": "mail", "payload": "later"}), 2).await;
    assert_eq!(payloads(&lease(&shop, 0, "mail", json!({"wait": "20s"})).await), ["later"]);
    assert_eq!(finished(&shop).await, counts([0, 1, 1, 0]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_failed_keeps_to_unique_keys_and_discards_the_letters_of_retried_tasks() {
    let shop = start(1).await;
    let unique = json!({"queue": "mail", "payload": 1, "unique_key": "invoice-7"});
    for task in [&unique, &unique, &json!({"queue": "mail", "payload": 2})] {
        fail(&shop, task).await;
    }
    shop.send("POST", "/v1/queues/mail/retry-failed").await_answer().await.is(202);
    assert_eq!(finished(&shop).await, counts([0, 2, 0, 1]));
    let failed = shop.get("/v1/tasks?queue=mail&status=failed").await_answer().await.is(200).body;
    let letters = shop.get(LETTERS).await_answer().await.is(200).body;
    let tags: Vec<_> = letters["data"].as_array().expect("a list").iter().map(|letter| &letter["tag"]).collect();
    assert_eq!(tags, [&failed["data"][0]["id"]]);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_failed_task_with_a_free_unique_key_is_retried() {
    let shop = start(1).await;
    let task = json!({"queue": "mail", "payload": 1, "unique_key": "invoice-7"});
    let retry = format!("/v1/tasks/{}/retry", fail(&shop, &task).await);
    let other = enqueue(&shop, task).await;
    assert!(shop.send("POST", &retry).await_answer().await.is(409).text("detail").contains(&other));
    shop.send("POST", &format!("/v1/tasks/{other}/cancel")).await_answer().await.is(200);
    shop.send("POST", &retry).header("if-match", "\"1\"").await_answer().await.is(412);
    let retried = shop.send("POST", &retry).header("if-match", "\"1\", \"3\"").await_answer().await.is(200).body;
    assert_eq!(json!([retried["status"], retried["attempts"]]), json!(["queued", 0]));
    assert_eq!(shop.send("POST", &retry).await_answer().await.is(409).text("state"), "queued");
    assert_eq!(shop.get(LETTERS).await_answer().await.is(200).body["data"], json!([]));
    shop.send("POST", "/v1/tasks/tsk_mail.none/retry").await_answer().await.is(404);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_task_is_gone_and_repeated_requests_do_not_bring_it_back() {
    let shop = start(1).await;
    let post = async |path: &str, key: &str, body: &Value| {
        shop.send("POST", path).key(key).json(body).await_answer().await.body
    };
    let batch = json!({"tasks": [{"queue": "mail", "payload": 1}, {"queue": "mail", "payload": 2, "delay": "1h"}]});
    let created = post("/v1/tasks/batch", "batch", &batch).await;
    let leased = lease(&shop, 0, "mail", json!({"wait": "20s"})).await;
    let path = format!("/v1/tasks/{}", leased[0]["id"].as_str().expect("an id"));
    assert_eq!(shop.send("DELETE", &path).await_answer().await.is(409).text("state"), "running");
    let done = json!({"tasks": [{"id": leased[0]["id"], "lease_token": leased[0]["lease_token"]}]});
    let completed = post("/v1/queues/mail/complete", "done", &done).await;
    assert_eq!(shop.send("DELETE", &path).await_answer().await.is(200).body["deleted"], true);
    assert_eq!(post("/v1/tasks/batch", "batch", &batch).await, created);
    assert_eq!(post("/v1/queues/mail/complete", "done", &done).await, completed);
    for method in ["GET", "DELETE"] {
        shop.send(method, &path).await_answer().await.is(404);
    }
    assert_eq!(shop.get("/v1/tasks").await_answer().await.is(200).body["data"], json!([created["tasks"][1]]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retried_tasks_and_their_letters_share_log_entries() {
    let (shop, hand) = start_with_clock().await;
    enqueue_many(&shop, json!({"queue": "mail", "payload": 1, "deadline": "1h"}), 300).await;
    hand.advance(std::time::Duration::from_secs(3601));
    shop.wait_until(MAIL, "the tasks fail", |queue| queue["counts"]["failed"] == 300).await;
    let entries = || shop.cluster.shards().iter().filter_map(|shard| shard.applied_index).sum::<u64>();
    let before = entries();
    shop.send("POST", "/v1/queues/mail/retry-failed").await_answer().await.is(202);
    assert_eq!(finished(&shop).await, counts([0, 300, 0, 0]));
    assert_eq!(shop.get(LETTERS).await_answer().await.is(200).body["data"], json!([]));
    assert!(entries() - before < 300, "{} entries", entries() - before);
    shop.stop().await;
}
