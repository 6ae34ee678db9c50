//! Requests about tasks that are repeated with their idempotency key.

use super::*;
use axum::{Extension, Router};
use quorate::http::{Draining, Options};
use std::time::{Duration, Instant};
use tokio::{
    io::AsyncWriteExt,
    net::{TcpListener, TcpStream},
};

const HOUR: Duration = Duration::from_secs(3600);

async fn post(shop: &Shop, path: &str, key: &str, body: &Value) -> Answer {
    shop.send("POST", path).key(key).json(body).await_answer().await
}

/// The extension that the requests of a server have when it is stopping.
async fn stopped_server() -> Draining {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let mut client = TcpStream::connect(listener.local_addr().expect("an address")).await.expect("it listens");
    client.write_all(b"GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").await.expect("it reads");
    let (sender, mut received) = tokio::sync::watch::channel(None);
    let router = Router::new().fallback(move |Extension(draining): Extension<Draining>| {
        sender.send_replace(Some(draining));
        async {}
    });
    let found = received.clone();
    let stop = async move { _ = received.changed().await };
    quorate_http::serve(listener, router, &Options::default(), stop).await.expect("it serves");
    found.borrow().clone().expect("the server has had a request")
}

async fn set_retention(shop: &Shop, retention: &str) {
    shop.send("PUT", "/v1/queues/mail").json(&json!({"retention": retention})).await_answer().await.is(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_that_were_stored_without_their_key_go_to_the_repeated_request() {
    let network = Network::new();
    let shop = start_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    for number in 0..4 {
        enqueue(&shop, json!({"queue": "mail", "payload": number})).await;
    }
    let (path, request) = ("/v1/queues/mail/lease", json!({"max": 2, "lease": "1h"}));
    // The queue keeps the answers. While it is stopped, a request ends between its leases and its key.
    shop.cluster.stop_entity("queue", "mail", None).await.expect("a healthy cluster answers");
    assert!(!post(&shop, path, "k", &request).await.status.is_success());
    shop.cluster.resume_entity("queue", "mail", None).await.expect("a healthy cluster answers");
    let gone = owner(&shop, "queue", "mail").await;
    let (node, began) = ((gone + 1) % 3, Instant::now());
    network.isolate(&format!("node-{}", gone + 1));
    let leased = loop {
        let answer = shop.send_to(node, "POST", path).key("k").json(&request).await_answer().await;
        if answer.status == 200 {
            break answer.body["tasks"].as_array().expect("a list").clone();
        }
        assert!(began.elapsed() < 2 * super::super::PATIENCE, "{}", answer.text);
    };
    assert_eq!(payloads(&leased), [&json!(0), &json!(1)]);
    assert_ne!(leased[0]["lease_token"], leased[1]["lease_token"]);
    report(&shop, node, &leased[0], "complete", json!({})).await.is(200);
    assert_eq!(payloads(&lease(&shop, node, "mail", json!({"max": 5})).await), [&json!(2), &json!(3)]);
    network.heal_all();
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_keyed_request_that_a_stopping_node_ends_gets_no_task_later() {
    let shop = start(3).await;
    let (path, request) = ("/v1/queues/mail/lease", json!({"wait": "60s", "lease": "1h"}));
    let mut waiting = shop.send("POST", path).key("k").json(&request);
    waiting.request = waiting.request.extension(stopped_server().await);
    let ended = tokio::time::timeout(super::super::PATIENCE, waiting.await_answer()).await.expect("it ends early");
    assert_eq!(ended.is(200).body["tasks"], json!([]));
    let task = json!({"queue": "mail", "payload": 1});
    shop.send_to(1, "POST", "/v1/tasks").json(&task).await_answer().await.is(201);
    let again = shop.send_to(1, "POST", path).key("k").json(&request).await_answer().await.is(200);
    assert_eq!((again.header("idempotent-replayed"), &again.body["tasks"]), ("true", &json!([])));
    assert_eq!(lease(&shop, 1, "mail", json!({"wait": "20s"})).await[0]["attempt"], 1);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_keep_their_first_answers_after_their_tasks_are_deleted() {
    let (shop, hand) = start_with_clock().await;
    set_retention(&shop, "1m").await;
    let (plain, unique) =
        (json!({"queue": "mail", "payload": 1}), json!({"queue": "mail", "payload": 2, "unique_key": "u"}));
    let mut sent = Vec::new();
    let mut send = async |path: &str, body: Value, status: u16| {
        let key = format!("k{}", sent.len());
        let first = post(&shop, path, &key, &body).await.is(status);
        sent.push((path.to_owned(), key, body, status, first.text));
    };
    send("/v1/tasks", unique.clone(), 201).await;
    send("/v1/tasks", json!({"queue": "mail", "payload": "other", "unique_key": "u"}), 200).await;
    send("/v1/tasks/batch", json!({"tasks": [plain, plain, unique]}), 201).await;
    let leased = lease(&shop, 0, "mail", json!({"max": 10, "wait": "20s"})).await;
    let done = |task: &Value| json!({"id": task["id"], "lease_token": task["lease_token"]});
    send("/v1/queues/mail/complete", json!({"tasks": [done(&leased[0]), done(&leased[1])]}), 200).await;
    let last = leased[2]["id"].as_str().expect("an id");
    send(&format!("/v1/tasks/{last}/complete"), json!({"lease_token": leased[2]["lease_token"]}), 200).await;
    set_retention(&shop, "48h").await;
    hand.advance(HOUR);
    for task in &leased {
        let task = shop.cluster.entity::<quorate_work::tasks::Task>(task["id"].as_str().expect("an id"));
        task.ask(quorate_work::tasks::Command::Wake).await.expect("a healthy cluster answers");
    }
    for (path, key, body, status, first) in sent {
        let again = post(&shop, &path, &key, &body).await.is(status);
        assert_eq!((again.header("idempotent-replayed"), &again.text), ("true", &first), "{path}");
    }
    assert!(lease(&shop, 0, "mail", json!({"max": 10})).await.is_empty(), "no task runs again");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_keeps_its_status_when_time_has_made_it_invalid() {
    let (shop, hand) = start_with_clock().await;
    let deadline = quorate_http::time::rfc3339(shop.cluster.now_ms() + 2 * 3_600_000);
    let task = json!({"queue": "mail", "payload": 1, "delay": "90m", "deadline": deadline});
    let first = post(&shop, "/v1/tasks", "k", &task).await.is(201);
    hand.advance(HOUR);
    assert_eq!(post(&shop, "/v1/tasks", "k", &task).await.is(201).text, first.text);
    for _ in 0..2 {
        assert_eq!(post(&shop, "/v1/tasks", "other", &task).await.is(422).text("code"), "validation-failed");
    }
    post(&shop, "/v1/tasks", "other", &json!({"queue": "mail", "payload": 1})).await.is(201);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_requests_show_nothing_of_an_erased_task_whatever_its_retention() {
    // The task expires before the erasure or after it, or stays as long as the keys.
    for (retention, before) in [("1m", HOUR), ("30m", Duration::ZERO), ("24h", Duration::ZERO)] {
        let shop = start(1).await;
        set_retention(&shop, retention).await;
        let task = json!({"queue": "mail", "payload": "secret", "unique_key": "secret"});
        let batch = json!({"tasks": [task, {"queue": "other", "payload": "kept"}]});
        let enqueues = [("/v1/tasks", &task, 201), ("/v1/tasks", &task, 200), ("/v1/tasks/batch", &batch, 201)];
        for (number, (path, body, status)) in enqueues.into_iter().enumerate() {
            post(&shop, path, &format!("k{number}"), body).await.is(status);
        }
        let mut changes = Vec::new();
        let mut id = String::new();
        for (action, mut body) in [
            ("fail", json!({"error": "secret", "retry": false})),
            ("retry", json!({})),
            ("complete", json!({"result": "secret"})),
        ] {
            if action != "retry" {
                let leased = lease(&shop, 0, "mail", json!({"wait": "20s"})).await.remove(0);
                leased["id"].as_str().expect("an id").clone_into(&mut id);
                body["lease_token"] = leased["lease_token"].clone();
            }
            let path = format!("/v1/tasks/{id}/{action}");
            assert!(post(&shop, &path, action, &body).await.is(200).text.contains("secret"));
            changes.push((path, action, body));
        }

        shop.cluster.advance(before).await;
        let erasure = post(&shop, "/admin/v1/erasures", "erase", &json!({"tasks": [id]})).await.is(202);
        let erasure = format!("/admin/v1/erasures/{}", erasure.text("id"));
        shop.wait_until(&erasure, "it is done", |erasure| erasure["status"] == "done").await;
        shop.cluster.advance(HOUR).await;
        for (number, (path, body, status)) in enqueues.into_iter().enumerate() {
            let again = post(&shop, path, &format!("k{number}"), body).await.is(status).text;
            assert!(again.contains(&id) && !again.contains("secret"), "{retention}: {again}");
            assert_eq!(again.contains("kept"), path.ends_with("batch"), "{again}");
        }
        for (path, key, body) in changes {
            assert_eq!(post(&shop, &path, key, &body).await.is(404).header("idempotent-replayed"), "true");
        }
        assert!(lease(&shop, 0, "mail", json!({})).await.is_empty(), "no task runs again");
        shop.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_cluster_repeats_its_first_responses() {
    let shop = start(1).await;
    let task = json!({"queue": "mail", "payload": "hello"});
    let first = post(&shop, "/v1/tasks", "enqueue", &task).await.is(201);
    let cancel = format!("/v1/tasks/{}/cancel", first.text("id"));
    let cancelled = post(&shop, &cancel, "cancel", &json!({})).await.is(200);

    shop.cluster.hold(Duration::ZERO).await.expect("it has a quorum");
    assert_eq!(post(&shop, "/v1/tasks", "enqueue", &task).await.is(201).text, first.text);
    assert_eq!(post(&shop, &cancel, "cancel", &json!({})).await.is(200).text, cancelled.text);
    shop.stop().await;
}
