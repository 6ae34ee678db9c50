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
/// Entries that were in transit at the cut can still reach the node. A gap of this size remains after them.
const GAP_MIN: u64 = 16;
/// A node logs this when it has received a snapshot.
const BEGINS: &str = "installing a snapshot";

/// A log index for each shard.
type Indexes = BTreeMap<u64, u64>;

pub struct Watch {
    /// The length of the node's log file before the first snapshot.
    log_offset: u64,
    /// The first entries that the other replicas keep. Only a snapshot brings the node that far.
    firsts: Indexes,
}

/// Cuts the node off until it needs snapshots. Returns the number of the slow disk.
pub async fn cause(stage: &Stage<'_>, node: &Node, delay: Duration) -> Result<(Watch, u64), Trouble> {
    network::cut_off(stage, node.number).await?;
    let firsts =
        filler::during(stage, node, stage.until(|| firsts_if_behind(stage, node))).await.map_err(Trouble::Missed)?;
    let watch = Watch { log_offset: node.log_length(), firsts };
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
        let is_old = |shard| applied.get(shard).zip(self.firsts.get(shard)).is_some_and(|(at, first)| at + 1 < *first);
        shards.iter().any(is_old)
    }
}

/// Returns the beginnings of the other logs once a quarter of the node's replicas need a snapshot.
async fn firsts_if_behind(stage: &Stage<'_>, node: &Node) -> Result<Indexes, String> {
    let ends = indexes(node, "last_log_index").await;
    let others = stage.cluster.nodes().iter().filter(|other| other.number != node.number);
    let firsts = lowest(join_all(others.map(|other| indexes(other, "first_log_index"))).await);
    let is_behind = |(shard, end): &(&u64, &u64)| firsts.get(shard).is_some_and(|first| *first > *end + GAP_MIN);
    match ends.iter().filter(is_behind).count() >= ends.len().div_ceil(4).max(1) {
        true => Ok(firsts),
        false => Err(format!("the load has written too little for {} to need snapshots", node.name)),
    }
}

/// The lowest index of each shard, because any of its replicas may lead when the node returns.
fn lowest(of_nodes: Vec<Indexes>) -> Indexes {
    let mut lowest = Indexes::new();
    for (shard, index) in of_nodes.into_iter().flatten() {
        lowest.entry(shard).and_modify(|least| *least = index.min(*least)).or_insert(index);
    }
    lowest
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
    fn longest_log_of_a_shard_counts() {
        let of_nodes = vec![[(1, 12), (2, 50)].into(), Indexes::new(), [(1, 40), (2, 0), (3, 7)].into()];
        assert_eq!(lowest(of_nodes), [(1, 12), (2, 0), (3, 7)].into());
    }

    #[test]
    fn installation_lasts_from_its_log_line_until_the_replica_has_a_later_state() {
        let begun = begun("INFO sending a snapshot group=1 to=2\nINFO installing a snapshot group=3 chunks=1\n");
        assert_eq!(begun, [3]);
        assert_eq!(super::begun("INFO installing a snapshot group=1027"), [3], "after a resharding");
        let watch = Watch { log_offset: 0, firsts: [(1, 30), (3, 30)].into() };
        assert!(watch.is_any_old(&begun, &[(1, 50), (3, 28)].into()));
        assert!(!watch.is_any_old(&begun, &[(1, 10), (3, 29)].into()));
        assert!(!watch.is_any_old(&begun, &Indexes::new()), "a node without an answer shows no phase");
    }
}
