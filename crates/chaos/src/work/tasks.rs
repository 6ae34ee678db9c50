//! Enqueues tasks, and completes them as their worker. The payload of a task is its name.
//!
//! A task may get several leases. Each of them reports another result, and the cluster may acknowledge only one.

use super::client::{Client, text};
use crate::check::work::Item;
use serde_json::{Value, json};

/// Takes one task to its end. It then repeats the first request, which must not create a second task.
pub async fn run_one(client: &mut Client, item: &str) -> Result<(), String> {
    // Expired leases must neither use up the attempts nor cause long pauses.
    let retry = json!({"attempts_max": 1_000, "backoff_max": "200ms"});
    let body = json!({"queue": client.name, "payload": item, "retry": retry});
    let enqueue = client.post("/v1/tasks", &body);
    let task = client.write(&enqueue, &[201]).await?.json();
    client.expected.add(item, "/id", task["id"].clone());
    client.expected.add(item, "/status", json!("succeeded"));
    work_until_ended(client, text(&task["id"])).await?;
    let repeated = client.write(&enqueue, &[201]).await?.json();
    client.expected.add(item, "/id", repeated["id"].clone());
    Ok(())
}

pub async fn read_all(client: &mut Client) -> Result<Vec<Item>, String> {
    let path = format!("/v1/tasks?queue={}&limit=100", client.name);
    client.read_list(&path, "payload").await
}

async fn work_until_ended(client: &mut Client, id: &str) -> Result<(), String> {
    let lease_path = format!("/v1/queues/{}/lease", client.name);
    let task_path = format!("/v1/tasks/{id}");
    loop {
        let response = client.lease(&lease_path, json!({})).await?;
        if let Some(leased) = response["tasks"].get(0) {
            complete(client, leased).await?;
        }
        let task = client.read(&task_path).await?;
        if matches!(text(&task["status"]), "succeeded" | "failed" | "cancelled") {
            return Ok(());
        }
    }
}

async fn complete(client: &mut Client, leased: &Value) -> Result<(), String> {
    let result = Value::from(client.unique());
    let path = format!("/v1/tasks/{}/complete", text(&leased["id"]));
    let request = client.post(&path, &json!({"lease_token": leased["lease_token"], "result": result}));
    // The status is 409 if the lease has expired.
    if client.write(&request, &[200, 409]).await?.is_success() {
        client.expected.add(text(&leased["payload"]), "/result", result);
    }
    Ok(())
}
