//! A service's access to the declared indexes of its shard.

use super::{OwnedShard, key_of, unreadable};
use crate::{
    replica::{
        applied::AppliedState,
        entry::Item,
        lists::{IndexRow, IndexSet, IndexStep},
    },
    request::Unavailable,
};
use quorate_entity::Entity;
use std::{marker::PhantomData, ops::Range, sync::Arc, time::Duration};
use tokio::time::Instant;

/// A build waits while the changes of this many checkpoints are not written. Clients are refused only much later.
const CHECKPOINTS_WAITING: usize = 8;
/// Pause after the other replicas have not confirmed this owner.
const CONFIRM_PAUSE: Duration = Duration::from_millis(20);

/// An index and its entities at one moment: see [`OwnedShard::read_index`].
pub struct IndexReader<'a, E> {
    state: &'a AppliedState,
    index: (&'a str, &'a str, &'a str),
    entity: PhantomData<E>,
}

impl<E: Entity> IndexReader<'_, E> {
    /// Up to `limit` rows; `None` unless the index is ready. It reads no entity.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn rows(&self, positions: Range<&[u8]>, limit: usize) -> Result<Option<Vec<IndexRow>>, Unavailable> {
        self.state.indexes.scan(&self.state.overlay, self.index, positions, limit).map_err(unreadable)
    }

    /// The version and the state of a row's entity.
    ///
    /// # Errors
    /// The entity cannot be read.
    pub fn entity(&self, row: &IndexRow) -> Result<(u64, E::State), Unavailable> {
        let key = key_of::<E>(&row.id)?;
        let found = self.state.entity_reader().with_state(&key, |state| state.downcast_ref::<E::State>().cloned());
        let found = found.map_err(unreadable)?.and_then(|(version, state)| Some((version, state?)));
        found.ok_or_else(|| Unavailable::closed(&key, false))
    }
}

#[doc(hidden)]
impl OwnedShard {
    /// Declares the indexes of a scope, and does the first step of their build.
    ///
    /// # Errors
    /// The shard is held or being restored, or the owner was lost.
    pub async fn set_indexes<E: Entity>(&self, set: IndexSet) -> Result<(), Unavailable> {
        let (scope, version) = (set.scope.clone(), set.version);
        let is_set = || {
            self.session()
                .machine
                .look(|state| state.indexes.version(&state.overlay, E::TYPE, &scope))
                .map(|now| now >= version)
        };
        if is_set().map_err(unreadable)? {
            return Ok(());
        }
        self.propose_index_step(IndexStep::Set { entity_type: E::TYPE.to_owned(), set }).await?;
        is_set().map_err(unreadable)?.then_some(()).ok_or(Unavailable::OutcomeUnknown { shard: self.id() })
    }

    /// Does one step for each scope that has an index to build or to drop. Returns `false` if there is none.
    ///
    /// # Errors
    /// The shard is held or being restored, or the owner was lost.
    pub async fn continue_indexes(&self) -> Result<bool, Unavailable> {
        let steps = self.session().machine.look(|state| state.indexes.next_steps());
        let has_steps = !steps.is_empty();
        for step in steps {
            self.session().wait_for_checkpoints(CHECKPOINTS_WAITING).await;
            self.propose_index_step(step).await?;
        }
        Ok(has_steps)
    }

    /// The definitions of a scope's indexes that are ready in this shard.
    pub fn ready_indexes<E: Entity>(&self, scope: &str) -> Vec<String> {
        self.session().machine.look(|state| state.indexes.ready(E::TYPE, scope))
    }

    /// Number of scopes that have indexes in this shard.
    pub fn indexed_scopes(&self) -> usize {
        self.session().machine.look(|state| state.indexes.scopes())
    }

    /// Waits until the indexes show every change that was acknowledged before the call.
    ///
    /// # Errors
    /// The other replicas have not confirmed this owner in time.
    pub async fn until_indexes_are_current(&self) -> Result<(), Unavailable> {
        let deadline = Instant::now() + self.session().options.command_timeout;
        // If another node has become the owner, the session ends meanwhile, and the request goes there.
        while self.session().group.read_barrier().await.is_err() {
            if Instant::now() >= deadline {
                return Err(Unavailable::NoQuorum { shard: self.id() });
            }
            tokio::time::sleep(CONFIRM_PAUSE).await;
        }
        Ok(())
    }

    /// Lets `read` see several ranges of an index at one moment. Keep it short: the shard applies nothing meanwhile.
    pub fn read_index<E: Entity, R>(
        &self,
        (scope, definition): (&str, &str),
        read: impl FnOnce(&IndexReader<'_, E>) -> R,
    ) -> R {
        let index = (E::TYPE, scope, definition);
        self.session().machine.look(|state| read(&IndexReader { state, index, entity: PhantomData }))
    }

    /// The ids of the entities of type `E` with a timer that is due, but has not fired yet. `None` if the shard has more
    /// than `limit` such timers, of all types.
    ///
    /// # Errors
    /// The timers cannot be read.
    pub fn with_due_timers<E: Entity>(&self, limit: usize) -> Result<Option<Vec<Arc<str>>>, Unavailable> {
        let due = self.session().machine.due_timers(self.now_ms(), limit + 1).map_err(unreadable)?;
        let is_complete = due.len() <= limit;
        let entities = due.into_iter().map(|(_, _, timer)| timer.entity);
        Ok(is_complete.then(|| entities.filter(|key| &*key.entity_type == E::TYPE).map(|key| key.id).collect()))
    }

    async fn propose_index_step(&self, step: IndexStep) -> Result<(), Unavailable> {
        if self.session().machine.is_restoring() {
            return Err(Unavailable::Restoring { shard: self.id() });
        }
        if self.session().machine.hold().is_set() {
            return Err(Unavailable::Held);
        }
        let is_applied = self.session().submitter.upkeep(&Item::Index(step)).await;
        is_applied.then_some(()).ok_or(Unavailable::OutcomeUnknown { shard: self.id() })
    }
}
