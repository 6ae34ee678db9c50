//! Workflows and actors, with the tests as their workers.

mod actors;
mod cancellation;
mod children;
mod entities;
mod erasure;
mod limits;
mod operations;
mod output;
mod questions;
mod reuse;
mod workflows;

use super::*;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);
/// The workflow of most tests.
const FLOW: &str = "/v1/workflows/flow/1";
/// The actor of most tests.
const CART: &str = "/v1/actors/cart/alice";

/// A worker's lease of a run.
struct Leased<'a> {
    shop: &'a Shop,
    run: Value,
    number: u64,
    seen: Value,
}

impl Leased<'_> {
    fn body(&self, ops: Value, then: Value) -> Value {
        let (id, token) = (&self.run["id"], &self.run["lease_token"]);
        json!({"id": id, "lease_token": token, "number": self.number + 1, "seen": self.seen, "ops": ops, "then": then})
    }

    /// Returns the result, which may be a refusal.
    async fn try_commit(&mut self, ops: Value, then: Value) -> Value {
        let result = send_commit(self.shop, &self.body(ops, then)).await;
        if result.get("code").is_none() {
            (self.number, self.seen) = (self.number + 1, result["seen"].clone());
        }
        result
    }

    async fn commit(&mut self, ops: Value, then: Value) -> Value {
        let result = self.try_commit(ops, then).await;
        assert!(result.get("code").is_none(), "{result}");
        result
    }

    async fn record(&mut self, ops: Value) -> Value {
        self.commit(ops, json!("continue")).await
    }

    /// Returns the status after the commit.
    async fn park(&mut self, ops: Value) -> Value {
        self.commit(ops, json!("park")).await["status"].clone()
    }

    /// The code and the detail of a commit that is refused.
    async fn refusal(&mut self, ops: Value) -> String {
        let result = self.try_commit(ops, json!("continue")).await;
        format!("{}: {}", result["code"].as_str().expect("a refusal"), result["detail"].as_str().expect("a detail"))
    }

    fn entry(&self, name: &str) -> &Value {
        items(&self.run["journal"]).iter().find(|entry| entry["name"] == name).expect("the journal has the entry")
    }
}

async fn send_commit(shop: &Shop, commit: &Value) -> Value {
    post(shop, "/v1/runs/commit", json!({"commits": [commit]})).await.is(200).body["results"][0].clone()
}

async fn lease_runs(shop: &Shop, request: Value) -> Vec<Leased<'_>> {
    let answer = post(shop, "/v1/runs/lease", request).await.is(200);
    let leased = |run: &Value| Leased { shop, run: run.clone(), number: 0, seen: run["seen"].clone() };
    items(&answer.body["runs"]).iter().map(leased).collect()
}

/// Waits for one run of a kind.
async fn take<'a>(shop: &'a Shop, kind: &str) -> Leased<'a> {
    lease_runs(shop, json!({"kind": kind, "wait": "20s", "lease": "10m"})).await.pop().expect("a run is ready")
}

async fn post(shop: &Shop, path: &str, body: Value) -> Answer {
    shop.send("POST", path).json(&body).await_answer().await
}

async fn put(shop: &Shop, path: &str, body: Value) -> Answer {
    shop.send("PUT", path).json(&body).await_answer().await
}

async fn read(shop: &Shop, path: &str) -> Value {
    shop.get(path).await_answer().await.is(200).body
}

/// Starts [`FLOW`], and leases it.
async fn begin(shop: &Shop) -> Leased<'_> {
    put(shop, FLOW, json!({"input": {"order": 1}})).await.is(201);
    take(shop, "flow").await
}

async fn signal(shop: &Shop, name: &str, data: Value) {
    post(shop, &format!("{FLOW}/signals/{name}"), data).await.is(202);
}

/// Sends a message to [`CART`], and returns its number.
async fn call(shop: &Shop, args: Value) -> u64 {
    let sent = post(shop, &format!("{CART}/calls/add"), json!({"args": args})).await.is(202);
    sent.body["message"].as_u64().expect("a number")
}

async fn until_status(shop: &Shop, path: &str, status: &str) -> Value {
    shop.wait_until(path, status, |run| run["status"] == status).await
}

fn step(name: &str, value: Value) -> Value {
    json!({"op": "step", "name": name, "value": value})
}

fn wait(name: &str, any: Value) -> Value {
    json!({"op": "wait", "name": name, "any": any})
}

fn task_child(name: &str) -> Value {
    json!({"op": "child", "name": name, "task": {"queue": "mail", "payload": name}})
}

fn items(list: &Value) -> &[Value] {
    list.as_array().expect("a list")
}

/// One member of each item.
fn each(list: &Value, member: &str) -> Value {
    items(list).iter().map(|item| item[member].clone()).collect()
}

/// JSON of exactly this size.
fn text_of(bytes: usize) -> Value {
    "x".repeat(bytes - 2).into()
}

/// The number of events that a run keeps.
async fn events(shop: &Shop, id: &str) -> usize {
    let run = shop.cluster.entity::<quorate_work::runs::Run>(id);
    run.history(0, 1000, Consistency::Linearizable).await.expect("a history").len()
}
