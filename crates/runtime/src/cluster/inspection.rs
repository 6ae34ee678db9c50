//! Tasks and dead letters of the whole cluster. The owners of all shards are asked, a few at a time, in the order of
//! the shards. Also the manual changes by operators: to dead letters, and to stopped entities.

use super::{handle::Cluster, types::AskError};
use crate::{
    inspection::effects::{
        Changed, DeadLetterStatus, ListJobs, ListLetters, PAGE_MAX, ReadLetter, Resolution, ResolveLetter, SetStopped,
        TaskStatus,
    },
    replica::EffectId,
    request::{Idempotency, Unavailable},
    routing::{Request, Router},
};
use futures::{StreamExt, stream};
use quorate_entity::{EntityKey, GroupId, ShardId};
use std::{convert::Infallible, time::Duration};

/// Number of owners asked at once. Each answers with one page at most, so this bounds the memory for a list.
pub(super) const OWNERS_ASKED: usize = 8;

/// A page of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page<T> {
    /// The entries of this page, in the order of the list.
    pub data: Vec<T>,
    /// True if there are more entries after the last one.
    pub has_more: bool,
}

/// The result of a change by an operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resolved {
    /// True if the idempotency key had been used before. Nothing happened this time.
    pub replayed: bool,
}

/// The reason why a dead letter was neither retried nor discarded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ResolveError {
    /// It was retried or discarded before, or never existed.
    #[error("there is no dead letter {0}")]
    NotFound(EffectId),
    /// The idempotency key was used before with another request; nothing happened.
    #[error("the idempotency key was used before with another request")]
    IdempotencyKeyReused,
    /// The runtime could not answer.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

impl Cluster {
    /// Tasks that have not ended, after `after`: at most `limit`, and at most 100.
    pub async fn tasks(&self, after: Option<EffectId>, limit: usize) -> Result<Page<TaskStatus>, Unavailable> {
        self.page(after, limit, |after, limit| ListJobs { after, limit }).await
    }

    /// Dead letters after `after`: at most `limit`, and at most 100.
    pub async fn dead_letters(
        &self,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Page<DeadLetterStatus>, Unavailable> {
        self.page(after, limit, |after, limit| ListLetters { after, limit }).await
    }

    /// One dead letter, with the payload of its task or the command of its tell.
    pub async fn dead_letter(&self, id: EffectId) -> Result<Option<(DeadLetterStatus, Vec<u8>)>, Unavailable> {
        let (router, timeout) = self.way().await?;
        if id.shard.0 >= router.shards() {
            return Ok(None);
        }
        router.ask_shard(id.shard, ReadLetter { number: id.number }, timeout).await
    }

    /// Retries a dead letter, with its full number of attempts and its full time. A task's handler gets the same key
    /// as before. If it fails permanently again, it becomes a new dead letter.
    pub async fn retry_dead_letter(
        &self,
        id: EffectId,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, ResolveError> {
        self.resolve(id, Resolution::Retry, idempotency).await
    }

    /// Deletes a dead letter permanently.
    pub async fn discard_dead_letter(
        &self,
        id: EffectId,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, ResolveError> {
        self.resolve(id, Resolution::Discard, idempotency).await
    }

    async fn resolve(
        &self,
        id: EffectId,
        resolution: Resolution,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, ResolveError> {
        super::entity_ref::check_idempotency(idempotency.as_ref())?;
        let (router, timeout) = self.way().await?;
        if id.shard.0 >= router.shards() {
            return Err(ResolveError::NotFound(id));
        }
        let ask = ResolveLetter { number: id.number, resolution, idempotency };
        match router.ask_shard(id.shard, ask, timeout).await? {
            Changed::Done { replayed } => Ok(Resolved { replayed }),
            Changed::NoSuchLetter => Err(ResolveError::NotFound(id)),
            Changed::IdempotencyKeyReused => Err(ResolveError::IdempotencyKeyReused),
        }
    }

    /// Stops an entity: it refuses all commands until [`Cluster::resume_entity`]. It can still be read. Commands from
    /// other entities, timers and tasks wait. Like everything that is refused for `shard.refusals_for`, they become
    /// dead letters after that time.
    ///
    /// # Errors
    /// Never [`AskError::Rejected`].
    pub async fn stop_entity(
        &self,
        entity_type: &str,
        id: &str,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, AskError<Infallible>> {
        self.set_stopped((entity_type, id), true, idempotency).await
    }

    /// Resumes a stopped entity. Does nothing if it was not stopped.
    ///
    /// # Errors
    /// Like [`Cluster::stop_entity`].
    pub async fn resume_entity(
        &self,
        entity_type: &str,
        id: &str,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, AskError<Infallible>> {
        self.set_stopped((entity_type, id), false, idempotency).await
    }

    /// [`Cluster::stop_entity`] or [`Cluster::resume_entity`], as `stopped` says.
    pub async fn set_stopped(
        &self,
        (entity_type, id): (&str, &str),
        stopped: bool,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, AskError<Infallible>> {
        super::entity_ref::check_idempotency(idempotency.as_ref())?;
        let (router, timeout) = self.way().await?;
        let key = EntityKey::new(entity_type, id).map_err(|e| Unavailable::Invalid { detail: e.to_string() })?;
        let group = router.group_of(&key)?;
        // The catalog cannot be stopped: without it the cluster could not even be repaired.
        if group == GroupId::CATALOG || self.node().registry().entity_type(entity_type).is_none() {
            return Err(Unavailable::UnknownType { entity_type: entity_type.to_owned() }.into());
        }
        let ask = SetStopped { key: key.clone(), stopped, idempotency };
        match router.ask_owner(Box::new(|_| router.group_of(&key).unwrap_or(group)), ask, timeout).await? {
            Changed::Done { replayed } => Ok(Resolved { replayed }),
            Changed::IdempotencyKeyReused => Err(AskError::IdempotencyKeyReused),
            Changed::NoSuchLetter => Err(Unavailable::unexpected_reply().into()),
        }
    }

    /// Reads shard after shard until the page is full and `has_more` is known.
    async fn page<T, R: Request<Response = Vec<T>>>(
        &self,
        after: Option<EffectId>,
        limit: usize,
        ask: impl Fn(u64, u32) -> R,
    ) -> Result<Page<T>, Unavailable> {
        let (router, timeout) = self.way().await?;
        let limit = limit.min(PAGE_MAX);
        let first = after.map_or(0, |id| id.shard.0);
        let (router, ask) = (&router, &ask);
        let all = |shards| async move {
            let requests = (first..shards).map(|shard| {
                let after = after.filter(|id| id.shard.0 == shard).map_or(0, |id| id.number);
                // Ask for one more than the page needs, to know if there is more.
                router.ask_shard(ShardId(shard), ask(after, u32::try_from(limit + 1).unwrap_or(u32::MAX)), timeout)
            });
            let mut answers = stream::iter(requests.collect::<Vec<_>>()).buffered(OWNERS_ASKED);
            let mut data = Vec::new();
            while data.len() <= limit
                && let Some(answer) = answers.next().await
            {
                data.extend(answer?);
            }
            Ok::<_, Unavailable>(data)
        };
        let mut data = router.over_all_shards(all).await?;
        let has_more = data.len() > limit;
        data.truncate(limit);
        Ok(Page { data, has_more })
    }

    pub(super) async fn way(&self) -> Result<(Router, Duration), Unavailable> {
        let timeout = self.config().shard.command_timeout;
        Ok((self.node().router(timeout).await?, timeout))
    }
}
