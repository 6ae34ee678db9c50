//! Makes a node leave or join, and shows when the voters of the shards change.

use crate::{
    cluster::{Node, list},
    faults::{Stage, Trouble, directory::empty, disk::slow_down, members, start},
};
use serde_json::Value;
use std::{collections::BTreeSet, time::Duration};

/// Asks the node to leave. Returns the number of the slow disk.
pub async fn cause_leave(stage: &Stage<'_>, node: &Node, delay: Duration) -> Result<u64, Trouble> {
    let slow_disk = slow_down(node, delay).await?;
    members::ask(stage, node).await.map(|()| slow_disk)
}

/// Lets the node leave undisturbed, and starts it as a new member. Returns the number of the slow disk.
pub async fn cause_join(stage: &Stage<'_>, node: &Node, delay: Duration) -> Result<u64, Trouble> {
    members::ask(stage, node).await?;
    wait_removed(stage, node).await?;
    start(node, &[])?;
    let answers = || async { node.ask("/admin/v1/faults").await.ok_or_else(|| node.last_words()) };
    stage.until(answers).await.map_err(|why| Trouble::NotHealed(format!("{} does not start: {why}", node.name)))?;
    slow_down(node, delay).await
}

/// The cluster must remove the member, also if it is dead. The node then joins as a new member.
pub async fn recover_from_leave(stage: &Stage<'_>, node: &Node) -> Result<(), Trouble> {
    wait_removed(stage, node).await?;
    stage.bring_back(node).await
}

/// True if the next node has a replica whose voters are not the intended ones. That node has no fault, so it is up to
/// date.
pub async fn are_changing(stage: &Stage<'_>, node: &Node) -> bool {
    let shards = stage.cluster.node(node.number + 1).ask("/admin/v1/shards").await.unwrap_or_default();
    list(&shards).iter().any(is_changing)
}

/// Waits until all nodes show the intended voters for each shard.
pub async fn wait_settled(stage: &Stage<'_>) -> Result<(), Trouble> {
    let are_settled = || async {
        for node in stage.cluster.nodes() {
            let shards = node.ask("/admin/v1/shards").await.ok_or_else(|| format!("{} shows no shards", node.name))?;
            if let Some(shard) = list(&shards).iter().find(|shard| is_changing(shard)) {
                return Err(format!("{} does not show the intended voters: {shard}", node.name));
            }
        }
        Ok(())
    };
    stage.until(are_settled).await.map_err(Trouble::NotHealed)
}

/// Waits until the node has ended and is no member. Then deletes its directory.
async fn wait_removed(stage: &Stage<'_>, node: &Node) -> Result<(), Trouble> {
    if node.pid().is_some() {
        members::wait_ended(stage, node).await?;
    }
    let is_removed = || async {
        let members = stage.cluster.node(node.number + 1).ask("/admin/v1/members").await;
        let is_removed = members.is_some_and(|all| list(&all).iter().all(|member| member["name"] != node.name));
        is_removed.then_some(()).ok_or_else(|| format!("{} is still a member, but was asked to leave", node.name))
    };
    stage.until(is_removed).await.map_err(Trouble::NotHealed)?;
    empty(node)
}

/// A node without a replica shows no voters.
fn is_changing(shard: &Value) -> bool {
    let ids = |field: &str| -> BTreeSet<u64> {
        shard[field].as_array().into_iter().flatten().filter_map(Value::as_u64).collect()
    };
    !ids("voters").is_empty() && ids("voters") != ids("replicas")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn shard_changes_while_its_voters_are_not_the_intended_replicas() {
        let with_voters = |voters: &[u64]| is_changing(&json!({"replicas": [3, 1, 2], "voters": voters}));
        assert!(with_voters(&[1, 2]) && with_voters(&[1, 2, 3, 4]));
        assert!(!with_voters(&[1, 2, 3]) && !with_voters(&[]));
    }
}
