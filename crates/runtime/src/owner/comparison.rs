//! A replica's part in comparisons with the other replicas of its shard: it shows its hashes, and scans its rows.

use super::{Answer, ShardHost};
use crate::{
    replica::{
        StateHash,
        integrity::{
            digest::{Digest, DigestScan},
            standing::{Bar, Refill},
        },
    },
    replication::{Machine as _, RowSum},
};
use parking_lot::Mutex;
use quorate_entity::{NodeId, ShardId};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// Longest wait of a replica for the entry at which it is to pin its rows.
pub const PIN_WAIT: Duration = Duration::from_secs(2);
/// A pin is dropped if its scan is not started within this time.
const PIN_KEPT: Duration = Duration::from_secs(5);
/// The scans of a node rest this many times as long as they work.
pub const REST_FACTOR: u32 = 19;
/// The work of a scan before its first rest. So a small shard is compared at once.
const FIRST_WORK: Duration = Duration::from_millis(100);
/// The work between two rests.
const WORK: Duration = Duration::from_millis(2);
/// The same for a scan that a move to more shards waits for.
const AWAITED_WORK: Duration = Duration::from_millis(10);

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

/// The scans of one replica.
pub struct Scans {
    /// Shared by the replicas of a node. A scan holds it while it works and while it rests.
    turn: Arc<tokio::sync::Mutex<()>>,
    state: Mutex<ScanState>,
}

#[derive(Default)]
struct ScanState {
    /// A scan that waits for its start, with the generation of its rows.
    pinned: Option<(DigestScan, u32)>,
    is_running: bool,
    /// The end of the last scan, and the time for which it has worked.
    last: Option<(Instant, Duration)>,
}

impl Scans {
    pub fn new(turn: Arc<tokio::sync::Mutex<()>>) -> Self {
        Self { turn, state: Mutex::default() }
    }

    pub fn is_running(&self) -> bool {
        self.state.lock().is_running
    }

    /// The end of the last scan, and the time for which it has worked.
    pub fn last(&self) -> Option<(Instant, Duration)> {
        self.state.lock().last
    }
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

    /// Returns `false` if this replica does not reach the entry soon. The error is a later entry that it has applied.
    async fn pin_rows(self: &Arc<Self>, index: u64) -> Result<bool, u64> {
        let generation = self.machine().generation();
        let Ok(Ok(scan)) = timeout(PIN_WAIT, self.machine().scan_at(index)?).await else { return Ok(false) };
        self.scans().state.lock().pinned = Some((scan, generation));
        let host = self.clone();
        self.spawn(async move {
            sleep(PIN_KEPT).await;
            host.scans().state.lock().pinned.take_if(|(scan, _)| scan.index == index);
        });
        Ok(true)
    }

    fn begin_scan(self: &Arc<Self>, index: u64) -> bool {
        let mut state = self.scans().state.lock();
        let Some((scan, generation)) = state.pinned.take_if(|(scan, _)| scan.index == index) else { return false };
        if std::mem::replace(&mut state.is_running, true) {
            return false;
        }
        self.spawn(self.clone().scan(scan, generation));
        true
    }

    async fn scan(self: Arc<Self>, mut scan: DigestScan, generation: u32) {
        let (mut worked, mut rested_for) = (Duration::ZERO, FIRST_WORK);
        let mut worked_at_pause = Duration::ZERO;
        let digest = loop {
            let began = Instant::now();
            match scan.step() {
                Ok(None) if self.machine().generation() == generation && !self.machine().is_barred() => {}
                Ok(digest) => break digest,
                Err(error) => {
                    tracing::warn!(shard = %self.shard(), %error, "the rows of a replica cannot be compared");
                    break None;
                }
            }
            worked += began.elapsed();
            if let Some(parents) = self.parents_of_waiting_move() {
                // On a busy node, each yield and each turn takes far longer than a step. The rests keep the scans of all
                // parents below one core.
                if worked >= worked_at_pause + AWAITED_WORK {
                    sleep((worked - worked_at_pause) * u32::from(parents)).await;
                    worked_at_pause = worked;
                    rested_for = worked;
                }
                continue;
            }
            worked_at_pause = worked;
            if worked >= rested_for + WORK {
                let _turn = self.scans().turn.lock().await;
                sleep((worked - rested_for) * REST_FACTOR).await;
                rested_for = worked;
            }
            quorate_net::yielding::yield_now().await;
        };
        drop(scan);
        let mut state = self.scans().state.lock();
        self.machine().change_standing(generation, |standing| {
            standing.digest = digest.or(standing.digest);
            digest.is_some()
        });
        (state.is_running, state.last) = (false, Some((Instant::now(), worked)));
    }

    /// The number of old shards, if a move has copied this one.
    fn parents_of_waiting_move(&self) -> Option<u16> {
        self.machine().look(|state| {
            let outflow = state.moving.outflow()?;
            outflow.position.is_catching_up().then_some(outflow.of.from.shards)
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
