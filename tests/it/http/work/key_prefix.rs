//! Idempotency keys with the prefix of a queue.

use super::*;
use futures::future::join_all;
use std::time::Duration;

async fn post(shop: &Shop, path: &str, key: &str, body: &Value) -> Answer {
    shop.send("POST", path).key(key).json(body).await_answer().await
}

/// A key with the prefix that the cluster gives for `mail`.
async fn key(shop: &Shop, rest: &str) -> String {
    let first = post(shop, "/v1/tasks", "first", &json!({"queue": "mail", "payload": 0})).await.is(201);
    format!("{}{rest}", first.header("idempotency-key-prefix"))
}

#[tokio::test(flavor = "multi_thread")]
async fn task_with_such_a_key_takes_one_log_entry() {
    let shop = start(1).await;
    let (prefix, task) = (key(&shop, "").await, json!({"queue": "mail", "payload": 1}));
    let entries = || shop.cluster.shards().iter().filter_map(|shard| shard.applied_index).sum::<u64>();
    let before = entries();
    for number in 0..40 {
        post(&shop, "/v1/tasks", &format!("{prefix}{number}"), &task).await.is(201);
    }
    // A shard may add an entry for its upkeep.
    assert!(entries() - before < 50, "{} entries", entries() - before);
    shop.stop().await;
}

/// The Python client computes this id before it sends a task.
#[tokio::test(flavor = "multi_thread")]
async fn id_that_follows_from_such_a_key_never_changes() {
    let shop = start(1).await;
    let created = post(&shop, "/v1/tasks", "quorate-queue/mail/1", &json!({"queue": "mail", "payload": 1})).await;
    assert_eq!(created.is(201).text("id"), "tsk_mail.6yyja6a2hjzwsff8yzmqxghw5g");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn such_a_key_has_one_answer_and_refuses_all_other_requests() {
    let shop = start(3).await;
    let (task, other) = (json!({"queue": "mail", "payload": 1}), json!({"queue": "other", "payload": 1}));
    let requests = [
        ("/v1/tasks", task.clone()),
        ("/v1/tasks", json!({"queue": "mail", "payload": 2, "unique_key": "u"})),
        ("/v1/tasks", other),
        ("/v1/tasks/batch", json!({"tasks": [task]})),
    ];
    for (number, (path, body)) in requests.iter().enumerate() {
        let key = key(&shop, &number.to_string()).await;
        let send = |node: usize| shop.send_to(node % 3, "POST", path).key(&key).json(body).await_answer();
        let answers = join_all((0..6).map(send)).await;
        assert!(answers.iter().all(|answer| answer.status == 201 && answer.text == answers[0].text), "{body}");
        assert_eq!(answers.iter().filter(|answer| answer.header("idempotent-replayed").is_empty()).count(), 1);
        for (path, other) in requests.iter().filter(|(_, other)| other != body) {
            assert_eq!(post(&shop, path, &key, other).await.is(422).text("code"), "idempotency-key-reused");
        }
    }
    assert_eq!(shop.get("/v1/queues/mail").await_answer().await.is(200).body["counts"], counts([0, 4, 0, 0]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn such_a_key_outlives_its_task_and_is_free_after_a_day() {
    let (shop, hand) = start_with_clock().await;
    let (brief, lasting) = (key(&shop, "brief").await, key(&shop, "lasting").await);
    let late = json!({"queue": "mail", "payload": 1, "delay": "30d"});
    let first = post(&shop, "/v1/tasks", &lasting, &late).await.is(201);
    shop.send("PUT", "/v1/queues/mail").json(&json!({"retention": "1m"})).await_answer().await.is(200);
    // Time makes this request invalid.
    let deadline = quorate_http::time::rfc3339(shop.cluster.now_ms() + 3_600_000);
    let task = json!({"queue": "mail", "payload": 2, "delay": "30m", "deadline": deadline});
    let created = post(&shop, "/v1/tasks", &brief, &task).await.is(201);
    hand.advance(Duration::from_secs(2 * 3600));
    shop.get(created.header("location")).await_answer().await.is(404);
    assert_eq!(post(&shop, "/v1/tasks", &brief, &task).await.is(201).text, created.text);

    hand.advance(Duration::from_secs(24 * 3600));
    let (other, began) = (json!({"queue": "mail", "payload": 3}), std::time::Instant::now());
    let second = loop {
        match post(&shop, "/v1/tasks", &lasting, &other).await {
            kept if kept.status == 422 => assert!(began.elapsed() < super::super::PATIENCE, "the key is still kept"),
            answer => break answer.is(201),
        }
    };
    assert_ne!(second.text("id"), first.text("id"));
    assert_eq!(post(&shop, "/v1/tasks", &lasting, &other).await.is(201).text, second.text);
    shop.stop().await;
}
