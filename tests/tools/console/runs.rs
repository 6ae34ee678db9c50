//! The pages of workflows and actors. The tests act as the worker.

use super::work::{MARKUP, confirm, finish, post};
use crate::{
    browser::Browser,
    harness::{Cluster, Node, turn},
};
use serde_json::{Value, json};

const ORDER: &str = "/v1/workflows/fulfil/ord%3F1";
const REJECTED: &str = "[data-key=\"Rejected messages\"]";

/// Leases the next run of a kind, and commits once. Returns the run as it was leased.
pub(super) async fn work(node: &Node, kind: &str, ops: Value, then: Value) -> Value {
    let mut leased = post(node, "/v1/runs/lease", json!({"kind": kind, "worker": "web-1:42", "wait": "20s"})).await;
    let run = leased["runs"][0].take();
    let commit = json!({
        "id": run["id"], "lease_token": run["lease_token"], "number": 1, "seen": run["seen"], "ops": ops, "then": then,
    });
    let answer = post(node, "/v1/runs/commit", json!({"commits": [commit]})).await;
    assert!(answer["results"][0]["status"].is_string(), "{answer}");
    run
}

fn entry(name: &str) -> String {
    format!("[data-key=\"entry {name}\"]")
}

#[tokio::test]
async fn a_workflow_shows_its_timeline_and_is_signalled_resumed_and_cancelled() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    assert_eq!(node.put(ORDER, &json!({"input": {"args": [MARKUP], "kwargs": {}}})).await.status, 201);
    let error = json!({"type": "shop.PrintError", "message": format!("shop.io.OSError: {MARKUP}")});
    let ops = json!([
        {"op": "step", "name": "buy_label:1", "value": u64::MAX},
        {"op": "step", "name": "print:1", "error": error, "retry_in": "1h"},
        {"op": "child", "name": "pack:1", "workflow": {"kind": "pack", "key": "parcel-1"}},
        {"op": "wait", "name": "picking", "any": [{"signal": "picked"}, {"after": "400d"}]},
    ]);
    work(node, "fulfil", ops, json!("park")).await;

    let mut browser = Browser::open(&node.url).await;
    browser.visit("workflows").await;
    browser.read_in("[data-key=workflows]", "parcel-1").await;
    browser.fill("Key", "ord?1").await;
    browser.wait("says('ord?1') && !says('parcel-1')").await;
    browser.press("ord?1").await;
    browser.read_in("[data-key=start]", MARKUP).await;
    browser.read_in(&entry("buy_label:1"), &u64::MAX.to_string()).await;
    browser.read_in(&entry("print:1"), "retrying · 1 attempt").await;
    browser.read_in(&entry("print:1"), &format!("PrintError: OSError: {MARKUP}")).await;
    browser.read_in(&entry("picking"), "Waits for the signal picked until").await;
    browser.wait("/until .*, 20[0-9]{2}/.test(textOf('[data-key=\"entry picking\"]'))").await;
    assert_eq!(browser.evaluate("document.querySelector('main img') === null").await, true);
    browser.press("pack parcel-1").await;
    browser.read_in("[data-key=Details]", "Parent").await;
    browser.press("fulfil ord?1").await;

    browser.read_in("#title", "ord?1").await;
    browser.press("Send signal").await;
    browser.fill("Name", "..").await;
    browser.press("Send").await;
    browser.read_in("dialog", "A browser cannot send the name").await;
    browser.fill("Name", "picked").await;
    browser.fill("Data", "ada").await;
    browser.press("Send").await;
    browser.read_in("dialog", "The data must be JSON.").await;
    browser.fill("Data", r#"{"by": 9007199254740993}"#).await;
    browser.press("Send").await;
    browser.read_in(&entry("picking"), r#"Got the signal picked {"by":9007199254740993}"#).await;

    work(node, "fulfil", json!([]), json!({"block": "the journal has `buy_label:1`, and the code `pay:1`"})).await;
    browser.visit("attention").await;
    browser.read_in("[data-key=\"Blocked runs\"]", "and the code `pay:1`").await;
    browser.press("Resume ord?1").await;
    browser.read("No workflow or actor is blocked.").await;

    browser.visit(&ORDER["/v1/".len()..]).await;
    confirm(&mut browser, "Cancel workflow", "Cancel workflow").await;
    browser.read_in("#beside", "Cancelling").await;
    browser.press("Cancel workflow").await;
    browser.toggle("Skip the compensations").await;
    browser.press("Cancel workflow").await;
    browser.read_in("[data-key=end]", "Cancelled").await;
    confirm(&mut browser, "Delete", "Delete").await;
    assert_eq!(node.http_get(ORDER).await.status, 404);
    finish(browser).await;
}

#[tokio::test]
async fn an_actor_shows_its_state_and_rejections_and_skips_the_message_that_blocks_it() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    post(node, "/v1/actors/Cart/ada/calls/add", json!({"args": ["mug"]})).await;
    let ops = json!([
        {"op": "turn", "through": 1, "state": {"note": MARKUP}},
        {"op": "timer", "name": "reminder", "after": "1h", "method": "remind"},
    ]);
    work(node, "Cart", ops, json!("park")).await;

    let mut browser = Browser::open(&node.url).await;
    browser.visit("actors?kind=Cart").await;
    browser.press("ada").await;
    browser.read_in("[data-key=State]", MARKUP).await;
    browser.read_in("[data-key=Timers]", "reminder remind").await;
    browser.press("Send message").await;
    browser.fill("Method", "add").await;
    browser.fill("Arguments", r#"["vase"]"#).await;
    browser.press("Send").await;
    let leased = work(node, "Cart", json!([]), json!({"block": {"type": "KeyError", "message": "vase"}})).await;
    assert_eq!(leased["messages"][0]["args"], json!(["vase"]));

    browser.visit("attention").await;
    browser.read_in("[data-key=\"Blocked runs\"]", "KeyError: vase").await;
    browser.visit("actors/Cart/ada").await;
    confirm(&mut browser, "Skip message", "Skip").await;
    browser.read_in("[data-key=Details]", "Waiting messages 0").await;
    browser.read_in(REJECTED, "Message 2 an operator has skipped the message").await;

    browser.press("Send message").await;
    browser.fill("Method", "pay").await;
    browser.press("Send").await;
    let turn = json!({"op": "turn", "through": 3, "replies": [{"number": 3, "error": "the cart is empty"}]});
    work(node, "Cart", json!([turn]), json!("park")).await;
    browser.read_in("#toast", "Message 3 to ada was rejected: the cart is empty").await;
    browser.read_in(REJECTED, "Message 3 the cart is empty").await;
    confirm(&mut browser, "Delete", "Delete").await;
    browser.read("No actors yet.").await;
    finish(browser).await;
}

#[tokio::test]
async fn a_workflow_shows_its_output_patches_large_values_and_questions() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    assert_eq!(node.put(ORDER, &json!({})).await.status, 201);
    let emit = |values: Value| json!({"op": "emit", "name": "answer:1", "values": values});
    work(node, "fulfil", json!([emit(json!(["lost"]))]), json!({"release": {}})).await;
    let ops = json!([
        emit(json!(["Dear ", MARKUP])),
        {"op": "step", "name": "quorate:piece ab 0", "value": "eJw="},
        {"op": "step", "name": "answer:1", "value": {"$quorate": "large", "bytes": 900, "hash": "ab", "pieces": 1}},
        {"op": "step", "name": "quorate:patch polite", "value": 2},
        {"op": "wait", "name": "approval", "any": [{"signal": "approve"}]},
    ]);
    work(node, "fulfil", ops, json!("park")).await;

    let mut browser = Browser::open(&node.url).await;
    browser.visit(&ORDER["/v1/".len()..]).await;
    browser.read_in("[data-key=Output]", &format!("2 values · execution 2 Dear {MARKUP}")).await;
    browser.read_in(&entry("answer:1"), "A large value of 900 bytes").await;
    browser.read_in(&entry("quorate:patch polite"), "Patch of version 2").await;
    assert_eq!(browser.evaluate("says('lost') || says('quorate:piece')").await, false);
    browser.press("Ask").await;
    browser.read_in("dialog", "The question is kept until the workflow takes it.").await;
    assert_eq!(browser.evaluate("document.querySelector('dialog [name=name]').value").await, "");
    browser.fill("Name", "approve").await;
    browser.read_in("dialog", "The workflow waits for this name").await;
    browser.fill("Data", r#"{"by": "ada"}"#).await;
    browser.press("Send question").await;
    browser.read_in(&entry("approval"), r#"question 1 {"by":"ada"}"#).await;
    post(node, &format!("{ORDER}/calls/approve"), json!(null)).await;
    let replies = json!([
        {"op": "reply", "name": "reply:1", "question": 2, "value": true},
        {"op": "reply", "name": "reply:2", "question": 1, "error": "too late"},
    ]);
    work(node, "fulfil", replies, json!({"succeed": 1})).await;
    browser.read_in(&entry("reply:1"), "Reply true").await;
    browser.read_in(&entry("reply:2"), r#"Question rejected "too late""#).await;
    browser.read_in("#toast", "Question 1 to ord?1 was rejected: too late").await;
    finish(browser).await;
}
