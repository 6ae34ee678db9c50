//! The pages of queues, tasks, workers, schedules and documents.

use crate::{
    browser::Browser,
    harness::{Cluster, Node, turn},
};
use serde_json::{Value, json};

pub(super) const MARKUP: &str = "<img src=x onerror=alert(1)>";

pub(super) async fn post(node: &Node, path: &str, body: Value) -> Value {
    let answer = node.post(path, &body, &[]).await;
    assert!((200..300).contains(&answer.status), "{path}: {}", answer.text());
    answer.json()
}

/// Enqueues a task as the Python client does, and returns its path.
async fn enqueue(node: &Node, name: &str, argument: Value) -> String {
    let payload = json!({"task": name, "args": [argument]});
    let task =
        post(node, "/v1/tasks", json!({"queue": "mail", "payload": payload, "retry": {"attempts_max": 1}})).await;
    format!("/v1/tasks/{}", task["id"].as_str().expect("an id"))
}

/// Leases the next task, and returns the token.
async fn lease(node: &Node) -> Value {
    let leased = post(node, "/v1/queues/mail/lease", json!({"worker": "web-1:42", "wait": "20s"})).await;
    leased["tasks"][0]["lease_token"].clone()
}

pub(super) async fn confirm(browser: &mut Browser, button: &str, confirmation: &str) {
    browser.press(button).await;
    browser.wait("document.querySelector('dialog') !== null").await;
    browser.press(confirmation).await;
    browser.wait("document.querySelector('dialog') === null").await;
}

pub(super) async fn finish(mut browser: Browser) {
    assert_eq!(browser.evaluate("document.querySelector('main img') === null").await, true);
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}

#[tokio::test]
async fn a_failed_task_is_found_retried_and_shows_its_result() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    let task = enqueue(node, "shop.send_receipt", json!(MARKUP)).await;
    let error = format!("Traceback (most recent call last):\n  File \"shop.py\", line 7, in send\nKeyError: {MARKUP}");
    post(node, &format!("{task}/fail"), json!({"lease_token": lease(node).await, "error": error})).await;
    post(node, "/v1/tasks", json!({"queue": "reports", "payload": "daily"})).await;

    let mut browser = Browser::open(&node.url).await;
    browser.visit("attention").await;
    browser.read("No task waits for a missing worker.").await;
    browser.visit("tasks").await;
    browser.read_in("[data-key=tasks]", "reports").await;
    browser.fill("Search", "keyerror").await;
    browser.wait("says('shop.send_receipt') && !says('daily')").await;
    browser.press("shop.send_receipt").await;
    browser.read_in("[data-key=Error] .notice", &format!("KeyError: {MARKUP}")).await;
    browser.read_in("[data-key=Error] pre", "File \"shop.py\", line 7, in send").await;
    browser.read_in("[data-key=Arguments]", &format!("shop.send_receipt(\"{MARKUP}\")")).await;
    assert_eq!(browser.evaluate("document.querySelector('main img') === null").await, true);

    browser.press("Retry").await;
    let token = lease(node).await;
    browser.visit("workers").await;
    browser.press("web-1:42").await;
    browser.read_in("[data-key=\"Running tasks\"]", "shop.send_receipt").await;
    post(node, &format!("{task}/complete"), json!({"lease_token": token, "result": u64::MAX})).await;
    browser.press("succeeded").await;
    browser.read_in("[data-key=tasks]", "web-1:42").await;
    browser.visit(&task["/v1/".len()..]).await;
    browser.read_in("[data-key=Result]", &u64::MAX.to_string()).await;
    browser.read_in("[data-key=Details]", "Run time").await;
    confirm(&mut browser, "Delete", "Delete").await;
    assert_eq!(node.http_get(&task).await.status, 404);
    finish(browser).await;
}

#[tokio::test]
async fn a_queue_is_limited_paused_and_purged() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    let first = enqueue(node, "shop.send_receipt", json!(1)).await;
    for number in 2..=3 {
        enqueue(node, "shop.send_receipt", json!(number)).await;
    }
    let mut browser = Browser::open(&node.url).await;
    browser.visit(&first["/v1/".len()..]).await;
    confirm(&mut browser, "Cancel task", "Cancel task").await;
    assert_eq!(node.http_get(&first).await.json()["status"], "cancelled");

    browser.visit("queues").await;
    browser.read_in("[data-key=mail]", "No worker 0 2 0 0").await;
    browser.press("mail").await;
    browser.press("Set limits").await;
    browser.fill("Tasks at once", "4").await;
    browser.press("Save").await;
    browser.read_in("[data-key=Settings]", "Tasks at once 4").await;
    confirm(&mut browser, "Pause", "Pause").await;
    let queue = node.http_get("/v1/queues/mail").await.json();
    assert_eq!((&queue["paused"], &queue["concurrency"]), (&json!(true), &json!(4)));
    confirm(&mut browser, "Purge", "Purge").await;
    browser.read_in("[data-key=Tasks]", "Queued 0").await;
    finish(browser).await;
}

#[tokio::test]
async fn schedules_are_run_and_documents_are_read() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    let schedule = json!({"every": "24h", "task": {"queue": "reports", "payload": {"task": "shop.report"}}});
    assert_eq!(node.put("/v1/schedules/daily", &schedule).await.status, 201);
    assert_eq!(node.put("/v1/documents/users/ada%3F", &json!({"name": MARKUP})).await.status, 201);
    assert_eq!(node.put("/v1/collections/users", &json!({"indexes": [["name"]]})).await.status, 200);

    let mut browser = Browser::open(&node.url).await;
    browser.visit("schedules").await;
    browser.press("daily").await;
    confirm(&mut browser, "Run now", "Run").await;
    browser.read("tsk_reports.").await;
    browser.read_in("[data-key=problem]", "no worker asks for its tasks").await;
    browser.press("Pause").await;
    browser.read_in("#beside", "Paused").await;

    browser.press("Documents").await;
    browser.press("users").await;
    browser.fill("Index", "name").await;
    browser.fill("name begins with", "nobody").await;
    browser.read("No documents.").await;
    browser.fill("name begins with", &MARKUP[..2]).await;
    browser.read_in("[data-key=count]", "1 document").await;
    browser.press("ada?").await;
    browser.read_in("[data-key=Document]", MARKUP).await;
    confirm(&mut browser, "Delete", "Delete").await;
    browser.read("No documents.").await;
    finish(browser).await;
}
