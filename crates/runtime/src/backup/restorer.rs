//! Proposes the steps of a restore on the leader of a shard. Each request is one log entry. There is no session meanwhile, so
//! there are no other proposals.
//!
//! Several requests with chunks are in progress at once, and may arrive in any order. Each waits until the chunks before
//! it are proposed, but not until they are committed.

use crate::{
    owner::ShardHost,
    replica::{
        entry::{self, Item, Outcome, Pack, Proposal},
        transfer::backup::{BackupId, Declined, Restore, RestoreAnswer, ShardHead},
    },
    replication::{Capacity, ProposeError, Proposed},
    routing::{Receiver, Refusal, Request, Tags},
};
use bytes::Bytes;
use quorate_entity::{ClusterId, SKIPPED_VERSIONS_MIN};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::sync::watch;

/// Number of rows that one entry deletes when a restore is cancelled.
const CLEAR_STEP: u32 = 1024;
/// Maximum number of such entries for one request to begin. So the request ends in time, however much is left.
const CLEAR_STEPS_PER_BEGIN: usize = 16;
/// Maximum size of unwritten changes during a restore, as a multiple of `checkpoint_bytes`.
const CHECKPOINTS_WAITING: usize = 4;
/// Maximum time for which chunks wait for earlier ones. If they come too early, the replicas decline them, and the
/// coordinator sends them again.
const ORDER_TIMEOUT: Duration = Duration::from_secs(10);

/// The backup whose chunks this leader has proposed last, and the number of the chunk that follows them.
#[derive(Default)]
struct ChunkOrder(watch::Sender<Option<(BackupId, u64)>>);

/// The first step of a restore in a shard.
#[derive(Clone, Serialize, Deserialize)]
pub struct BeginRestore {
    pub backup: BackupId,
    pub cluster: ClusterId,
    pub head: ShardHead,
}

impl Request for BeginRestore {
    type Response = RestoreAnswer;
    const TAGS: Tags = Tags::new(&[20], &[10]);
    const IS_CHANGE: bool = true;

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let Self { backup, cluster, head } = self.clone();
        answer_of(Restorer::at(at, false).await?.begin_with(&Item::BeginRestore { backup, cluster, head }).await)
    }
}

/// Chunks of a restore with their numbers, for one log entry.
#[derive(Clone, Serialize, Deserialize)]
pub struct RestoreChunks {
    pub backup: BackupId,
    pub chunks: Vec<(u64, Bytes)>,
}

impl Request for RestoreChunks {
    type Response = RestoreAnswer;
    const TAGS: Tags = Tags::new(&[10], &[10]);
    const IS_CHANGE: bool = true;

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        answer_of(Restorer::at(at, false).await?.add_chunks(self.backup, &self.chunks).await)
    }
}

/// Any other step of a restore.
#[derive(Clone, Serialize, Deserialize)]
pub struct RestoreStep {
    pub backup: BackupId,
    pub step: Restore,
}

impl Request for RestoreStep {
    type Response = RestoreAnswer;
    const TAGS: Tags = Tags::new(&[6], &[10]);
    const IS_CHANGE: bool = true;

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let Self { backup, step } = self.clone();
        let restorer = Restorer::at(at, matches!(step, Restore::Clear { .. })).await?;
        answer_of(match step {
            Restore::Begin { .. } => restorer.begin_with(&Item::Restore { backup, step }).await,
            Restore::Clear { .. } => restorer.take_back(backup, usize::MAX).await,
            Restore::Chunk { number, chunk } => restorer.add_chunks(backup, &[(number, chunk)]).await,
            Restore::Probe => {
                let probed = restorer.0.machine().look_mut(|state| state.probe(backup));
                probed.map_err(|error| ProposeError::Stopped(error.to_string()))
            }
            Restore::End { .. } => restorer.step(backup, step).await,
            Restore::Open | Restore::OpenAbove { .. } => restorer.step(backup, restorer.last_step()).await,
        })
    }
}

/// The replica that leads a shard.
struct Restorer<'a>(&'a ShardHost);

impl<'a> Restorer<'a> {
    async fn at(at: &'a Receiver<'_>, only_deletes: bool) -> Result<Self, Refusal> {
        let host = at.host()?;
        // After this check, everything that any leader has committed is applied here.
        if !host.leadership().is_me || host.group().read_barrier().await.is_err() {
            return Err(Refusal::not_owner(host));
        }
        // A restore writes much data, so it needs free disk space.
        if host.group().capacity() != Capacity::Enough && !only_deletes {
            return Err(Refusal::ASK_AGAIN);
        }
        Ok(Self(host))
    }

    async fn add_chunks(&self, backup: BackupId, chunks: &[(u64, Bytes)]) -> Result<Outcome, ProposeError> {
        let refusal =
            chunks.iter().find_map(|(_, chunk)| self.0.machine().look(|state| state.restores.refusal(backup, chunk)));
        if let Some(refused) = refusal {
            return Ok(refused);
        }
        let first = chunks.first().map_or(0, |(number, _)| *number);
        let count = chunks.len();
        self.room().await;
        self.wait_for_chunks_before(backup, first).await;
        let to_item = |(number, chunk)| Item::Restore { backup, step: Restore::Chunk { number, chunk } };
        let items: Vec<Item> = chunks.iter().cloned().map(to_item).collect();
        let proposed = self.propose_items(&items).await?;
        self.0.parts.get_or(ChunkOrder::default).0.send_replace(Some((backup, first.saturating_add(count as u64))));
        outcome_of(proposed, count).await
    }

    async fn wait_for_chunks_before(&self, backup: BackupId, number: u64) {
        if number <= self.0.machine().look(|state| state.restores.chunks()) {
            return;
        }
        let mut order = self.0.parts.get_or(ChunkOrder::default).0.subscribe();
        let is_next = |last: &Option<(BackupId, u64)>| last.is_some_and(|(of, next)| of == backup && number <= next);
        if tokio::time::timeout(ORDER_TIMEOUT, order.wait_for(is_next)).await.is_err() {
            tracing::debug!(shard = %self.0.shard(), number, "the earlier chunks of a restore have not come");
        }
    }

    fn last_step(&self) -> Restore {
        Restore::OpenAbove { version_floor: self.0.setup.clock.now_ms().saturating_mul(1000).max(SKIPPED_VERSIONS_MIN) }
    }

    async fn room(&self) {
        self.0.machine().room(self.0.setup.options.checkpoint_bytes() * CHECKPOINTS_WAITING).await;
    }

    /// Begins a restore. Deletes another restore that was never finished. While rows of that one are left, the result is
    /// [`Declined::OtherBackup`], and the coordinator asks again.
    async fn begin_with(&self, begin: &Item) -> Result<Outcome, ProposeError> {
        match self.commit_item(begin).await? {
            Outcome::Declined(Declined::OtherBackup) => {
                if let Some(other) = self.0.machine().look(|state| state.restores.backup()) {
                    self.take_back(other, CLEAR_STEPS_PER_BEGIN).await?;
                }
                self.commit_item(begin).await
            }
            outcome => Ok(outcome),
        }
    }

    async fn take_back(&self, backup: BackupId, steps_max: usize) -> Result<Outcome, ProposeError> {
        for _ in 0..steps_max {
            self.room().await;
            match self.step(backup, Restore::Clear { limit: CLEAR_STEP }).await? {
                Outcome::Changed { .. } => {}
                outcome => return Ok(outcome),
            }
        }
        Ok(Outcome::Declined(Declined::OtherBackup))
    }

    async fn step(&self, backup: BackupId, step: Restore) -> Result<Outcome, ProposeError> {
        self.commit_item(&Item::Restore { backup, step }).await
    }

    async fn commit_item(&self, item: &Item) -> Result<Outcome, ProposeError> {
        let proposed = self.propose_items(std::slice::from_ref(item)).await?;
        outcome_of(proposed, 1).await
    }

    /// Proposes the items in one entry.
    async fn propose_items(&self, items: &[Item]) -> Result<Proposed, ProposeError> {
        let mut pack = Pack::new(Proposal::WITHOUT_SESSION);
        for item in items {
            let item = entry::encode(item);
            pack.push(&item.map_err(|error| ProposeError::Stopped(error.to_string()))?);
        }
        self.0.group().propose(pack.finish()).await
    }
}

/// Waits for an entry with `count` steps. Returns the first outcome that is not `Done`.
async fn outcome_of(proposed: Proposed, count: usize) -> Result<Outcome, ProposeError> {
    let (_, outcomes) = proposed.done().await?;
    let outcomes = entry::decode_outcomes(&outcomes);
    if outcomes.len() != count {
        return Err(ProposeError::Unknown);
    }
    Ok(outcomes.into_iter().find(|outcome| *outcome != Outcome::Done).unwrap_or(Outcome::Done))
}

fn answer_of(outcome: Result<Outcome, ProposeError>) -> Result<RestoreAnswer, Refusal> {
    match outcome {
        Ok(Outcome::Declined(why)) => Ok(RestoreAnswer::Declined(why)),
        Ok(Outcome::Duplicate) => Ok(RestoreAnswer::Before),
        Ok(_) => Ok(RestoreAnswer::Done),
        Err(ProposeError::NotLeader { leader }) => Err(Refusal::NotOwner { hint: leader }),
        Err(ProposeError::Unknown | ProposeError::Stopped(_)) => Err(Refusal::Unknown),
    }
}
