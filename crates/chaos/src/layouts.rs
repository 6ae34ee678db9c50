//! Tells the layouts of a cluster apart. A *layout* is one complete set of shards, and each resharding creates
//! one. Its shards have the numbers of earlier ones, but their terms, log indexes and hashes begin again.

use crate::{cluster::list, history::Request, load::transport::Node};
use futures::future::join_all;
use std::{collections::BTreeSet, time::Duration};

/// The most shards of a layout. The number of a group is its shard's, plus this for each earlier layout.
pub const SHARDS_MAX: u16 = 1024;
/// The highest number of a layout. A cancelled resharding also uses one.
pub const LAYOUT_MAX: u16 = 24;
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// The layout in which a write was acknowledged. `None` if the text is no receipt.
pub fn of_receipt(receipt: &str) -> Option<u16> {
    receipt.split('-').next()?.parse::<u16>().ok().map(|group| group / SHARDS_MAX)
}

/// The numbers of shards that the nodes show. There are several until all nodes have learned of a switch.
pub async fn shard_counts(nodes: &[Node]) -> BTreeSet<usize> {
    let asked: Vec<_> = nodes.iter().map(shard_count).collect();
    join_all(asked).await.into_iter().flatten().collect()
}

async fn shard_count(node: &Node) -> Option<usize> {
    let answer = node.send(&Request::get("/admin/v1/shards"), ANSWER_MAX).await.ok()?;
    Some(list(&answer.json()).len()).filter(|count| *count > 0)
}
