//! Waits until the user's worker has done its tasks, workflows and actors. Nodes without queues have no backlog.

use crate::{
    cluster::{Cluster, Node, list},
    local::POLL,
};
use humantime_serde::re::humantime::parse_rfc3339;
use serde_json::Value;
use std::time::{Duration, Instant, SystemTime};

/// Number of polls in a row without a backlog. Work can move between two lists during one poll.
const LOOKS: u32 = 3;
/// Retries and timers that are due within this time are waited for.
const DUE_SOON: Duration = Duration::from_secs(10);
/// The lists of the work that waits for its time.
const WAITING: [&str; 3] = [
    "/v1/tasks?status=scheduled&limit=100",
    "/v1/workflows?status=waiting&limit=100",
    "/v1/actors?status=waiting&limit=100",
];

/// The work that is queued or running.
#[derive(Default)]
struct Backlog {
    size: u64,
    /// The queues and kinds that have it.
    names: Vec<String>,
}

/// Waits as long as the backlog shrinks. Work that is due soon is waited for at most `within`, because it may recur
/// for ever. Returns early once `is_futile`.
///
/// # Errors
/// The backlog has not shrunk for `within`.
pub async fn wait(cluster: &Cluster, within: Duration, is_futile: impl Fn() -> bool) -> Result<(), String> {
    let node = cluster.node(1);
    let mut progressed = Instant::now();
    let mut smallest = u64::MAX;
    let mut idle = 0;
    while idle < LOOKS && !is_futile() {
        let backlog = read(node).await;
        if let Ok(backlog) = &backlog
            && backlog.size < smallest
        {
            smallest = backlog.size;
            progressed = Instant::now();
        }
        let is_late = progressed.elapsed() > within;
        match backlog {
            Ok(Backlog { size: 0, .. }) if is_late || !is_any_due_soon(node).await => idle += 1,
            Ok(Backlog { size, names }) if is_late => {
                let names = names.join(", ");
                return Err(format!("the worker has made no progress for {within:?}: {size} are left in {names}"));
            }
            Err(why) if is_late => return Err(why),
            _ => idle = 0,
        }
        tokio::time::sleep(POLL * 5).await;
    }
    Ok(())
}

async fn read(node: &Node) -> Result<Backlog, String> {
    let mut backlog = Backlog::default();
    for queue in node.list_all("/v1/queues?limit=100", "name").await? {
        if queue["paused"] != true {
            backlog.add(&queue["name"], &queue["counts"]);
        }
    }
    for kind in list(&node.ask("/v1/runs/kinds").await.unwrap_or_default()) {
        backlog.add(&kind["kind"], &kind["counts"]);
    }
    Ok(backlog)
}

async fn is_any_due_soon(node: &Node) -> bool {
    let soon = SystemTime::now() + DUE_SOON;
    let is_soon = |time: &Value| time.as_str().and_then(|time| parse_rfc3339(time).ok()).is_some_and(|at| at < soon);
    for path in WAITING {
        let Ok(waiting) = node.list_all(path, "id").await else { return true };
        if waiting.iter().any(|one| is_soon(&one["next_attempt_at"]) || is_soon(&one["due_at"])) {
            return true;
        }
    }
    false
}

impl Backlog {
    fn add(&mut self, name: &Value, counts: &Value) {
        let size: u64 = ["queued", "running"].iter().filter_map(|status| counts[*status].as_u64()).sum();
        if size > 0 {
            self.size += size;
            self.names.push(format!("`{}`", name.as_str().unwrap_or_default()));
        }
    }
}
