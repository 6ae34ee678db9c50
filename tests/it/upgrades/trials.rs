//! Uses of the features that keep dead letters, addresses and orders from getting lost.

use super::{Node, ask_shop};
use crate::{
    http::receiver::{Fault, Receiver},
    support::harness::{PATIENCE, wait_until},
};
use axum::{body::Body, http};
use quorate::{
    Entity,
    cluster::backup::Section,
    entity::{Context, Decision, Effect, Task},
};
use quorate_runtime::__private::StoreMark;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};
use tower::ServiceExt as _;

/// Leaves as many dead letters as its command says.
pub struct Letters;

impl Entity for Letters {
    const TYPE: &'static str = "letters";
    type State = ();
    type Command = usize;
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide((): &(), count: usize, _: &Context<'_>) -> Decision<Self> {
        let letter = Effect::dead_letter(Task::new("letters", "", Vec::<u8>::new()), 1, "no");
        Decision::reply(()).with_all(vec![letter; count])
    }

    fn evolve((): &mut (), (): &()) {}
}

pub async fn oldest_letter_outlives_later_ones(node: &Node) -> bool {
    let letters = node.cluster.entity::<Letters>("all");
    let oldest = async || node.cluster.dead_letters(None, 1).await.expect("a page").data[0].id;
    letters.ask(1_usize).await.expect("a job fails");
    let before = oldest().await;
    for _ in 0..2 {
        letters.ask(5000_usize).await.expect("more jobs fail");
    }
    oldest().await == before
}

pub async fn backup_has_a_stop(node: &Node) -> bool {
    node.cluster.stop_entity(Letters::TYPE, "stopped", None).await.expect("it stops");
    let file = crate::backup::take(&node.cluster).await;
    crate::backup::sections(&file).iter().any(|section| match section {
        Section::Chunk { pairs, .. } => pairs.iter().any(|(key, _)| key[0] == b's'),
        _ => false,
    })
}

pub async fn erasure_takes_unshipped(node: &Node) -> bool {
    let request = json!({"customer_id": "nobody", "unshipped": true});
    ask_shop(node, "POST", "/admin/v1/erasures", request).await["status"] == "running"
}

pub async fn store_is_marked(node: &Node) -> bool {
    let upkeep = node.cluster.upkeep();
    upkeep.report_store(StoreMark { name: "/mnt/backups".into(), backups: vec!["first".into()] }).await;
    upkeep.latest_status().await.store.is_some()
}

/// A cancelled call may leave an endpoint behind, which gets no event.
pub async fn gone_endpoint_is_disabled(node: &Node) -> bool {
    let receiver = Receiver::open(|_, _| Fault::Refused(410)).await;
    let endpoint = json!({"url": receiver.url, "enabled_events": ["payment.disputed"]});
    let path = path_of("/v1/webhook_endpoints", &ask_shop(node, "POST", "/v1/webhook_endpoints", endpoint).await);
    ask_shop(node, "POST", &format!("{path}/send"), json!({})).await;
    let has_failed = || async { get(node, &format!("{path}/deliveries")).await["data"][0]["status"] == "failed" };
    wait_until("the test event fails", PATIENCE, has_failed).await;
    let is_disabled = get(node, &path).await["status"] == "disabled";
    ask_shop(node, "DELETE", &path, json!({})).await;
    is_disabled
}

pub async fn acknowledged_order_is_to_ship(node: &Node) -> bool {
    static PLACED: AtomicU64 = AtomicU64::new(0);
    let customer = format!("credited-{}", PLACED.fetch_add(1, Ordering::Relaxed));
    let items = json!([{"sku": "gift", "quantity": 1, "unit_price": 500}]);
    let order = json!({"customer_id": customer, "currency": "EUR", "payment": "external", "items": items});
    ask_shop(node, "PUT", "/v1/inventory/gift", json!({"on_hand": 1000})).await;
    let request = http::Request::post("/v1/orders").header("content-type", "application/json");
    let request = request.header("idempotency-key", &customer).header("prefer", "wait=20");
    let path = path_of("/v1/orders", &send(node, request, Body::from(order.to_string())).await);
    ask_shop(node, "POST", &format!("{path}/credits"), json!({"amount": {"amount": 500, "currency": "EUR"}})).await;
    let released = ask_shop(node, "POST", &format!("{path}/resolve"), json!({"action": "acknowledge"})).await;
    assert_eq!(released["status"], "confirmed", "{released}");
    get(node, &format!("/v1/orders?to_ship=true&customer_id={customer}")).await["data"][0]["id"] == released["id"]
}

fn path_of(route: &str, created: &Value) -> String {
    format!("{route}/{}", created["id"].as_str().unwrap_or_else(|| panic!("{created}")))
}

async fn get(node: &Node, path: &str) -> Value {
    send(node, http::Request::get(path), Body::empty()).await
}

async fn send(node: &Node, request: http::request::Builder, body: Body) -> Value {
    let request = request.body(body).expect("a request");
    let response = crate::http::router(node.cluster.clone()).oneshot(request).await.expect("a response");
    serde_json::from_slice(&axum::body::to_bytes(response.into_body(), usize::MAX).await.expect("a body"))
        .expect("JSON")
}

/// True if a repeated request gets the first task, although it names other hooks.
pub async fn key_ignores_hooks(node: &Node) -> bool {
    static KEYS: AtomicU64 = AtomicU64::new(0);
    let key = KEYS.fetch_add(1, Ordering::Relaxed);
    let enqueue = async |hook: &str| {
        let task = json!({"queue": "hooked", "payload": {"$hooks": {"failed": [hook]}}});
        let request = http::Request::post("/v1/tasks").header("content-type", "application/json");
        let request = request.header("idempotency-key", format!("hooked-{key}")).body(Body::from(task.to_string()));
        let response = crate::http::router(node.cluster.clone()).oneshot(request.expect("a request")).await;
        response.expect("a response").headers().get("location").cloned()
    };
    let first = enqueue("old").await;
    first.is_some() && first == enqueue("new").await
}

pub async fn erasure_finds_the_task_of_an_actor(node: &Node) -> bool {
    static KINDS: AtomicU64 = AtomicU64::new(0);
    let kind = format!("parent-{}", KINDS.fetch_add(1, Ordering::Relaxed));
    ask_shop(node, "POST", &format!("/v1/actors/{kind}/ada/calls/greet"), json!({})).await;
    let leased = ask_shop(node, "POST", "/v1/runs/lease", json!({"kind": kind, "wait": "20s"})).await;
    let ops = json!([{"op": "turn", "through": 1}, {"op": "child", "task": {"queue": kind, "payload": 1}}]);
    let run = &leased["runs"][0];
    let commit = json!({"id": run["id"], "lease_token": run["lease_token"], "number": 1, "ops": ops, "then": "park"});
    let committed = ask_shop(node, "POST", "/v1/runs/commit", json!({"commits": [commit]})).await;
    assert_eq!(committed["results"][0]["status"], "waiting", "{committed}");
    let exists = || async { get(node, &format!("/v1/tasks?queue={kind}")).await["data"][0].is_object() };
    wait_until("the task exists", PATIENCE, exists).await;
    let dry_run = json!({"actors": [{"kind": kind, "key": "ada"}], "dry_run": true});
    ask_shop(node, "POST", "/admin/v1/erasures", dry_run).await["data"][1]["type"] == "task"
}
