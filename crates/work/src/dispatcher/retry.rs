//! Runs failed tasks again. That goes through the dispatcher, because a task takes its unique key again.

use super::{Dispatcher, Refused, Reply, Request, commands::Commands, unique::UniqueKeys};
use crate::tasks::{self, End, Phase, Rejection, Task};
use quorate_entity::Entity;
use quorate_runtime::cluster::{Answer, AskError, AskOptions, Cluster, Idempotency, OwnedShard, Receipt, Unavailable};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Notify, OwnedMutexGuard},
    time::{Instant, sleep, timeout},
};

/// Number of dead letters that are read at once.
const LETTERS_STEP: usize = 64;
/// Time in which a request looks for the dead letter of its task. After that, the search is left to the background.
const LETTERS_TIMEOUT: Duration = Duration::from_secs(1);

/// A client's request to retry one task.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RetryFailed {
    pub id: String,
    pub idempotency: Idempotency,
    pub if_version: Option<u64>,
}

/// The task's answer to [`RetryFailed`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Outcome {
    Done { version: u64, replayed: bool, receipt: Option<Receipt>, reply: tasks::Reply },
    Rejected(Rejection),
    RejectedBefore(Rejection),
    VersionMismatch { actual: u64 },
}

/// The result of a retry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Retried {
    /// The task is queued again, or had not failed.
    Done,
    /// The task stays failed, because another one has its unique key.
    KeyTaken {
        by: String,
    },
    NotFound,
}

/// Runs a failed task again, with all attempts.
pub async fn retry(cluster: &Cluster, queue: &str, id: &str, timeout: Duration) -> Result<Retried, Refused> {
    match cluster.ask_owner::<Dispatcher>(queue, &Request::Retry(id.to_owned()), timeout).await? {
        Reply::Retried(answer) => answer,
        _ => Err(Unavailable::unexpected_reply().into()),
    }
}

/// Like [`retry`], with the answers of a command to the task.
pub async fn retry_failed(
    cluster: &Cluster,
    queue: &str,
    request: RetryFailed,
    timeout: Duration,
) -> Result<Result<Answer<tasks::Reply>, AskError<Rejection>>, Refused> {
    let Reply::RetriedFailed(outcome) =
        cluster.ask_owner::<Dispatcher>(queue, &Request::RetryFailed(request), timeout).await?
    else {
        return Err(Unavailable::unexpected_reply().into());
    };
    Ok(match outcome? {
        Outcome::Done { version, replayed, receipt, reply } => Ok(Answer { reply, version, replayed, receipt }),
        Outcome::Rejected(reason) => Err(AskError::Rejected(reason)),
        Outcome::RejectedBefore(reason) => Err(AskError::RejectedBefore(reason)),
        Outcome::VersionMismatch { actual } => Err(AskError::VersionMismatch { actual }),
    })
}

pub(super) struct Retries {
    commands: Arc<Commands<Task>>,
    keys: Arc<UniqueKeys>,
    /// A retried task may still have its dead letter.
    letter_left: Notify,
}

impl Retries {
    pub fn new(commands: &Arc<Commands<Task>>, keys: Arc<UniqueKeys>) -> Arc<Self> {
        let retries = Arc::new(Self { commands: commands.clone(), keys, letter_left: Notify::new() });
        commands.shard.spawn(retries.clone().discard_left_letters());
        retries
    }

    pub async fn retry(self: Arc<Self>, id: String) -> Result<Retried, Refused> {
        let cluster = self.commands.cluster()?;
        let (_one_at_a_time, holder) = self.lock_key_of(&cluster, &id).await?;
        if let Some(by) = holder {
            let has_failed =
                self.commands.shard.look::<Task, _>(&id, |task| task.phase == Phase::Ended(End::Failed))?;
            return Ok(if has_failed == Some(false) { Retried::Done } else { Retried::KeyTaken { by } });
        }
        match self.commands.ask_until_known(&cluster, &id, tasks::Command::Retry, AskOptions::default()).await {
            Ok(_) => Ok(Retried::Done),
            Err(AskError::Rejected(Rejection::NotFound)) => Ok(Retried::NotFound),
            Err(error) => Err(error.into()),
        }
    }

    pub async fn retry_failed(self: Arc<Self>, request: RetryFailed) -> Result<Outcome, Refused> {
        let (cluster, RetryFailed { id, idempotency, if_version }) = (self.commands.cluster()?, request);
        let (one_at_a_time, holder) = self.lock_key_of(&cluster, &id).await?;
        let options = AskOptions { idempotency: Some(idempotency), if_version, timeout: None };
        let asked = self.commands.ask_until_known(&cluster, &id, tasks::Command::RetryFailed { holder }, options).await;
        drop(one_at_a_time);
        match asked {
            Ok(Answer { reply, version, replayed, receipt }) => {
                // The task is retried, whatever becomes of its letter.
                if timeout(LETTERS_TIMEOUT, discard_outdated_letters(&self.commands.shard, |of| of == id))
                    .await
                    .is_err()
                {
                    self.letter_left.notify_one();
                }
                Ok(Outcome::Done { version, replayed, receipt, reply })
            }
            Err(AskError::Rejected(reason)) => Ok(Outcome::Rejected(reason)),
            Err(AskError::RejectedBefore(reason)) => Ok(Outcome::RejectedBefore(reason)),
            Err(AskError::VersionMismatch { actual }) => Ok(Outcome::VersionMismatch { actual }),
            Err(error) => Err(error.into()),
        }
    }

    /// One pass serves all requests that have run out of time. The passes take at most half of the time.
    async fn discard_left_letters(self: Arc<Self>) {
        loop {
            self.letter_left.notified().await;
            let began = Instant::now();
            _ = discard_outdated_letters(&self.commands.shard, |_| true).await;
            sleep(began.elapsed()).await;
        }
    }

    /// Locks the unique key of a task, if it has one. Also returns the id of another task that has that key.
    async fn lock_key_of(
        &self,
        cluster: &Cluster,
        id: &str,
    ) -> Result<(Option<OwnedMutexGuard<()>>, Option<String>), Refused> {
        let key_of = |task: &tasks::State| {
            task.spec.as_ref().and_then(|spec| Some((spec.queue.clone(), spec.unique_key.clone()?)))
        };
        let Some((queue, key)) = self.commands.shard.look::<Task, _>(id, key_of)?.flatten() else {
            return Ok((None, None));
        };
        let lock = self.keys.lock(&queue, &key).await;
        let holder = self.keys.holder(cluster, &queue, &key).await?;
        Ok((Some(lock), holder.map(|holder| holder.id).filter(|holder| holder != id)))
    }
}

/// Discards the dead letters of the chosen tasks that have been retried since. An operator who retried such a letter
/// after the task's retention would run it once more.
pub(super) async fn discard_outdated_letters(
    shard: &OwnedShard,
    is_chosen: impl Fn(&str) -> bool,
) -> Result<(), Unavailable> {
    let mut after = None;
    loop {
        let letters = shard.dead_letters(after, LETTERS_STEP)?;
        let Some((last, ..)) = letters.last() else { return Ok(()) };
        after = Some(*last);
        let mut outdated = Vec::new();
        for (letter, of, at_ms) in letters {
            let is_retried = |task: &tasks::State| {
                !task.later.is_deleted && (task.phase != Phase::Ended(End::Failed) || task.updated_at_ms > at_ms)
            };
            if &*of.entity_type == Task::TYPE
                && is_chosen(&of.id)
                && shard.look::<Task, _>(&of.id, is_retried)? == Some(true)
            {
                outdated.push(letter);
            }
        }
        if !outdated.is_empty() {
            shard.discard_dead_letters(&outdated).await?;
        }
        tokio::task::yield_now().await;
    }
}
