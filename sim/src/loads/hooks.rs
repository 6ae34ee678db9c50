//! Enqueues tasks with hooks. A worker completes some, and the others fail when their lease or their deadline ends.
//!
//! Each end enqueues one hook: the one that the task named last for its status.

use super::client::{Client, items, text};
use serde_json::{Value, json};

const TASKS: &str = "/v1/tasks?queue=hooked&limit=100";
const TASKS_MAX: usize = 16;

pub async fn run(client: &Client) {
    let mut renamed = Vec::new();
    for _ in 0..TASKS_MAX {
        if !client.pause(0..=15_000).await {
            break;
        }
        let payload = json!({"$hooks": hooks_of("sender")});
        let task = json!({"queue": "hooked", "payload": payload, "deadline": "20s", "retry": {"attempts_max": 1}});
        client.write(client.request("POST", "/v1/tasks", task), &[201]).await;
        let lease = client.request("POST", "/v1/queues/hooked/lease", json!({"max": 2, "lease": "4s"}));
        let response = client.send(&lease).await;
        for leased in items(&response.body["tasks"]) {
            if work(client, leased).await {
                renamed.push(leased["id"].clone());
            }
        }
    }
    for id in renamed {
        let task = client.read(&format!("/v1/tasks/{}", text(&id))).await;
        client.expect(task["payload"]["$hooks"] == hooks_of("worker"), || format!("LOST: the hooks of {task}"));
    }
}

pub async fn check(client: &Client) {
    let is_complete = |list: &Value| {
        let all = items(list);
        let is_idle = all.iter().all(|task| task["status"] != "running");
        is_idle && all.iter().filter(|task| has_hooks(task)).all(|task| !enqueued_for(task, list).is_empty())
    };
    client.until(TASKS, is_complete).await;
    let list = client.read(TASKS).await;
    for task in items(&list).iter().filter(|task| has_hooks(task)) {
        let found = Value::from(enqueued_for(task, &list));
        let named = &task["payload"]["$hooks"][text(&task["status"])];
        client.expect(found == *named, || format!("the hooks {found} follow {task}"));
    }
}

/// Returns `true` if the cluster has acknowledged other hooks for the task.
async fn work(client: &Client, leased: &Value) -> bool {
    let path = format!("/v1/tasks/{}", text(&leased["id"]));
    let token = &leased["lease_token"];
    let mut is_renamed = false;
    if has_hooks(leased) && client.one_in(2) {
        let body = json!({"lease_token": token, "lease": "4s", "hooks": hooks_of("worker")});
        let request = client.request("POST", &format!("{path}/extend"), body);
        is_renamed = client.write(request, &[200, 409]).await.status == 200;
    }
    if !has_hooks(leased) || client.one_in(2) {
        let request = client.request("POST", &format!("{path}/complete"), json!({"lease_token": token}));
        client.write(request, &[200, 409]).await;
    }
    is_renamed
}

fn hooks_of(origin: &str) -> Value {
    json!({"failed": [format!("{origin} failed")], "succeeded": [format!("{origin} succeeded")]})
}

fn has_hooks(task: &Value) -> bool {
    task["payload"]["$hooks"].is_object()
}

/// The names of the hooks in the list that belong to this task.
fn enqueued_for(task: &Value, list: &Value) -> Vec<Value> {
    let hooks = items(list).iter().filter(|hook| hook["payload"]["args"][0] == task["id"]);
    hooks.map(|hook| hook["payload"]["task"].clone()).collect()
}
