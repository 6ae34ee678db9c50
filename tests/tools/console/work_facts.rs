//! The pages of tasks, queues and workers show what is true, and offer only what can work.

use super::{
    runs::work,
    work::{finish, post},
};
use crate::{
    browser::Browser,
    harness::{Cluster, Node, turn},
};
use serde_json::{Value, json};

const LISTED: &str = "[...document.querySelectorAll('main tbody tr')].map((row) => row.dataset.key).join()";

/// Lets the next task of a queue fail for good, and returns its id.
async fn fail_next(node: &Node, queue: &str, worker: &str) -> String {
    let leased = post(node, &format!("/v1/queues/{queue}/lease"), json!({"worker": worker, "wait": "20s"})).await;
    let task = &leased["tasks"][0];
    let id = task["id"].as_str().expect("an id");
    let failure = json!({"lease_token": task["lease_token"], "error": "no route", "retry": false});
    post(node, &format!("/v1/tasks/{id}/fail"), failure).await;
    id.to_owned()
}

async fn enqueue(node: &Node, queue: &str, payload: Value) -> String {
    let task = post(node, "/v1/tasks", json!({"queue": queue, "payload": payload})).await;
    task["id"].as_str().expect("an id").to_owned()
}

async fn lists_exactly(browser: &mut Browser, page: &str, keys: &str) {
    browser.visit("schedules").await;
    browser.visit(page).await;
    assert_eq!(browser.evaluate(LISTED).await, keys, "{page}");
}

#[tokio::test]
async fn task_of_a_workflow_links_to_it_and_is_neither_retried_nor_deleted() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    assert_eq!(node.put("/v1/workflows/fulfil/ord:1", &json!({})).await.status, 201);
    let child = json!({"op": "child", "name": "label", "task": {"queue": "mail", "payload": 1}});
    work(node, "fulfil", json!([child]), json!("park")).await;
    let of_workflow = fail_next(node, "mail", "web-1").await;
    let answer = node.post(&format!("/v1/tasks/{of_workflow}/retry"), &json!({}), &[]).await;
    let refusal = answer.text();
    assert!(refusal.contains("the run w:fulfil:ord:1") && !refusal.contains("dead letter"), "{refusal}");

    let mut browser = Browser::open(&node.url).await;
    browser.visit(&format!("tasks/{of_workflow}")).await;
    assert_eq!(browser.evaluate("textOf('#actions')").await, "");
    browser.press("fulfil ord:1").await;
    browser.read("Timeline").await;
    browser.visit("queues/mail").await;
    browser.read("1 failed task cannot be retried here").await;
    assert_eq!(browser.evaluate("textOf('#actions').includes('Retry failed')").await, false);

    let plain = enqueue(node, "mail", json!(2)).await;
    fail_next(node, "mail", "web-1").await;
    browser.press("Retry failed").await;
    browser.read_in("dialog", "Retry 1 failed task of mail?").await;
    browser.press("Retry").await;
    browser.read_in("[data-key=Tasks]", "Queued 1 Running 0 Failed 1").await;
    assert_eq!(node.http_get(&format!("/v1/tasks/{plain}")).await.json()["status"], "queued");
    finish(browser).await;
}

#[tokio::test]
async fn search_finds_any_text_of_a_task_and_keeps_its_filters() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    let mut browser = Browser::open(&node.url).await;
    browser.visit("tasks").await;
    for (payload, text) in [
        (json!({"task": "send", "args": ["Your \"big\" order"]}), "your \"BIG\" order"),
        (json!({"files": [{"path": r"C:\new\table"}]}), r"c:\new\table"),
        (json!({"say \"hi\"": 1}), "say \"hi\""),
        (json!("Dear Ada,\n\tthanks"), "Ada, thanks"),
        (json!("Zoe\u{308} in 東京 🎉"), "ZOË in 東京 🎉"),
        (json!({"task": "greet", "kwargs": {"to": "bo"}}), "to=\"bo\""),
        (json!({"customer": 4711}), "\"customer\":4711"),
    ] {
        let id = enqueue(node, "mail", payload).await;
        browser.fill("Search", text).await;
        browser.wait(&format!("frame.dataQuery.find === {} && {LISTED} === '{id}'", json!(text))).await;
    }

    let mut failed = Vec::new();
    for worker in ["web-1", "web-12"] {
        enqueue(node, "sms", json!("for web-1")).await;
        failed.push(fail_next(node, "sms", worker).await);
    }
    let id = &failed[0];
    lists_exactly(&mut browser, "tasks?worker=web-1", id).await;
    lists_exactly(&mut browser, &format!("tasks?find={id}&status=failed"), id).await;
    lists_exactly(&mut browser, &format!("tasks?find={id}&status=queued"), "").await;
    lists_exactly(&mut browser, &format!("tasks?find={id}&queue=mail"), "").await;
    finish(browser).await;
}

#[tokio::test]
async fn limits_are_shown_exactly_and_keep_the_change_of_a_colleague() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    let mut browser = Browser::open(&node.url).await;
    for (queue, rate, text) in [
        ("hourly", 1.0 / 3600.0, "0.000278 (1 per hour)"),
        ("slowest", 0.000_001, "0.000001 (0.0864 per day)"),
        ("slow", 0.5, "0.5 (30 per minute)"),
        ("mail", 1234.5, "1,234.5"),
    ] {
        let settings = json!({"rate_per_second": rate, "concurrency": 8});
        assert_eq!(node.put(&format!("/v1/queues/{queue}"), &settings).await.status, 200);
        browser.visit(&format!("queues/{queue}")).await;
        browser.read_in("[data-key=Settings]", &format!("Tasks per second {text} Lease")).await;
    }

    browser.press("Set limits").await;
    browser.fill("Tasks per second", "5").await;
    assert_eq!(node.put("/v1/queues/mail", &json!({"concurrency": 2, "lease": "5m"})).await.status, 200);
    browser.press("Save").await;
    browser.read_in("dialog", "It has changed meanwhile").await;
    browser.press("Save").await;
    browser.read_in("[data-key=Settings]", "once 2 Tasks at once per key No limit Tasks per second 5 Lease 5m").await;
    finish(browser).await;
}

#[tokio::test]
async fn queue_that_keeps_growing_is_purged_at_the_second_confirmation() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    enqueue(node, "mail", json!(1)).await;
    let mut browser = Browser::open(&node.url).await;
    browser.visit("queues/mail").await;
    browser.press("Purge").await;
    enqueue(node, "mail", json!(2)).await;
    browser.press("Purge").await;
    browser.read_in("dialog", "Purge 2 waiting tasks of mail?").await;
    enqueue(node, "mail", json!(3)).await;
    browser.press("Purge").await;
    browser.read_in("[data-key=Tasks]", "Queued 0").await;
    finish(browser).await;
}

#[tokio::test]
async fn workers_include_those_of_workflows_and_actors_with_their_leases() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    assert_eq!(node.put("/v1/workflows/fulfil/ord_1", &json!({})).await.status, 201);
    post(node, "/v1/actors/Cart/ada/calls/add", json!({})).await;
    enqueue(node, "mail", json!(1)).await;
    post(node, "/v1/queues/mail/lease", json!({"worker": "busy", "wait": "20s"})).await;
    for kind in ["fulfil", "Cart"] {
        post(node, "/v1/runs/lease", json!({"kind": kind, "worker": "busy", "wait": "20s"})).await;
    }
    post(node, "/v1/runs/lease", json!({"kind": "unused", "worker": "idle"})).await;

    let mut browser = Browser::open(&node.url).await;
    browser.visit("workers").await;
    browser.read_in("[data-key=busy]", "busy mail Cart, fulfil 3").await;
    browser.read_in("[data-key=idle]", "idle unused 0").await;
    browser.press("busy").await;
    for run in ["fulfil ord_1 Workflow", "Cart ada Actor"] {
        browser.read_in("[data-key=\"Running workflows and actors\"]", run).await;
    }
    finish(browser).await;
}
