//! Fetches the pinned shards of a backup from their nodes, in batches of parts.
//!
//! ```text
//! present shard   batch n ─ batch n+1 ─ batch n+2       in flight together
//! next shards     batch 0 · batch 0 · …                 small, and requested ahead
//! ```
//!
//! On a busy cluster, a round trip takes far longer than the work for a part. So the time of a backup follows from the
//! number of round trips that it waits for. It requests nothing more while its reader takes no bytes.

use super::{
    BackupId,
    cut::{BrokenOff, broken_off},
    pins::{Cut, CutAnswer, CutAsk},
};
use crate::{
    replica::transfer::backup::{BATCH_BYTES_MAX, BATCHES_IN_FLIGHT, CHUNK_BYTES, Part},
    request::Unavailable,
    routing::{Refusal, Router},
};
use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use quorate_entity::{GroupId, NodeId};
use quorate_net::__private::supervision;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

/// Timeout for one batch. The work for a batch is bounded, whatever the size of the shard.
const READ_WAIT: Duration = Duration::from_secs(30);
/// A batch should arrive within this time. One that fills a slow link for a second makes it look dead.
const BATCH_TIME: Duration = Duration::from_millis(600);
/// A batch is at most this many times as large as the last one.
const GROWTH_MAX: usize = 4;
/// Number of later shards whose first batch is requested ahead. It is all that a small shard has.
const SHARDS_AHEAD: usize = 7;

/// A request that is in progress.
type Requested = BoxFuture<'static, Result<Vec<Part>, BrokenOff>>;

/// The remaining batches of all shards of a backup.
pub(super) struct Download {
    nodes: Arc<Nodes>,
    /// False while a member cannot send batches. Each request then gets one part.
    is_batched: bool,
    /// The shards that are not read to their ends, the present one first.
    shards: VecDeque<Shard>,
}

struct Shard {
    group: GroupId,
    node: NodeId,
    /// The number of requests so far.
    requests: u64,
    in_flight: VecDeque<Requested>,
    /// The place after the last part that has arrived. `None` before the first one.
    after: Option<Vec<u8>>,
}

/// The nodes that have the pins.
struct Nodes {
    router: Router,
    backup: BackupId,
    /// The size of a batch from each other node. The replies to clients wait behind it on the link.
    sizes: Mutex<BTreeMap<NodeId, usize>>,
}

impl Download {
    pub fn new(router: Router, backup: BackupId, shards: Vec<(GroupId, NodeId)>, is_batched: bool) -> Self {
        let shard = |(group, node)| Shard { group, node, requests: 0, in_flight: VecDeque::new(), after: None };
        let nodes = Arc::new(Nodes { router, backup, sizes: Mutex::default() });
        Self { nodes, is_batched, shards: shards.into_iter().map(shard).collect() }
    }

    /// The shards whose pins are still needed.
    pub fn remaining(&self) -> Vec<(GroupId, NodeId)> {
        self.shards.iter().map(|shard| (shard.group, shard.node)).collect()
    }

    /// The next parts, with their shard. `None` after the last part of the last shard.
    pub async fn next(&mut self) -> Result<Option<(GroupId, Vec<Part>)>, BrokenOff> {
        self.request_more();
        // The next batch may be there already. Other Tokio tasks must run between two batches all the same.
        quorate_net::yielding::yield_now().await;
        let Some(shard) = self.shards.front_mut() else { return Ok(None) };
        let group = shard.group;
        let parts = shard.in_flight.pop_front().expect("the present shard has a request").await?;
        let Some(last) = parts.last() else { return Err(broken_off("a node has sent an empty batch")) };
        shard.after.clone_from(&last.next);
        if shard.after.is_none() {
            self.shards.pop_front();
        }
        Ok(Some((group, parts)))
    }

    fn request_more(&mut self) {
        for shard in self.shards.iter_mut().take(1 + SHARDS_AHEAD) {
            let has_more_batches = self.is_batched && shard.after.is_some();
            let in_flight_max = if has_more_batches { BATCHES_IN_FLIGHT } else { 1 };
            while shard.in_flight.len() < in_flight_max {
                let ask = if self.is_batched {
                    let bytes_max = if has_more_batches { self.nodes.batch_bytes(shard.node) } else { CHUNK_BYTES };
                    CutAsk::ReadBatch { number: shard.requests, bytes_max: bytes_max as u32 }
                } else {
                    CutAsk::Read { after: shard.after.clone() }
                };
                shard.in_flight.push_back(self.nodes.clone().request(shard.group, shard.node, ask));
                shard.requests += 1;
            }
        }
    }
}

impl Nodes {
    fn batch_bytes(&self, node: NodeId) -> usize {
        if node == self.router.me() {
            return BATCH_BYTES_MAX;
        }
        self.sizes.lock().get(&node).copied().unwrap_or(CHUNK_BYTES)
    }

    /// The request is a task, so that it goes on while earlier batches are compressed and sent.
    fn request(self: Arc<Self>, group: GroupId, node: NodeId, ask: CutAsk) -> Requested {
        let task = AbortOnDropHandle::new(supervision::spawn(async move { self.read(group, node, ask).await }));
        task.map(|ended| ended.ok().flatten().unwrap_or_else(|| Err(broken_off("a request has ended early")))).boxed()
    }

    async fn read(&self, group: GroupId, node: NodeId, ask: CutAsk) -> Result<Vec<Part>, BrokenOff> {
        let shard = group.shard();
        let began = Instant::now();
        match self.router.ask_node(node, group, Cut { backup: self.backup, ask }, began + READ_WAIT).await {
            Ok(CutAnswer::Part(part)) => Ok(vec![part]),
            Ok(CutAnswer::Batch(parts)) => {
                self.note_speed(node, &parts, began.elapsed());
                Ok(parts)
            }
            Err(Refusal::Unavailable(Unavailable::Invalid { detail })) => {
                Err(broken_off(&format!("node {node} has given up the data of shard {shard}: {detail}")))
            }
            Err(Refusal::Unknown) => Err(broken_off(&format!("node {node}, which has shard {shard}, does not answer"))),
            _ => Err(broken_off(&format!("node {node} has not kept shard {shard}"))),
        }
    }

    fn note_speed(&self, node: NodeId, parts: &[Part], time: Duration) {
        // A part without a chunk has taken time on its node, which says nothing about the link.
        if parts.iter().all(|part| !part.chunk.is_empty()) {
            let bytes = parts.iter().map(|part| part.chunk.len()).sum();
            self.sizes.lock().insert(node, next_batch_bytes(bytes, time));
        }
    }
}

/// The bytes that arrive in [`BATCH_TIME`] at the rate of the last batch. Round trips vary widely on a busy node, so the
/// size does not depend on the quickest one.
fn next_batch_bytes(bytes: usize, time: Duration) -> usize {
    let in_time = bytes as u128 * BATCH_TIME.as_millis() / time.as_millis().max(1);
    (in_time as usize).min(bytes * GROWTH_MAX).clamp(CHUNK_BYTES, BATCH_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The size after three batches over a link with this round trip and rate.
    fn size_after_three(round_trip_ms: usize, bytes_per_ms: usize) -> usize {
        (0..3).fold(CHUNK_BYTES, |bytes, _| {
            next_batch_bytes(bytes, Duration::from_millis((round_trip_ms + bytes / bytes_per_ms) as u64))
        })
    }

    #[test]
    fn batches_grow_on_a_busy_node_but_not_beyond_the_rate_of_a_slow_link() {
        assert_eq!([0, 100, 250].map(|round_trip_ms| size_after_three(round_trip_ms, 100_000)), [BATCH_BYTES_MAX; 3]);
        assert!((140_000..=151_000).contains(&size_after_three(1, 250)));
        assert_eq!(size_after_three(1, 30), CHUNK_BYTES);
    }
}
