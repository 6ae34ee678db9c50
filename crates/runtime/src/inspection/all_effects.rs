//! Jobs and dead letters of the whole cluster. The owners of all shards are asked, a few at a time, in the order of
//! the shards. Operators also retry and discard dead letters.

use super::effects::{
    Changed, DeadLetterStatus, ListJobs, ListLetters, PAGE_MAX, ReadLetter, Resolution, ResolveLetter, TaskStatus,
};
use crate::{
    caller::{OWNERS_ASKED, Page, entity::check_idempotency},
    replica::EffectId,
    request::{Idempotency, Unavailable},
    routing::{Request, Router},
};
use futures::{StreamExt, stream};
use quorate_entity::ShardId;
use std::time::Duration;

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

/// The jobs and dead letters of all shards.
pub struct AllEffects {
    pub router: Router,
    pub timeout: Duration,
}

impl AllEffects {
    pub async fn tasks(&self, after: Option<EffectId>, limit: usize) -> Result<Page<TaskStatus>, Unavailable> {
        self.page(after, limit, |after, limit| ListJobs { after, limit }).await
    }

    pub async fn dead_letters(
        &self,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Page<DeadLetterStatus>, Unavailable> {
        self.page(after, limit, |after, limit| ListLetters { after, limit }).await
    }

    pub async fn dead_letter(&self, id: EffectId) -> Result<Option<(DeadLetterStatus, Vec<u8>)>, Unavailable> {
        let Self { ref router, timeout } = *self;
        if id.shard.0 >= router.shards() {
            return Ok(None);
        }
        router.ask_shard(id.shard, ReadLetter { number: id.number }, timeout).await
    }

    pub async fn resolve(
        &self,
        id: EffectId,
        resolution: Resolution,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, ResolveError> {
        check_idempotency(idempotency.as_ref())?;
        let Self { ref router, timeout } = *self;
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

    /// Reads shard after shard until the page is full and `has_more` is known.
    async fn page<T, R: Request<Response = Vec<T>>>(
        &self,
        after: Option<EffectId>,
        limit: usize,
        ask: impl Fn(u64, u32) -> R,
    ) -> Result<Page<T>, Unavailable> {
        let Self { ref router, timeout } = *self;
        let limit = limit.min(PAGE_MAX);
        let first = after.map_or(0, |id| id.shard.0);
        let ask = &ask;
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
        Ok(Page::first(router.over_all_shards(all).await?, limit))
    }
}
