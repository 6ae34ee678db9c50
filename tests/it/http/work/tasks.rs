//! `/v1/tasks` and `/v1/queues`.

use super::*;
use futures::future::join_all;
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread")]
async fn a_task_is_enqueued_leased_and_completed_through_any_node() {
    let shop = start(3).await;
    let send = shop.send("POST", "/v1/tasks").json(&json!({"queue": "mail", "payload": {"to": "ada"}}));
    let created = send.await_answer().await.is(201);
    let (id, location) = (created.text("id").to_owned(), created.header("location").to_owned());
    assert_eq!((created.text("status"), location), ("queued", format!("/v1/tasks/{id}")));
    assert!(created.header("etag") == "\"1\"" && !created.header("x-receipt").is_empty());
    let leased = lease(&shop, 1, "mail", json!({"worker": "w", "max": 5, "wait": "10s", "lease": "1m"})).await;
    assert_eq!((payloads(&leased), &leased[0]["attempt"]), (vec![&json!({"to": "ada"})], &json!(1)));
    assert_eq!(shop.get(&format!("/v1/tasks/{id}")).await_answer().await.is(200).text("worker"), "w");
    assert!(lease(&shop, 2, "mail", json!({})).await.is_empty(), "it is taken");
    let waiting = shop.get(&format!("/v1/tasks/{id}")).header("prefer", "wait=20").await_answer();
    let completing = async {
        report(&shop, 2, &leased[0], "extend", json!({"lease": "5m"})).await.is(200);
        report(&shop, 2, &leased[0], "complete", json!({"result": [1, 2]})).await.is(200)
    };
    let (ended, completed) = tokio::join!(waiting, completing);
    assert_eq!((ended.text("status"), &ended.body["result"]), ("succeeded", &json!([1, 2])));
    let attempt = &ended.body["last_attempt"];
    assert_eq!((&attempt["worker"], &attempt["ended_at"]), (&json!("w"), &ended.body["updated_at"]));
    assert_eq!(ended.header("preference-applied"), "wait=20");
    assert_eq!(completed.text, report(&shop, 0, &leased[0], "complete", json!({})).await.is(200).text, "again");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_worker_gets_a_task_as_soon_as_there_is_one() {
    let shop = start(3).await;
    let began = Instant::now();
    assert!(lease(&shop, 0, "mail", json!({"wait": "50ms"})).await.is_empty());
    assert!(began.elapsed() >= Duration::from_millis(50));
    let waiting = join_all((0..3).map(|node| lease(&shop, node, "mail", json!({"wait": "20s"}))));
    let enqueuing = async {
        for number in 0..3 {
            enqueue(&shop, json!({"queue": "mail", "payload": number})).await;
        }
    };
    let (leased, ()) = tokio::join!(waiting, enqueuing);
    let mut numbers: Vec<_> = leased.iter().flatten().map(|task| task["payload"].as_u64()).collect();
    numbers.sort();
    assert_eq!(numbers, [Some(0), Some(1), Some(2)], "one for each worker");
    assert!(began.elapsed() < Duration::from_secs(15));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_task_keeps_its_only_attempt() {
    let shop = start(1).await;
    enqueue(&shop, json!({"queue": "mail", "payload": 1, "retry": {"attempts_max": 1}})).await;
    let first = lease(&shop, 0, "mail", json!({"wait": "20s"})).await;
    assert_eq!(first[0]["attempts_max"], 1);
    let released = report(&shop, 0, &first[0], "release", json!({})).await.is(200);
    assert_eq!((released.text("status"), &released.body["attempts"]), ("queued", &json!(0)));
    assert_eq!(lease(&shop, 0, "mail", json!({"wait": "20s"})).await[0]["attempt"], 1);
    assert_eq!(report(&shop, 0, &first[0], "complete", json!({})).await.is(409).text("code"), "lease-lost");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_whose_lease_runs_out_goes_to_another_worker_and_the_first_is_refused() {
    let shop = start(3).await;
    enqueue(&shop, json!({"queue": "mail", "payload": 1})).await;
    let first = lease(&shop, 0, "mail", json!({"lease": "100ms"})).await;
    let second = lease(&shop, 1, "mail", json!({"wait": "20s"})).await;
    assert_eq!((&second[0]["id"], &second[0]["attempt"]), (&first[0]["id"], &json!(2)));
    for action in ["complete", "extend", "fail", "release"] {
        let body = if action == "fail" { json!({"error": "e"}) } else { json!({}) };
        let refused = report(&shop, 0, &first[0], action, body).await;
        assert_eq!((refused.status.as_u16(), refused.text("code")), (409, "lease-lost"), "{action}");
    }
    let failed = report(&shop, 0, &second[0], "fail", json!({"error": "no", "delay": "0s"})).await.is(200);
    assert_eq!((failed.text("status"), failed.text("last_error")), ("queued", "no"));
    let third = lease(&shop, 2, "mail", json!({"wait": "20s"})).await;
    let failed = report(&shop, 0, &third[0], "fail", json!({"error": "never", "retry": false})).await.is(200);
    assert_eq!(failed.text("status"), "failed");
    let id = first[0]["id"].as_str().expect("an id");
    let letter =
        |list: &Value| list["data"].as_array().is_some_and(|data| data.iter().any(|letter| letter["tag"] == id));
    let letters = shop.wait_until("/admin/v1/dead-letters", "the task is given up", letter).await;
    let retry = format!("/admin/v1/dead-letters/{}/retry", letters["data"][0]["id"].as_str().expect("an id"));
    shop.send("POST", &retry).await_answer().await.is(200);
    assert_eq!(lease(&shop, 0, "mail", json!({"wait": "20s"})).await[0]["attempt"], 1, "an operator has retried it");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_keeps_its_limits_whoever_asks() {
    let shop = start(3).await;
    let put = |settings: Value| shop.send_to(1, "PUT", "/v1/queues/mail").json(&settings).await_answer();
    put(json!({"concurrency": 2})).await.is(200);
    for number in 0..6 {
        enqueue(&shop, json!({"queue": "mail", "payload": number, "priority": number % 2})).await;
    }
    let ask = |node: usize| lease(&shop, node % 3, "mail", json!({"max": 5}));
    let leased: Vec<Value> = join_all((0..6).map(ask)).await.into_iter().flatten().collect();
    assert_eq!(payloads(&leased), [&json!(1), &json!(3)], "two, those with the highest priority first");
    report(&shop, 0, &leased[0], "complete", json!({})).await.is(200);
    let next = lease(&shop, 2, "mail", json!({"max": 5, "wait": "20s"})).await;
    assert_eq!(payloads(&next), [&json!(5)], "a place is free");
    put(json!({"paused": true})).await.is(200);
    let (waiting, ()) = tokio::join!(lease(&shop, 0, "mail", json!({"max": 5, "wait": "20s"})), async {
        assert!(lease(&shop, 1, "mail", json!({"wait": "50ms"})).await.is_empty(), "it is paused");
        put(json!({})).await.is(200);
    });
    assert_eq!(payloads(&waiting), [&json!(0), &json!(2), &json!(4)], "no limit any more, and the oldest first");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_unique_key_belongs_to_one_task_until_that_has_ended() {
    let shop = start(3).await;
    let send = |node: usize| {
        let task = json!({"queue": "mail", "payload": node, "unique_key": "daily"});
        shop.send_to(node % 3, "POST", "/v1/tasks").json(&task).await_answer()
    };
    let answers = join_all((0..9).map(send)).await;
    let created = answers.iter().filter(|answer| answer.status == 201).count();
    let same = answers.iter().all(|answer| answer.text("id") == answers[0].text("id"));
    assert!(created == 1 && same && answers.iter().all(|answer| answer.status.is_success()), "{created}");
    shop.send("POST", &format!("/v1/tasks/{}/cancel", answers[0].text("id"))).await_answer().await.is(200);
    send(0).await.is(201);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_enqueued_as_a_whole_and_completed_one_by_one() {
    let shop = start(3).await;
    let tasks: Vec<Value> = (0..1000).map(|number| json!({"queue": "thumbs", "payload": number})).collect();
    let enqueue = |tasks: &[Value]| {
        shop.send("POST", "/v1/tasks/batch").key("batch").json(&json!({"tasks": tasks})).await_answer()
    };
    let enqueued = enqueue(&tasks).await.is(201);
    let again = enqueue(&tasks).await.is(201);
    assert_eq!((again.header("idempotent-replayed"), &again.text), ("true", &enqueued.text));
    let leased = lease(&shop, 1, "thumbs", json!({"max": 1000, "wait": "20s"})).await;
    assert!(payloads(&leased).into_iter().eq(tasks.iter().map(|task| &task["payload"])), "in the order of the request");
    assert!(lease(&shop, 2, "thumbs", json!({"max": 10})).await.is_empty(), "each once");
    let mut done: Vec<Value> =
        leased.iter().map(|task| json!({"id": task["id"], "lease_token": task["lease_token"]})).collect();
    done[7]["lease_token"] = "0".into();
    let complete = shop.send_to(2, "POST", "/v1/queues/thumbs/complete").json(&json!({"tasks": done}));
    let completed = complete.await_answer().await.is(200).body;
    let results = completed["tasks"].as_array().expect("a list");
    assert_eq!(results.iter().filter(|task| task["status"] == "succeeded").count(), 999);
    assert_eq!((&results[7]["id"], &results[7]["code"]), (&done[7]["id"], &json!("lease-lost")));
    let running = shop.get("/v1/tasks?queue=thumbs&status=running").await_answer().await.is(200);
    assert_eq!(running.body["data"].as_array().expect("a list").len(), 1);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_batches_at_once_wait_for_their_turn_and_are_not_refused_in_part() {
    let shop = start(3).await;
    let tasks = vec![json!({"queue": "thumbs", "payload": 1}); 1000];
    let batch = json!({"tasks": tasks});
    let send = |number: usize| {
        shop.send_to(number % 3, "POST", "/v1/tasks/batch").key(&format!("b{number}")).json(&batch).await_answer()
    };
    let began = Instant::now();
    let sent = join_all((0..6).map(async |number| {
        let mut answer = send(number).await;
        // A slow machine may need more time than one request has.
        while matches!(answer.status.as_u16(), 503 | 504) && began.elapsed() < Duration::from_secs(60) {
            answer = send(number).await;
        }
        answer.is(201)
    }));
    sent.await;
    let (mut leased, request, began) = (0, json!({"max": 1000, "lease": "1h"}), Instant::now());
    loop {
        // Without a key, the tasks of an answer that is lost with its owner would stay leased.
        let send = shop.send("POST", "/v1/queues/thumbs/lease").key(&format!("after-{leased}")).json(&request);
        let answer = send.await_answer().await;
        if matches!(answer.status.as_u16(), 503 | 504) && began.elapsed() < Duration::from_secs(60) {
            continue;
        }
        match answer.is(200).body["tasks"].as_array().expect("a list").len() {
            0 => break,
            tasks => leased += tasks,
        }
    }
    assert_eq!(leased, 6000, "each once");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_requests_are_refused_by_name() {
    let shop = start(1).await;
    let large = "x".repeat(64 << 10);
    let task = |more: Value| {
        let mut task = json!({"queue": "mail", "payload": 1});
        task.as_object_mut().expect("an object").extend(more.as_object().expect("an object").clone());
        task
    };
    for (path, body, status, field) in [
        ("/v1/tasks", json!({"queue": "a b", "payload": 1}), 422, "queue"),
        ("/v1/tasks", json!({"queue": "mail"}), 422, "payload"),
        ("/v1/tasks", task(json!({"payload": large})), 413, "payload"),
        ("/v1/tasks", task(json!({"delay": "soon"})), 422, "delay"),
        ("/v1/tasks", task(json!({"delay": "1s", "run_at": "2030-01-01T00:00:00Z"})), 422, "run_at"),
        ("/v1/tasks", task(json!({"delay": "1h", "deadline": "1m"})), 422, "deadline"),
        ("/v1/tasks", task(json!({"priority": 10})), 422, "priority"),
        ("/v1/tasks", task(json!({"retries": 3})), 422, "retries"),
        ("/v1/tasks", task(json!({"retry": {"attempts_max": 0}})), 422, "retry.attempts_max"),
        ("/v1/tasks/batch", json!({"tasks": []}), 422, "tasks"),
        (
            "/v1/tasks/batch",
            json!({"tasks": [task(json!({})), task(json!({"priority": 10}))]}),
            422,
            "tasks[1].priority",
        ),
        ("/v1/queues/mail/lease", json!({"max": 1001}), 422, "max"),
        ("/v1/queues/mail/lease", json!({"lease": "0s"}), 422, "lease"),
        ("/v1/queues/a%20b/lease", json!({}), 422, "queue"),
        ("/v1/queues/mail/complete", json!({"tasks": [{"id": "tsk_other.1", "lease_token": "1"}]}), 422, "tasks[0].id"),
    ] {
        let refused = shop.send("POST", path).json(&body).problem().await;
        assert_eq!((refused.0, refused.2.as_str()), (status, field), "{path} {body}");
    }
    for (settings, field) in [
        (json!({"concurency": 1}), "concurency"),
        (json!({"concurrency": 0}), "concurrency"),
        (json!({"rate_per_second": 0}), "rate_per_second"),
        (json!({"retry": {"backoff_min": "2s", "backoff_max": "1s"}}), "retry.backoff_max"),
    ] {
        let refused = shop.send("PUT", "/v1/queues/mail").json(&settings).problem().await;
        assert_eq!((refused.0, refused.2.as_str()), (422, field), "{settings}");
    }
    for number in 1..3 {
        enqueue(&shop, json!({"queue": "mail", "payload": number})).await;
    }
    let mut leased = lease(&shop, 0, "mail", json!({"max": 2, "wait": "20s"})).await;
    let large = report(&shop, 0, &leased[0], "complete", json!({"result": large})).await;
    assert_eq!((large.status.as_u16(), large.text("code")), (413, "payload-too-large"));
    leased[0]["lease_token"] = leased[1]["lease_token"].clone();
    let other = report(&shop, 0, &leased[0], "complete", json!({})).await;
    assert_eq!((other.status.as_u16(), other.text("code")), (409, "lease-lost"), "somebody else's lease");
    for path in ["/v1/tasks/tsk_mail.1", "/v1/tasks/nonsense"] {
        assert_eq!(shop.get(path).problem().await.1, "not-found");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_refused_with_another_request_even_for_another_queue() {
    let shop = start(3).await;
    let send = |node: usize, queue: &str| {
        let task = json!({"queue": queue, "payload": 1, "delay": "1h"});
        shop.send_to(node, "POST", "/v1/tasks").key("k").json(&task).await_answer()
    };
    let first = send(0, "mail").await.is(201);
    let again = send(1, "mail").await.is(201);
    assert_eq!((again.header("idempotent-replayed"), &again.text), ("true", &first.text));
    assert_eq!(send(2, "other").await.is(422).text("code"), "idempotency-key-reused");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_are_listed_newest_first_and_deleted_after_their_retention() {
    let shop = start(3).await;
    shop.send("PUT", "/v1/queues/mail").json(&json!({"retention": "300ms"})).await_answer().await.is(200);
    let mut ids = Vec::new();
    for number in 0..5 {
        ids.insert(0, enqueue(&shop, json!({"queue": "mail", "payload": number, "delay": "1h"})).await);
    }
    let page = |query: &str| {
        let path = format!("/v1/tasks?{query}");
        let shop = &shop;
        async move {
            let page = shop.get(&path).await_answer().await.is(200).body;
            let listed = page["data"].as_array().expect("a list").iter();
            listed.map(|task| task["id"].as_str().expect("an id").to_owned()).collect::<Vec<_>>()
        }
    };
    assert_eq!(page("queue=mail&status=scheduled").await, ids);
    assert_eq!(page(&format!("limit=2&starting_after={}", ids[1])).await, ids[2..4]);
    assert!(page("queue=mail&status=queued").await.is_empty());
    shop.send("POST", &format!("/v1/tasks/{}/cancel", ids[0])).await_answer().await.is(200);
    shop.wait_until("/v1/tasks", "an ended task is deleted", |page| page["data"].as_array().map(Vec::len) == Some(4))
        .await;
    assert_eq!(shop.get(&format!("/v1/tasks/{}", ids[0])).problem().await.1, "not-found");
    shop.stop().await;
}
