//! A replica's part in comparisons with the other replicas of its shard: it shows its hashes, and scans its rows.

mod scans;
mod turn;

pub use scans::{LastScan, PIN_WAIT, Scans};
pub use turn::ScanTurn;

use super::{Answer, ShardHost};
use crate::{
    replica::{
        StateHash,
        integrity::{
            digest::Digest,
            standing::{Bar, Refill},
        },
    },
    replication::{Machine as _, RowSum},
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

impl ShardHost {
    pub async fn ask_compare(self: &Arc<Self>, ask: CompareAsk) -> Answer {
        let done = |is_done| if is_done { CompareAnswer::Done } else { CompareAnswer::Declined };
        Answer::Compare(match ask {
            CompareAsk::Look if self.is_node_stopping() => CompareAnswer::Declined,
            CompareAsk::Look => CompareAnswer::Evidence(self.evidence()),
            CompareAsk::Pin { index } => self.pin_rows(index).await.map_or_else(CompareAnswer::Passed, done),
            CompareAsk::Scan { index } => done(self.begin_scan(index)),
            CompareAsk::Refill { to } => done(self.begin_refill(to)),
        })
    }

    pub fn evidence(&self) -> Evidence {
        let is_scanning = self.scans().is_running();
        // The lock of the state keeps the hash and the standing of one generation together.
        self.machine().look(|state| {
            self.machine().standing(|standing| Evidence {
                generation: standing.stored.generation,
                hash: state.overlay.running_hash.with_recent(),
                digest: standing.digest,
                is_scanning,
                is_barred: standing.stored.bar.is_some(),
                origin: standing.stored.origin,
            })
        })
    }

    pub fn replica_status(&self) -> ReplicaStatus {
        self.machine().standing(|standing| {
            let mut differs_from: Vec<NodeId> = standing.differences.keys().map(|(peer, _)| *peer).collect();
            differs_from.dedup();
            ReplicaStatus {
                shard: self.shard(),
                node: self.group().me(),
                bar: standing.stored.bar.clone(),
                differs_from,
                is_disputed: standing.is_disputed(),
                compared: standing.digest.map(|Digest { at_ms, index, rows, .. }| ComparedRows { at_ms, index, rows }),
                last_refill: standing.stored.refill.clone(),
            }
        })
    }

    fn begin_refill(self: &Arc<Self>, to: NodeId) -> bool {
        let may_begin = self.leadership().is_me && self.machine().may_send() && !self.group().is_sending_to(to);
        if may_begin {
            let host = self.clone();
            self.spawn(async move {
                if let Err(error) = host.group().refill(to).await {
                    tracing::warn!(shard = %host.shard(), to = host.group().name_of(to), %error, "a barred replica is not refilled yet");
                }
            });
        }
        may_begin
    }
}
