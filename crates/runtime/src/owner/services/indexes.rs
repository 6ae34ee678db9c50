//! A service's access to the declared indexes of its shard.

use super::{OwnedShard, unreadable};
use crate::{
    replica::{
        entry::Item,
        lists::{IndexSet, IndexStep, IndexWalk},
    },
    request::Unavailable,
};
use quorate_entity::Entity;
use std::{
    ops::{ControlFlow, Range},
    time::Duration,
};
use tokio::time::Instant;

/// A build waits while the changes of this many checkpoints are not written. Clients are refused only much later.
const CHECKPOINTS_WAITING: u64 = 8;
/// Pause after the other replicas have not confirmed this owner.
const CONFIRM_PAUSE: Duration = Duration::from_millis(20);

#[doc(hidden)]
impl OwnedShard {
    /// Declares the indexes of a scope, and does the first step of their build. Every member must have protocol 3.
    ///
    /// # Errors
    /// The shard is held or being restored, or the owner was lost.
    pub async fn set_indexes<E: Entity>(&self, set: IndexSet) -> Result<(), Unavailable> {
        let (scope, version) = (set.scope.clone(), set.version);
        let is_set = || self.0.machine.look(|state| state.index_version(E::TYPE, &scope)).map(|now| now >= version);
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
        let steps = self.0.machine.look(|state| state.indexes().next_steps());
        let has_steps = !steps.is_empty();
        let dirty_bytes_max = self.0.options.checkpoint_bytes.as_u64().saturating_mul(CHECKPOINTS_WAITING);
        for step in steps {
            self.0.machine.room(usize::try_from(dirty_bytes_max).unwrap_or(usize::MAX)).await;
            self.propose_index_step(step).await?;
        }
        Ok(has_steps)
    }

    /// The definitions of a scope's indexes that are ready in this shard.
    pub fn ready_indexes<E: Entity>(&self, scope: &str) -> Vec<String> {
        self.0.machine.look(|state| state.indexes().ready(E::TYPE, scope))
    }

    /// Number of scopes that have indexes in this shard.
    pub fn indexed_scopes(&self) -> usize {
        self.0.machine.look(|state| state.indexes().scopes())
    }

    /// Waits until the indexes show every change that was acknowledged before the call.
    ///
    /// # Errors
    /// The other replicas have not confirmed this owner in time.
    pub async fn until_indexes_are_current(&self) -> Result<(), Unavailable> {
        let deadline = Instant::now() + self.0.options.command_timeout;
        // If another node has become the owner, the session ends meanwhile, and the request goes there.
        while self.0.group.read_barrier().await.is_err() {
            if Instant::now() >= deadline {
                return Err(Unavailable::NoQuorum { shard: self.id() });
            }
            tokio::time::sleep(CONFIRM_PAUSE).await;
        }
        Ok(())
    }

    /// The positions of up to `limit` rows of an index; none unless it is ready. It reads no entity.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn index_positions<E: Entity>(
        &self,
        (scope, definition): (&str, &str),
        positions: Range<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, Unavailable> {
        let rows = self.0.machine.look(|state| state.scan_index((E::TYPE, scope, definition), positions, limit));
        Ok(rows.map_err(unreadable)?.into_iter().flatten().map(|(position, _)| position).collect())
    }

    /// Reads up to `limit` rows of an index at one moment. `visit` gets the first of them of each entity: its position,
    /// and the id, the version and the state of the entity. Keep it short: the shard applies nothing meanwhile.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn walk_index<E: Entity>(
        &self,
        (scope, definition): (&str, &str),
        positions: Range<&[u8]>,
        limit: usize,
        mut visit: impl FnMut(&[u8], &str, u64, &E::State) -> ControlFlow<()>,
    ) -> Result<IndexWalk, Unavailable> {
        let walked = self.0.machine.look(|state| {
            state.walk_index((E::TYPE, scope, definition), positions, limit, |position, id, version, state| {
                let state = state.downcast_ref::<E::State>();
                state.map_or(ControlFlow::Continue(()), |state| visit(position, id, version, state))
            })
        });
        walked.map_err(unreadable)
    }

    async fn propose_index_step(&self, step: IndexStep) -> Result<(), Unavailable> {
        if self.0.machine.is_restoring() {
            return Err(Unavailable::Restoring { shard: self.id() });
        }
        if self.0.machine.hold().is_set() {
            return Err(Unavailable::held());
        }
        let is_applied = self.0.submitter.upkeep(&Item::Index(step)).await;
        is_applied.then_some(()).ok_or(Unavailable::OutcomeUnknown { shard: self.id() })
    }
}
