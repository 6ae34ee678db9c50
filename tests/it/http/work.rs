//! Tasks, schedules and documents over clusters in memory.

mod announcements;
mod dead_letters;
mod documents;
mod effects;
mod expiry;
mod gone_workers;
mod hold;
mod key_prefix;
mod owners;
mod queues;
mod replays;
mod runs;
mod schedules;
mod session;
mod stopping;
mod sweeps;
mod tasks;
mod turns;

use super::{Answer, Shop};
use quorate::{
    Builder, Cluster,
    cluster::{Clock, ClockHand, Consistency},
    entity::{Context, Decision, Effect, Entity, TaskOutcome},
};
use quorate_net::transport::memory::Network;
use serde_json::{Value, json};

async fn start(nodes: usize) -> Shop {
    start_on(Cluster::in_memory(nodes), nodes).await
}

async fn start_on(builder: Builder, nodes: usize) -> Shop {
    Shop::start_on(builder.app(quorate::work::Work::new()), nodes).await
}

/// One node whose time the test can move forward.
async fn start_with_clock() -> (Shop, ClockHand) {
    let (clock, hand) = Clock::movable();
    (start_on(Cluster::in_memory(1).clock(clock), 1).await, hand)
}

/// Enqueues a task, and returns its id.
pub(super) async fn enqueue(shop: &Shop, task: Value) -> String {
    shop.send("POST", "/v1/tasks").json(&task).await_answer().await.is(201).text("id").to_owned()
}

/// Enqueues `count` copies of a task.
async fn enqueue_many(shop: &Shop, task: Value, count: usize) {
    shop.send("POST", "/v1/tasks/batch").json(&json!({"tasks": vec![task; count]})).await_answer().await.is(201);
}

/// Enqueues a task in `mail`, and lets its worker give it up.
pub(super) async fn fail(shop: &Shop, task: &Value) -> String {
    let id = enqueue(shop, task.clone()).await;
    let leased = lease(shop, 0, "mail", json!({"wait": "20s"})).await;
    report(shop, 0, &leased[0], "fail", json!({"error": "no", "retry": false})).await.is(200);
    id
}

fn counts([scheduled, queued, running, failed]: [u64; 4]) -> Value {
    json!({"scheduled": scheduled, "queued": queued, "running": running, "failed": failed})
}

/// Leases tasks through a node.
pub(super) async fn lease(shop: &Shop, node: usize, queue: &str, request: Value) -> Vec<Value> {
    let path = format!("/v1/queues/{queue}/lease");
    let leased = shop.send_to(node, "POST", &path).json(&request).await_answer().await.is(200);
    leased.body["tasks"].as_array().expect("a list").clone()
}

/// Sends a worker's report about a leased task.
pub(super) async fn report(shop: &Shop, node: usize, task: &Value, action: &str, mut body: Value) -> Answer {
    body["lease_token"] = task["lease_token"].clone();
    let path = format!("/v1/tasks/{}/{action}", task["id"].as_str().expect("an id"));
    shop.send_to(node, "POST", &path).json(&body).await_answer().await
}

fn payloads(tasks: &[Value]) -> Vec<&Value> {
    tasks.iter().map(|task| &task["payload"]).collect()
}

/// The node that owns an entity, 0-based.
async fn owner(shop: &Shop, entity_type: &str, id: &str) -> usize {
    let found = shop.cluster.inspect(entity_type, id, Consistency::Linearizable).await;
    let owner = found.expect("a healthy cluster answers").0.owner.expect("a linearizable read has an owner");
    let members = shop.cluster.members();
    let name = &members.iter().find(|member| member.node == owner).expect("the owner is a member").name;
    name.trim_start_matches("node-").parse::<usize>().expect("a node is called node-N") - 1
}

/// Cuts the owner of `mail` off. Requests to node 0 then go to one of the others.
async fn isolate_owner(shop: &mut Shop, network: &Network) {
    let gone = owner(shop, "queue", "mail").await;
    network.isolate(&format!("node-{}", gone + 1));
    shop.routers.swap(0, (gone + 1) % 3);
}
