//! Finds the schedules that fill a queue with tasks which no worker runs, as after their removal from a program.

use super::{Failure, get, list, text};
use quorate_client::node::{Client, segment};
use serde_json::Value;
use std::{collections::BTreeMap, time::Duration};

/// Maximum time for the search, so that the status of a cluster with problems does not wait for it.
const TIME_MAX: Duration = Duration::from_secs(3);

/// One warning for each schedule that was found in time. A node without the routes for schedules has none.
pub(super) async fn warnings(client: &Client) -> Vec<String> {
    let mut warnings = Vec::new();
    _ = tokio::time::timeout(TIME_MAX, search(client, &mut warnings)).await;
    warnings
}

async fn search(client: &Client, warnings: &mut Vec<String>) -> Result<(), Failure> {
    let (mut queues, mut after) = (BTreeMap::new(), String::new());
    loop {
        let page = get(client, &format!("/v1/schedules?limit=100{after}")).await?;
        for schedule in list(&page).iter().filter(|schedule| schedule["next_run_at"].is_string()) {
            let (name, queue) = (text(&schedule["name"]), text(&schedule["task"]["queue"]));
            let known = match queues.get(&queue) {
                Some(known) => Value::clone(known),
                None => get(client, &format!("/v1/queues/{}", segment(&queue))).await?,
            };
            if let Some(why) = problem(client, schedule, &known).await {
                warnings.push(format!(
                    "the schedule `{name}` fills the queue `{queue}`, but {why}; if it was removed from the code, \
                     delete it in the console or with DELETE /v1/schedules/{name}"
                ));
            }
            queues.insert(queue, known);
        }
        match list(&page).last() {
            Some(last) if page["has_more"] == true => after = format!("&starting_after={}", text(&last["name"])),
            _ => return Ok(()),
        }
    }
}

/// The console has the same rules, in `schedules.js`.
async fn problem(client: &Client, schedule: &Value, queue: &Value) -> Option<&'static str> {
    let (id, is_unserved) = (schedule["last_task_id"].as_str()?, is_unserved(queue));
    if !is_unserved && queue["handed_back"].as_u64()? == 0 {
        return None;
    }
    let task = get(client, &format!("/v1/tasks/{}", segment(id))).await.ok()?;
    // The last task may be so new that no worker has handed it back yet.
    let function = format!("`{}`", text(&schedule["task"]["payload"]["task"]));
    if task["handed_back"] == true || text(&queue["handed_back_reason"]).contains(&function) {
        return Some("the workers do not know its task");
    }
    (is_unserved && task["status"] == "queued").then_some("no worker asks for its tasks")
}

/// A worker that has stopped stays in the list for a minute. It counts only until a second task waits.
fn is_unserved(queue: &Value) -> bool {
    let (queued, since) = (queue["counts"]["queued"].as_u64().unwrap_or(0), queue["oldest_queued_at"].as_str());
    let is_gone = |worker: &Value| queued > 1 && worker["running"] == 0 && worker["last_seen"].as_str() < since;
    queue["paused"] == false && since.is_some() && list(&queue["workers"]).iter().all(is_gone)
}
