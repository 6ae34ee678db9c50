//! Proposes the steps of a restore on the leader of a shard. Each request is one log entry. There is no session meanwhile, so
//! there are no other proposals.

use crate::{
    owner::{Answer, ShardHost},
    replica::{
        entry::{self, Item, Outcome, Pack, Proposal},
        transfer::backup::{BackupId, Declined, Restore, RestoreAnswer},
    },
    replication::{Capacity, ProposeError},
};
use bytes::Bytes;
use quorate_entity::SKIPPED_VERSIONS_MIN;

/// Number of rows that one entry deletes when a restore is cancelled.
const CLEAR_STEP: u32 = 1024;
/// Maximum size of unwritten changes during a restore, as a multiple of `checkpoint_bytes`.
const CHECKPOINTS_WAITING: usize = 4;

impl ShardHost {
    /// Carries out a step of a restore, if this node leads the shard.
    pub async fn restore(&self, backup: BackupId, step: Restore) -> Answer {
        if let Err(refused) = self.may_restore(matches!(step, Restore::Clear { .. })).await {
            return refused;
        }
        let answer = match step {
            Restore::Begin { .. } => self.begin_restore(backup, step).await,
            Restore::Clear { .. } => self.take_back(backup).await,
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

    /// Like [`ShardHost::restore`], for chunks with their numbers.
    pub async fn restore_chunks(&self, backup: BackupId, chunks: Vec<(u64, Bytes)>) -> Answer {
        match self.may_restore(false).await {
            Ok(()) => answer_of(self.add_chunks(backup, chunks).await),
            Err(refused) => refused,
        }
    }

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
        let refusal = chunks.iter().find_map(|(_, chunk)| self.machine().look(|state| state.refusal(backup, chunk)));
        if let Some(refused) = refusal {
            return Ok(refused);
        }
        self.room().await;
        self.steps(backup, chunks.into_iter().map(|(number, chunk)| Restore::Chunk { number, chunk }).collect()).await
    }

    fn last_step(&self) -> Restore {
        Restore::OpenAbove { version_floor: self.now_ms().saturating_mul(1000).max(SKIPPED_VERSIONS_MIN) }
    }

    async fn room(&self) {
        self.machine().room(self.checkpoint_bytes() * CHECKPOINTS_WAITING).await;
    }

    /// Begins a restore. Replaces another restore that was never finished.
    async fn begin_restore(&self, backup: BackupId, step: Restore) -> Result<Outcome, ProposeError> {
        match self.step(backup, step.clone()).await? {
            Outcome::Declined(Declined::OtherBackup) => {
                if let Some(other) = self.machine().look(|state| state.restores.backup()) {
                    self.take_back(other).await?;
                }
                self.step(backup, step).await
            }
            outcome => Ok(outcome),
        }
    }

    async fn take_back(&self, backup: BackupId) -> Result<Outcome, ProposeError> {
        loop {
            self.room().await;
            match self.step(backup, Restore::Clear { limit: CLEAR_STEP }).await? {
                Outcome::Changed { .. } => {}
                outcome => return Ok(outcome),
            }
        }
    }

    async fn step(&self, backup: BackupId, step: Restore) -> Result<Outcome, ProposeError> {
        self.steps(backup, vec![step]).await
    }

    /// Proposes the steps in one entry. Returns the first outcome that is not `Done`.
    async fn steps(&self, backup: BackupId, steps: Vec<Restore>) -> Result<Outcome, ProposeError> {
        let (mut pack, count) = (Pack::new(Proposal::WITHOUT_SESSION), steps.len());
        for step in steps {
            let item = entry::encode(&Item::Restore { backup, step });
            pack.push(&item.map_err(|error| ProposeError::Stopped(error.to_string()))?);
        }
        let (_, outcomes) = self.group().propose(pack.finish()).await?.done().await?;
        let outcomes = entry::decode_outcomes(&outcomes);
        if outcomes.len() != count {
            return Err(ProposeError::Unknown);
        }
        Ok(outcomes.into_iter().find(|outcome| *outcome != Outcome::Done).unwrap_or(Outcome::Done))
    }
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
