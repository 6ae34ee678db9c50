//! Workers that never fail, for worlds with planned changes only. They lease without an idempotency key.
//!
//! Each task reaches a worker soon, although it has only one attempt. A queue with room for one attempt gives out a task
//! exactly when the last attempt has stopped.

use super::client::{Client, items, text};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};
use tokio::time::Instant;

/// The pause between two tasks. It is short, so that some lease is in progress at many changes.
const ENQUEUE_PAUSE_MS: RangeInclusive<u64> = 0..=400;
const WORK_MS: RangeInclusive<u64> = 0..=5_000;
/// The longest time for which a task that may run waits for an idle worker.
const LEASED_WITHIN: Duration = Duration::from_secs(8);

/// The times at which the tasks were sent that no worker has got yet, by payload.
type Waiting = Mutex<BTreeMap<u64, Instant>>;

pub async fn run(client: &Client) {
    let waiting = Waiting::default();
    tokio::join!(produce(client, &waiting), work(client, &waiting), work(client, &waiting), work_alone(client));
}

async fn produce(client: &Client, waiting: &Waiting) {
    let mut number = 0;
    while client.pause(ENQUEUE_PAUSE_MS).await {
        number += 1;
        waiting.lock().insert(number, Instant::now());
        enqueue(client, "once", number).await;
    }
}

async fn work(client: &Client, waiting: &Waiting) {
    while !client.is_stopped() || !waiting.lock().is_empty() {
        for task in lease(client, "once", "3s").await {
            waiting.lock().remove(&task["payload"].as_u64().expect("a payload is a number"));
            complete(client, &task, 200).await;
        }
        waiting.lock().retain(|number, sent| {
            client.expect(sent.elapsed() < LEASED_WITHIN, || format!("LOST ATTEMPT: task {number} reaches no worker"))
        });
    }
}

/// The only worker of a queue with room for one attempt. Half of its tasks are cancelled while they run.
async fn work_alone(client: &Client) {
    let settings = json!({"concurrency": 1, "lease": "10m"});
    client.write(client.request("PUT", "/v1/queues/narrow", settings), &[200]).await;
    enqueue(client, "narrow", 0).await;
    let mut idle_since = Instant::now();
    while !client.is_stopped() {
        let Some(task) = lease(client, "narrow", "3s").await.pop() else {
            if client.expect(idle_since.elapsed() < LEASED_WITHIN, || "IDLE WORKER: a task may run".to_owned()) {
                continue;
            }
            return;
        };
        enqueue(client, "narrow", 0).await;
        let is_cancelled = client.one_in(2);
        if is_cancelled {
            let path = format!("/v1/tasks/{}/cancel", text(&task["id"]));
            client.write(client.request("POST", &path, Value::Null), &[200]).await;
        }
        client.pause(WORK_MS).await;
        let more = lease(client, "narrow", "0s").await;
        client.expect(more.is_empty(), || format!("{more:?} is leased while {task} runs"));
        complete(client, &task, if is_cancelled { 409 } else { 200 }).await;
        idle_since = Instant::now();
    }
}

async fn enqueue(client: &Client, queue: &str, payload: u64) {
    let task = json!({"queue": queue, "payload": payload, "retry": {"attempts_max": 1}});
    client.write(client.request("POST", "/v1/tasks", task), &[201]).await;
}

async fn lease(client: &Client, queue: &str, wait: &str) -> Vec<Value> {
    let request = client.request("POST", &format!("/v1/queues/{queue}/lease"), json!({"max": 3, "wait": wait}));
    let response = client.send(&request.without_key()).await;
    client.expect(response.status == 200, || format!("a lease request gets {response}"));
    items(&response.body["tasks"]).to_vec()
}

async fn complete(client: &Client, task: &Value, status: u16) {
    let path = format!("/v1/tasks/{}/complete", text(&task["id"]));
    let request = client.request("POST", &path, json!({"lease_token": task["lease_token"]}));
    client.write(request.without_key(), &[status]).await;
}
