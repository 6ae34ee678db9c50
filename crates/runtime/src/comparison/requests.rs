//! A replica's part in comparisons with the other replicas of its shard: it shows its hashes, and scans its rows.

use super::scans::Scans;
use crate::{
    owner::ShardHost,
    replica::{
        StateHash,
        integrity::{
            digest::Digest,
            standing::{Bar, Refill},
        },
    },
    replication::{Machine as _, RowSum},
    routing::{Receiver, Refusal, Request, Router, Tags},
};
use quorate_entity::{NodeId, ShardId};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Requests to any replica.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum CompareAsk {
    /// Asks for the replica's [`Evidence`].
    Look,
    /// Pins the rows just after this entry.
    Pin { index: u64 },
    /// Begins to compute the digest of the rows that were pinned at this entry.
    Scan { index: u64 },
    /// To the leader: sends a snapshot to a barred replica.
    Refill { to: NodeId },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum CompareAnswer {
    Evidence(Evidence),
    Done,
    /// The replica has applied this later entry already.
    Passed(u64),
    Declined,
}

/// All that a replica can show about its rows.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Evidence {
    /// Changes when the rows are replaced.
    pub generation: u32,
    pub hash: StateHash,
    pub digest: Option<Digest>,
    pub is_scanning: bool,
    pub is_barred: bool,
    /// See [`crate::replica::integrity::standing::Stored::origin`].
    pub origin: Option<NodeId>,
}

/// A replica, compared with the other replicas of its shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReplicaStatus {
    /// The shard's number. The catalog has 65535.
    pub shard: ShardId,
    /// The node that has the replica.
    pub node: NodeId,
    /// Exists while the replica serves nothing, and waits for its refill.
    pub bar: Option<Bar>,
    /// The nodes whose replicas differ from this one.
    pub differs_from: Vec<NodeId>,
    /// True if it differs from another replica, and no majority agrees with either. An operator must then choose.
    pub is_disputed: bool,
    /// `None` before the first comparison of all rows in this process.
    pub compared: Option<ComparedRows>,
    /// The last time that its rows were replaced because they were wrong.
    pub last_refill: Option<Refill>,
}

/// A replica's rows at their last comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ComparedRows {
    /// The time of the comparison, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The log entry after which they were read.
    pub index: u64,
    /// The rows that follow from the log alone.
    pub rows: RowSum,
}

impl Request for CompareAsk {
    type Response = CompareAnswer;
    const TAGS: Tags = Tags::new(&[13], &[16]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let host = at.any_host()?;
        let scans = Scans::of(host);
        let done = |is_done| if is_done { CompareAnswer::Done } else { CompareAnswer::Declined };
        Ok(match *self {
            Self::Look if scans.is_node_stopping() => CompareAnswer::Declined,
            Self::Look => CompareAnswer::Evidence(evidence(host)),
            Self::Pin { index } => {
                scans.pin_rows(host, at.router, index).await.map_or_else(CompareAnswer::Passed, done)
            }
            Self::Scan { index } => done(scans.begin(host, at.router, index)),
            Self::Refill { to } => done(begin_refill(host, to)),
        })
    }
}

/// Asks for the running hash of the receiver's own replica. It need not be the owner.
#[derive(Clone, Serialize, Deserialize)]
pub struct ReadStateHash;

impl Request for ReadStateHash {
    type Response = StateHash;
    const TAGS: Tags = Tags::new(&[4], &[8]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        Ok(evidence(at.host()?).hash)
    }
}

/// Asks a node for the status of its replicas, whatever the group.
#[derive(Clone, Serialize, Deserialize)]
pub struct ListReplicas;

impl Request for ListReplicas {
    type Response = Vec<ReplicaStatus>;
    const TAGS: Tags = Tags::new(&[14], &[17]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        Ok(replica_statuses(at.router))
    }
}

/// The status of this node's replicas, without those that a resharding fills or has retired.
pub fn replica_statuses(router: &Router) -> Vec<ReplicaStatus> {
    router.serving_hosts().iter().map(|host| replica_status(host)).collect()
}

pub fn evidence(host: &ShardHost) -> Evidence {
    let is_scanning = Scans::of(host).is_running();
    // The lock of the state keeps the hash and the standing of one generation together.
    host.machine().look(|state| {
        host.machine().standing(|standing| Evidence {
            generation: standing.stored.generation,
            hash: state.overlay.running_hash.with_recent(),
            digest: standing.digest,
            is_scanning,
            is_barred: standing.stored.bar.is_some(),
            origin: standing.stored.origin,
        })
    })
}

pub fn replica_status(host: &ShardHost) -> ReplicaStatus {
    host.machine().standing(|standing| {
        let mut differs_from: Vec<NodeId> = standing.differences.keys().map(|(peer, _)| *peer).collect();
        differs_from.dedup();
        ReplicaStatus {
            shard: host.shard(),
            node: host.group().me(),
            bar: standing.stored.bar.clone(),
            differs_from,
            is_disputed: standing.is_disputed(),
            compared: standing.digest.map(|Digest { at_ms, index, rows, .. }| ComparedRows { at_ms, index, rows }),
            last_refill: standing.stored.refill.clone(),
        }
    })
}

fn begin_refill(host: &Arc<ShardHost>, to: NodeId) -> bool {
    let may_begin = host.leadership().is_me && host.machine().may_send() && !host.group().is_sending_to(to);
    if may_begin {
        let leader = host.clone();
        host.spawn(async move {
                if let Err(error) = leader.group().refill(to).await {
                    tracing::warn!(shard = %leader.shard(), to = leader.group().name_of(to), %error, "a barred replica is not refilled yet");
                }
            });
    }
    may_begin
}
