//! Proposes the steps of a restore on the leader of a shard. Each request is one log entry. There is no session meanwhile, so
//! there are no other proposals.
//!
//! Several requests with chunks are in progress at once, and may arrive in any order. Each waits until the chunks before
//! it are proposed, but not until they are committed.

use crate::{
    owner::{Answer, ShardHost},
    replica::{
        entry::{self, Item, Outcome, Pack, Proposal},
        transfer::backup::{BackupId, Declined, Restore, RestoreAnswer, ShardHead},
    },
    replication::{Capacity, ProposeError, Proposed},
};
use bytes::Bytes;
use quorate_entity::{ClusterId, SKIPPED_VERSIONS_MIN};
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
pub struct ChunkOrder(watch::Sender<Option<(BackupId, u64)>>);

impl ShardHost {
    /// Carries out a step of a restore, if this node leads the shard.
    pub async fn restore(&self, backup: BackupId, step: Restore) -> Answer {
        if let Err(refused) = self.may_restore(matches!(step, Restore::Clear { .. })).await {
            return refused;
        }
        let answer = match step {
            Restore::Begin { .. } => self.begin_with(&Item::Restore { backup, step }).await,
            Restore::Clear { .. } => self.take_back(backup, usize::MAX).await,
            Restore::Chunk { number, chunk } => self.add_chunks(backup, vec![(number, chunk)]).await,
            Restore::Probe => {
                let probed = self.machine().look_mut(|state| state.probe(backup));
                probed.map_err(|error| ProposeError::Stopped(error.to_string()))
            }
            Restore::End { .. } => self.step(backup, step).await,
            Restore::Open | Restore::OpenAbove { .. } => self.step(backup, self.last_step()).await,
        };
        answer_of(answer)
    }

    /// Like [`ShardHost::restore`], for the first step in the form of format 6.
    pub async fn begin_restore(&self, backup: BackupId, cluster: ClusterId, head: ShardHead) -> Answer {
        match self.may_restore(false).await {
            Ok(()) => answer_of(self.begin_with(&Item::BeginRestore { backup, cluster, head }).await),
            Err(refused) => refused,
        }
    }

    /// Like [`ShardHost::restore`], for chunks with their numbers.
    pub async fn restore_chunks(&self, backup: BackupId, chunks: Vec<(u64, Bytes)>) -> Answer {
        match self.may_restore(false).await {
            Ok(()) => answer_of(self.add_chunks(backup, chunks).await),
            Err(refused) => refused,
        }
    }

    #[expect(clippy::result_large_err, reason = "the callers return the same type")]
    async fn may_restore(&self, only_deletes: bool) -> Result<(), Answer> {
        // After this check, everything that any leader has committed is applied here.
        if !self.leadership().is_me || self.group().read_barrier().await.is_err() {
            return Err(Answer::NotOwner { hint: self.not_owner() });
        }
        // A restore writes much data, so it needs free disk space.
        if self.group().capacity() != Capacity::Enough && !only_deletes {
            return Err(Answer::NotOwner { hint: None });
        }
        Ok(())
    }

    async fn add_chunks(&self, backup: BackupId, chunks: Vec<(u64, Bytes)>) -> Result<Outcome, ProposeError> {
        let refusal =
            chunks.iter().find_map(|(_, chunk)| self.machine().look(|state| state.restores.refusal(backup, chunk)));
        if let Some(refused) = refusal {
            return Ok(refused);
        }
        let first = chunks.first().map_or(0, |(number, _)| *number);
        let count = chunks.len();
        self.room().await;
        self.wait_for_chunks_before(backup, first).await;
        let to_item = |(number, chunk)| Item::Restore { backup, step: Restore::Chunk { number, chunk } };
        let items: Vec<Item> = chunks.into_iter().map(to_item).collect();
        let proposed = self.propose_items(&items).await?;
        drop(items);
        self.cuts().chunk_order.0.send_replace(Some((backup, first.saturating_add(count as u64))));
        outcome_of(proposed, count).await
    }

    async fn wait_for_chunks_before(&self, backup: BackupId, number: u64) {
        if number <= self.machine().look(|state| state.restores.chunks()) {
            return;
        }
        let mut order = self.cuts().chunk_order.0.subscribe();
        let is_next = |last: &Option<(BackupId, u64)>| last.is_some_and(|(of, next)| of == backup && number <= next);
        if tokio::time::timeout(ORDER_TIMEOUT, order.wait_for(is_next)).await.is_err() {
            tracing::debug!(shard = %self.shard(), number, "the earlier chunks of a restore have not come");
        }
    }

    fn last_step(&self) -> Restore {
        Restore::OpenAbove { version_floor: self.now_ms().saturating_mul(1000).max(SKIPPED_VERSIONS_MIN) }
    }

    async fn room(&self) {
        self.machine().room(self.checkpoint_bytes() * CHECKPOINTS_WAITING).await;
    }

    /// Begins a restore. Deletes another restore that was never finished. While rows of that one are left, the result is
    /// [`Declined::OtherBackup`], and the coordinator asks again.
    async fn begin_with(&self, begin: &Item) -> Result<Outcome, ProposeError> {
        match self.commit_item(begin).await? {
            Outcome::Declined(Declined::OtherBackup) => {
                if let Some(other) = self.machine().look(|state| state.restores.backup()) {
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
        self.group().propose(pack.finish()).await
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

fn answer_of(outcome: Result<Outcome, ProposeError>) -> Answer {
    match outcome {
        Ok(Outcome::Declined(why)) => Answer::Restore(RestoreAnswer::Declined(why)),
        Ok(Outcome::Duplicate) => Answer::Restore(RestoreAnswer::Before),
        Ok(_) => Answer::Restore(RestoreAnswer::Done),
        Err(ProposeError::NotLeader { leader }) => Answer::NotOwner { hint: leader },
        Err(ProposeError::Unknown | ProposeError::Stopped(_)) => Answer::Unknown,
    }
}
