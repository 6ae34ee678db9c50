//! Makes a node install snapshots, and shows when it does.

use crate::{
    cluster::{Node, list},
    faults::{Stage, Trouble, disk::slow_down, filler, network},
    layouts::SHARDS_MAX,
};
use futures::future::join_all;
use std::{collections::BTreeMap, time::Duration};

/// With these settings on all nodes, the logs soon drop the entries that an absent replica lacks.
pub const SETTINGS: [&str; 2] = ["replication.entries_kept=16", "shard.checkpoint_interval=500ms"];
/// A node logs this when it has received a snapshot.
const BEGINS: &str = "installing a snapshot";

/// A log index for each shard.
type Indexes = BTreeMap<u64, u64>;

pub struct Watch {
    /// The length of the node's log file before the first snapshot.
    log_offset: u64,
    /// The ends of the node's Raft logs. It can apply a later entry only after a snapshot.
    ends: Indexes,
}

/// Cuts the node off until it needs snapshots. Returns the number of the slow disk.
pub async fn cause(stage: &Stage<'_>, node: &Node, delay: Duration) -> Result<(Watch, u64), Trouble> {
    network::cut_off(stage, node.number).await?;
    let ends =
        filler::during(stage, node, stage.until(|| ends_if_behind(stage, node))).await.map_err(Trouble::Missed)?;
    let watch = Watch { log_offset: node.log_length(), ends };
    let slow_disk = slow_down(node, delay).await?;
    stage.network.restore(stage.number).await.map_err(Trouble::NotDone)?;
    Ok((watch, slow_disk))
}

impl Watch {
    /// True if the node has begun to install a snapshot of a shard, and still has the state from before.
    pub async fn is_installing(&self, node: &Node) -> bool {
        let begun = begun(&node.log_from(self.log_offset));
        !begun.is_empty() && self.is_any_old(&begun, &indexes(node, "applied_index").await)
    }

    fn is_any_old(&self, shards: &[u64], applied: &Indexes) -> bool {
        let is_old = |shard| applied.get(shard).zip(self.ends.get(shard)).is_some_and(|(applied, end)| applied <= end);
        shards.iter().any(is_old)
    }
}

/// Returns the ends of the node's logs once a quarter of them need a snapshot.
async fn ends_if_behind(stage: &Stage<'_>, node: &Node) -> Result<Indexes, String> {
    let ends = indexes(node, "last_log_index").await;
    let others = stage.cluster.nodes().iter().filter(|other| other.number != node.number);
    let firsts = join_all(others.map(|other| indexes(other, "first_log_index"))).await;
    let behind = ends.iter().filter(|(shard, end)| needs_snapshot(**shard, **end, &firsts)).count();
    match behind >= ends.len().div_ceil(4).max(1) {
        true => Ok(ends),
        false => Err(format!("the load has written too little for {} to need snapshots", node.name)),
    }
}

/// True if no other replica has the entry after `end`. Any of them may lead when the node returns.
fn needs_snapshot(shard: u64, end: u64, firsts: &[Indexes]) -> bool {
    firsts.iter().filter_map(|firsts| firsts.get(&shard)).min().is_some_and(|first| *first > end + 1)
}

/// A field of each shard that the node has a replica of. Empty if the node does not answer.
async fn indexes(node: &Node, field: &str) -> Indexes {
    let shards = node.ask("/admin/v1/shards").await.unwrap_or_default();
    list(&shards).iter().filter_map(|shard| shard["shard"].as_u64().zip(shard[field].as_u64())).collect()
}

/// The shards whose installation has begun in this part of a log file.
fn begun(log: &str) -> Vec<u64> {
    let words = log.lines().filter_map(|line| line.split_once(BEGINS)).flat_map(|(_, fields)| fields.split(' '));
    let groups = words.filter_map(|word| word.strip_prefix("group=")?.parse::<u16>().ok());
    groups.map(|group| u64::from(group % SHARDS_MAX)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_is_needed_once_every_other_replica_has_dropped_the_next_entry() {
        let needs = |firsts: [u64; 2]| needs_snapshot(1, 10, &firsts.map(|first| [(1, first)].into()));
        assert!(needs([12, 50]));
        assert!(!needs([11, 50]) && !needs([50, 0]));
        assert!(!needs_snapshot(1, 10, &[[(2, 50)].into(), Indexes::new()]), "no other replica has answered");
    }

    #[test]
    fn installation_lasts_from_its_log_line_until_the_replica_has_a_later_state() {
        let begun = begun("INFO sending a snapshot group=1 to=2\nINFO installing a snapshot group=3 chunks=1\n");
        assert_eq!(begun, [3]);
        assert_eq!(super::begun("INFO installing a snapshot group=1027"), [3], "after a move to more shards");
        let watch = Watch { log_offset: 0, ends: [(1, 10), (3, 10)].into() };
        assert!(watch.is_any_old(&begun, &[(1, 50), (3, 10)].into()));
        assert!(!watch.is_any_old(&begun, &[(1, 10), (3, 50)].into()));
        assert!(!watch.is_any_old(&begun, &Indexes::new()), "a node without an answer shows no phase");
    }
}
