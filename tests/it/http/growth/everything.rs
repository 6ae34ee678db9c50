//! A cluster with every kind of data grows while a client writes.

use super::*;
use crate::http::{
    Answer, order,
    work::{enqueue, fail, lease, report},
};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

const NODES: usize = 3;
const FLOW: &str = "/v1/workflows/flow/1";
const LETTERS: &str = "/admin/v1/dead-letters";
const BRIEF: &str = "/v1/documents/sessions/brief";

#[tokio::test(flavor = "multi_thread")]
async fn everything_moves_while_no_request_fails() {
    let shop = start(NODES).await;
    let stored = Box::pin(Stored::create(&shop)).await;
    let before = stored.answers(&shop).await;

    let mut orders = Box::pin(grow_while_selling(&shop)).await;
    orders.insert(stored.order.text("id").to_owned());

    for (after, before) in stored.answers(&shop).await.iter().zip(&before) {
        assert_eq!(after, before);
    }
    assert_eq!(order_ids(&shop).await, orders);
    let is_sold_once = |stock: &Value| stock["reserved"] == 0 && stock["committed"] == orders.len() - 1;
    shop.wait_until("/v1/inventory/busy", "each order takes its unit once", is_sold_once).await;
    stored.check_keys_and_tags(&shop).await;
    stored.check_feed_and_receipts(&shop).await;
    Box::pin(stored.check_work(&shop)).await;

    let restored = start(1).await;
    backup::put(&restored, 0, &backup::take(&shop, 1).await).await.is(200);
    assert_eq!(order_ids(&restored).await, orders);
    assert_eq!(document_ids(&restored).await, document_ids(&shop).await);

    shop.cluster.advance(Duration::from_secs(90 * 60)).await;
    shop.get(BRIEF).await_answer().await.is(404);
    assert_eq!(lease(&shop, 2, "reports", json!({"wait": "20s", "max": 10})).await.len(), 1, "the schedule fires once");
    assert_eq!(shop.cluster.findings().len(), 0);
    tokio::join!(shop.stop(), restored.stop());
}

/// Moves to six shards. Returns the orders that a client has placed before, during and after the switch.
async fn grow_while_selling(shop: &Shop) -> BTreeSet<String> {
    shop.stock("busy", 1_000_000).await;
    let (placed, is_done) = (AtomicUsize::new(0), AtomicBool::new(false));
    let sell = async {
        let mut ids = BTreeSet::new();
        while !is_done.load(SeqCst) {
            let number = ids.len();
            let answer = place(shop, number % NODES, &format!("busy-{number}"), "busy").await;
            for path in [answer.header("location"), "/v1/orders?limit=1"] {
                shop.send_to((number + 1) % NODES, "GET", path).await_answer().await.is(200);
            }
            assert!(ids.insert(answer.text("id").to_owned()));
            placed.fetch_add(1, SeqCst);
        }
        ids
    };
    let until_more_orders = async || {
        let wanted = placed.load(SeqCst) + 2 * NODES;
        until("the client places orders", || placed.load(SeqCst) >= wanted).await;
    };
    let operate = async {
        let brake = Brake::apply(shop, "everything").await;
        begin(shop, 6).await;
        until_more_orders().await;
        brake.release();
        until_grown(shop, 6).await;
        until_more_orders().await;
        is_done.store(true, SeqCst);
    };
    tokio::join!(sell, operate).0
}

async fn place(shop: &Shop, node: usize, key: &str, sku: &str) -> Answer {
    let request = shop.send_to(node, "POST", "/v1/orders").key(key).header("prefer", "wait=20");
    request.json(&order(sku, 1)).await_answer().await.is(201)
}

async fn order_ids(shop: &Shop) -> BTreeSet<String> {
    let orders = backup::list(shop, "/v1/orders", "id").await;
    let ids: BTreeSet<String> = orders.iter().map(|order| order["id"].as_str().expect("an id").to_owned()).collect();
    assert_eq!(ids.len(), orders.len(), "no order is listed twice");
    ids
}

async fn send(shop: &Shop, method: &str, path: &str, body: Value) -> Answer {
    let answer = shop.send(method, path).json(&body).await_answer().await;
    assert!(answer.status.is_success(), "{method} {path}: {}", answer.text);
    answer
}

/// Leases the workflow, and commits once. Returns the lease.
async fn run_workflow(shop: &Shop, ops: Value, then: Value) -> Value {
    let request = json!({"kind": "flow", "wait": "20s", "lease": "10m"});
    let run = send(shop, "POST", "/v1/runs/lease", request).await.body["runs"][0].clone();
    let commit = json!({
        "id": run["id"], "lease_token": run["lease_token"], "number": 1, "seen": run["seen"], "ops": ops, "then": then,
    });
    let committed = send(shop, "POST", "/v1/runs/commit", json!({"commits": [commit]})).await;
    assert!(committed.body["results"][0]["status"].is_string(), "{}", committed.text);
    run
}

/// The data from before the move, and what its clients remember.
struct Stored {
    order: Answer,
    document_tag: String,
    feed_cursor: String,
    failed_task: String,
    leased_task: Value,
}

impl Stored {
    async fn create(shop: &Shop) -> Self {
        let feed = send(shop, "PUT", "/admin/v1/feed", json!({"types": ["document"]})).await;
        let feed_cursor = feed.body["parts"][0]["newest"].as_str().expect("a cursor").to_owned();
        shop.stock("mug", 5).await;
        let order = place(shop, 0, "first", "mug").await;
        shop.stock("cup", 5).await;
        send(shop, "POST", "/admin/v1/entities/stock/cup/stop", json!({})).await;

        send(shop, "PUT", "/v1/collections/c", json!({"indexes": [["colour"]]})).await;
        shop.wait_until("/v1/collections/c", "the index is built", |found| found["indexes"][0]["status"] == "ready")
            .await;
        fill(shop).await;
        let document_tag = send(shop, "PUT", "/v1/documents/c/1", json!({"colour": "red"})).await.header("etag").into();
        send(shop, "PUT", &format!("{BRIEF}?ttl=1h"), json!({})).await;

        let failed_task = fail(shop, &json!({"queue": "mail", "payload": "failed"})).await;
        shop.wait_until(LETTERS, "the task leaves a dead letter", |page| page["data"][0].is_object()).await;
        enqueue(shop, json!({"queue": "mail", "payload": "leased"})).await;
        let leased_task = lease(shop, 0, "mail", json!({"wait": "20s", "lease": "10m"})).await.remove(0);
        enqueue(shop, json!({"queue": "mail", "payload": "queued"})).await;
        send(shop, "PUT", "/v1/schedules/hourly", json!({"every": "1h", "task": {"queue": "reports", "payload": 1}}))
            .await;
        send(shop, "PUT", FLOW, json!({"input": 1})).await;
        let ops = json!([{"op": "emit", "name": "a", "values": [1, 2]}, {"op": "step", "name": "a", "value": 3}]);
        run_workflow(shop, ops, json!({"release": {}})).await;
        shop.cluster.settle().await.expect("no effect is left");
        Self { order, document_tag, feed_cursor, failed_task, leased_task }
    }

    /// The path, `ETag` and body of each read that a move must not change.
    async fn answers(&self, shop: &Shop) -> Vec<(String, String, Value)> {
        let order = self.order.header("location");
        let mut answers = Vec::new();
        for path in [
            order,
            &format!("{order}/events"),
            "/v1/inventory/mug",
            "/v1/inventory/mug/adjustments",
            "/v1/collections/c",
            "/v1/documents/c/1",
            "/v1/documents/c?limit=100",
            "/v1/documents/c?count=true",
            "/v1/documents/c?eq.colour=red&limit=100",
            "/v1/documents/c?eq.colour=red&count=true",
            BRIEF,
            &format!("/v1/tasks/{}", self.failed_task),
            "/v1/tasks?status=queued",
            "/v1/schedules",
            "/v1/workflows",
            &format!("{FLOW}/journal"),
            &format!("{FLOW}/output"),
        ] {
            let answer = shop.get(path).await_answer().await.is(200);
            answers.push((path.to_owned(), answer.header("etag").to_owned(), answer.body));
        }
        answers
    }

    async fn check_keys_and_tags(&self, shop: &Shop) {
        let again = place(shop, 1, "first", "mug").await;
        assert_eq!((again.text("id"), again.header("idempotent-replayed")), (self.order.text("id"), "true"));
        for status in [200, 412] {
            let change = shop.send("PUT", "/v1/documents/c/1").header("if-match", &self.document_tag);
            change.json(&json!({"colour": "green"})).await_answer().await.is(status);
        }
        assert_eq!(read(shop, "/v1/documents/c?eq.colour=green").await["data"][0]["id"], "1");
        assert_eq!(read(shop, "/v1/documents/c?eq.colour=red&count=true").await["count"], 10);
        assert_eq!(shop.send("PUT", "/v1/inventory/cup").json(&json!({"on_hand": 9})).problem().await.1, "stopped");
    }

    async fn check_feed_and_receipts(&self, shop: &Shop) {
        assert_eq!(shop.get(&format!("/v1/feed/0?cursor={}", self.feed_cursor)).problem().await.1, "feed-reset");
        let feed = read(shop, "/v1/feed").await;
        assert_eq!((&feed["types"], feed["parts"].as_array().map(Vec::len)), (&json!(["document"]), Some(6)));

        let old = read(shop, &format!("/admin/v1/receipts/{}", self.order.header("x-receipt"))).await;
        assert_eq!(json!([old["verdict"], old["replicas"]]), json!(["forgotten", []]));
        let write = send(shop, "PUT", "/v1/documents/c/new", json!({})).await;
        let path = format!("/admin/v1/receipts/{}", write.header("x-receipt"));
        let new = shop.wait_until(&path, "a new receipt is confirmed", |found| found["verdict"] == "confirmed").await;
        assert!(new["shard"].as_u64().is_some_and(|shard| shard < 6), "{new}");
    }

    async fn check_work(&self, shop: &Shop) {
        assert_eq!(report(shop, 1, &self.leased_task, "complete", json!({})).await.is(200).text("status"), "succeeded");
        let complete_next = async |payload: &str| {
            let task = lease(shop, 2, "mail", json!({"wait": "20s"})).await.remove(0);
            assert_eq!(task["payload"], payload);
            report(shop, 2, &task, "complete", json!({})).await.is(200);
        };
        complete_next("queued").await;

        let letters = backup::list(shop, LETTERS, "id").await;
        assert_eq!((letters.len(), letters[0]["tag"].as_str()), (1, Some(self.failed_task.as_str())));
        send(shop, "POST", &format!("{LETTERS}/{}/retry", letters[0]["id"].as_str().expect("an id")), json!({})).await;
        complete_next("failed").await;

        let run = run_workflow(shop, json!([]), json!({"succeed": "done"})).await;
        assert_eq!(run["journal"][0]["name"], "a");
        assert_eq!(read(shop, FLOW).await["result"], "done");
    }
}
