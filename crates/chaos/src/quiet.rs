//! Waits until the cluster is idle.
//!
//! The cluster is idle when every node is ready, all nodes name the same owner for each shard, every replica has
//! applied its shard's whole log, and no effect waits for delivery except tasks that are not due yet. The checkers
//! decide if the entities of those tasks have ended. Only these conditions count, not a fixed time; there is a
//! deadline.
//!
//! The user's app may never stop writing. Its replicas only have to apply the entries that the previous poll has seen.

use super::{
    cluster::{Cluster, Node, list},
    local::POLL,
};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// Number of idle polls in a row. Between two of them an owner may change or a timer may fire.
const LOOKS: u32 = 5;

/// The highest applied index of each shard.
type Indexes = BTreeMap<u64, u64>;

/// `may_write` allows writes to go on.
///
/// # Errors
/// The condition that is still not met after that time.
pub async fn wait(cluster: &Cluster, within: Duration, may_write: bool) -> Result<(), String> {
    let started = Instant::now();
    let mut quiet = 0;
    let mut seen = may_write.then(Indexes::new);
    loop {
        match look(cluster, &mut seen).await {
            Ok(()) if quiet + 1 == LOOKS => return Ok(()),
            Ok(()) => quiet += 1,
            Err(why) if started.elapsed() > within => return Err(format!("{within:?} after the last fault: {why}")),
            Err(_) => quiet = 0,
        }
        tokio::time::sleep(POLL * 5).await;
    }
}

/// `seen` has the indexes of the previous poll, if writes may go on.
///
/// # Errors
/// The first condition that is not met.
async fn look(cluster: &Cluster, seen: &mut Option<Indexes>) -> Result<(), String> {
    let mut views = Vec::new();
    for node in cluster.nodes() {
        views.push((node.name.as_str(), shards(node).await?));
    }
    let before = seen.as_mut().map(|seen| std::mem::replace(seen, highest(&views)));
    let tasks = cluster.node(1).list_all("/admin/v1/jobs?limit=100", "id").await?;
    agree(&views, &waiting(&tasks)?, before.as_ref())
}

fn highest(views: &[(&str, Value)]) -> Indexes {
    let mut highest = Indexes::new();
    for shard in views.iter().flat_map(|(_, view)| list(view)) {
        let index = highest.entry(shard["shard"].as_u64().unwrap_or_default()).or_default();
        *index = shard["applied_index"].as_u64().unwrap_or_default().max(*index);
    }
    highest
}

/// Counts the tasks that are not due yet, by shard.
///
/// # Errors
/// Some task is due.
fn waiting(tasks: &[Value]) -> Result<BTreeMap<u64, u64>, String> {
    let mut waiting = BTreeMap::new();
    for task in tasks {
        let id = task["id"].as_str().unwrap_or_default();
        let state = task["state"].as_str().unwrap_or_default();
        let shard = id.strip_prefix("task_").and_then(|rest| rest.split('_').next()?.parse().ok());
        match (shard, state) {
            (Some(shard), "scheduled" | "retrying") => *waiting.entry(shard).or_default() += 1,
            _ => return Err(format!("task {id} is {state}")),
        }
    }
    Ok(waiting)
}

async fn shards(node: &Node) -> Result<Value, String> {
    let ready = node.get("/readyz").await.is_ok_and(|answer| answer.is_success());
    if !ready {
        return Err(format!("{} is not ready: {}", node.name, node.last_words()));
    }
    node.ask("/admin/v1/shards").await.ok_or_else(|| format!("{} does not show its shards", node.name))
}

/// Checks that the nodes name the same owners, that the replicas have applied everything, and that the outboxes
/// contain only tasks that are not due yet. With `enough`, the replicas only need to have applied those entries.
fn agree(views: &[(&str, Value)], waiting: &BTreeMap<u64, u64>, enough: Option<&Indexes>) -> Result<(), String> {
    let mut known: BTreeMap<u64, (Value, Value)> = BTreeMap::new();
    for (name, view) in views {
        if list(view).len() != list(&views[0].1).len() {
            return Err(format!("{name} and {} show different numbers of shards", views[0].0));
        }
        for shard in list(view) {
            let number = shard["shard"].as_u64().unwrap_or_default();
            if shard["owner"].is_null() {
                return Err(format!("{name} knows no owner of shard {number}"));
            }
            // The count is exact on the owner. Other nodes may report fewer.
            let outbox = shard["outbox"].as_u64().unwrap_or(u64::MAX);
            if outbox > waiting.get(&number).copied().unwrap_or(0) {
                return Err(format!("{outbox} effects of shard {number} wait for delivery"));
            }
            let (owner, applied) = (shard["owner"].clone(), shard["applied_index"].clone());
            if applied.is_null() {
                // The node has no replica of this shard.
                continue;
            }
            let first = known.entry(number).or_insert_with(|| (owner.clone(), applied.clone()));
            if first.0 != owner {
                return Err(format!("the nodes name different owners of shard {number}"));
            }
            let is_behind = match enough {
                Some(enough) => applied.as_u64() < enough.get(&number).copied(),
                None => first.1 != applied || shard["last_log_index"] != applied,
            };
            if is_behind {
                return Err(format!("the replicas of shard {number} have applied different entries"));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn view(owner: Value, applied: u64, last: u64, outbox: u64) -> Value {
        let shard = json!({
            "shard": 3, "owner": owner, "applied_index": applied, "last_log_index": last, "outbox": outbox
        });
        json!({"data": [shard]})
    }

    #[test]
    fn each_thing_that_is_not_quiet_is_named() {
        let fine = || view(json!(1), 9, 9, 0);
        let none = BTreeMap::new();
        assert_eq!(agree(&[("n1", fine()), ("n2", fine())], &none, None), Ok(()));
        let cases = [
            (view(json!(null), 9, 9, 0), "no owner"),
            (view(json!(2), 9, 9, 0), "different owners"),
            (view(json!(1), 8, 9, 0), "different entries"),
            (view(json!(1), 9, 9, 4), "4 effects"),
            (json!({"data": []}), "different numbers of shards"),
        ];
        for (other, why) in cases {
            let told = agree(&[("n1", fine()), ("n2", other)], &none, None).expect_err(why);
            assert!(told.contains(why), "{told}");
        }
    }

    #[test]
    fn app_that_keeps_writing_is_quiet_while_its_replicas_keep_up() {
        let views = [("n1", view(json!(1), 12, 13, 0)), ("n2", view(json!(1), 10, 12, 0))];
        assert_eq!(agree(&views, &BTreeMap::new(), Some(&[(3, 10)].into())), Ok(()));
        assert!(agree(&views, &BTreeMap::new(), Some(&highest(&views))).is_err());
    }

    #[test]
    fn tasks_may_wait_for_their_time_and_for_nothing_else() {
        let task = |id: &str, state: &str| json!({"id": id, "state": state});
        let tasks = [task("task_3_7", "scheduled"), task("task_3_9", "retrying")];
        let two = waiting(&tasks).expect("both wait");
        assert_eq!(two, BTreeMap::from([(3, 2)]));
        assert_eq!(agree(&[("n1", view(json!(1), 9, 9, 2))], &two, None), Ok(()));
        assert!(agree(&[("n1", view(json!(1), 9, 9, 3))], &two, None).is_err());
        assert!(waiting(&[task("task_3_7", "running")]).is_err());
    }
}
