//! Rebuilds the state of an entity from its events, if no stored state can be read: after a new `STATE_VERSION`, or if
//! the state is too large to be stored.
//!
//! APP-CODE-NEVER-STALLS-RAFT: apply needs no state. It stores the events of such an entity and leaves the rebuild
//! *pending*. A background Tokio task folds the events without the lock of the applied state (`machine::rebuilds`).
//! Code that needs the state should wait for that task; otherwise it does the rebuild itself, under the lock.
//!
//! The list rows of a pending entity show the version at which it was loaded. They are updated when its rebuild ends.

use super::{Entity, EntityCache, EntityReader, EntityWriter};
use crate::{
    replica::{
        lists::{self, Lists},
        registry::{EntityType, State, app_code::hand_off},
        rows::keys,
    },
    request::StoredEvent,
};
use quorate_entity::{EntityKey, Row, compare::Loss};
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;
use std::{collections::BTreeSet, sync::Arc};
use tokio::sync::watch;

/// Number of events that are read at once.
const PAGE_EVENTS: usize = 256;

/// The pending rebuilds of a replica.
#[derive(Default)]
pub(super) struct PendingRebuilds {
    /// The entities whose rebuild has not begun.
    pub(super) waiting: BTreeSet<EntityKey>,
    /// The entities that have list rows and have changed since they were loaded.
    with_outdated_rows: BTreeSet<EntityKey>,
}

/// Marks an entity whose state must be rebuilt.
pub(super) struct Pending {
    /// The version that its list rows show.
    rows_version: u64,
    /// Never sends. Receivers see that it is dropped.
    alive: watch::Sender<()>,
}

impl Pending {
    pub fn new(rows_version: u64) -> Self {
        Self { rows_version, alive: watch::Sender::new(()) }
    }
}

/// A rebuild in progress.
pub struct Rebuild {
    key: EntityKey,
    entity_type: Arc<dyn EntityType>,
    /// Closed if the rebuild is no longer needed.
    needed: watch::Receiver<()>,
    /// `None` after a failure.
    state: Option<State>,
    has_unknown_event: bool,
    loss: Option<Loss>,
    /// The last event that was folded.
    after: u64,
    rows_version: u64,
    /// The list rows at `rows_version`; `None` if they cannot be computed.
    rows: Option<Vec<Row>>,
}

impl Rebuild {
    /// Folds the result of [`EntityWriter::continue_rebuild`].
    pub fn fold(&mut self, events: &[StoredEvent]) {
        for StoredEvent { sequence, event, .. } in events {
            let Some(state) = &mut self.state else { return };
            let folded = guard("evolve", self.entity_type.name(), || self.entity_type.evolve_checked(state, event));
            let Ok(Ok(loss)) = folded else {
                tracing::error!(entity = %self.key, sequence, "an event cannot be folded");
                (self.state, self.has_unknown_event) = (None, folded.is_ok());
                return;
            };
            self.loss = self.loss.max(loss);
            if *sequence == self.rows_version {
                self.rows = lists::of(&self.entity_type, &self.key, *sequence, state);
            }
            self.after = *sequence;
        }
    }

    /// Makes the rebuild end without a state.
    pub fn fail(&mut self) {
        self.state = None;
    }
}

impl EntityCache {
    pub fn has_waiting_rebuilds(&self) -> bool {
        !self.rebuilds.waiting.is_empty()
    }

    /// The entities of a type whose list rows wait for their rebuild.
    pub fn rebuilds_before_lists(&self, entity_type: &str) -> Vec<EntityKey> {
        self.rebuilds.with_outdated_rows.iter().filter(|key| &*key.entity_type == entity_type).cloned().collect()
    }

    /// The versions of the list rows for a checkpoint. A type is missing while some of its rows wait for a rebuild or
    /// are wrong, so that a restart writes them again.
    pub fn complete_lists(&self, lists: &Lists) -> lists::Versions {
        let mut complete = lists.versions.clone();
        for key in &self.rebuilds.with_outdated_rows {
            complete.remove(&*key.entity_type);
        }
        complete.retain(|entity_type, _| lists.unlisted.check(entity_type).is_ok());
        complete
    }
}

impl EntityWriter<'_> {
    /// A receiver that is closed when the entity's pending rebuild has ended or must begin again. `None` if there is
    /// none.
    pub fn pending_rebuild(&mut self, key: &EntityKey) -> Result<Option<watch::Receiver<()>>, Error> {
        Ok(self.entity_without_rebuild(key)?.pending.as_ref().map(|pending| pending.alive.subscribe()))
    }

    /// Begins the next pending rebuild.
    pub fn begin_rebuild(&mut self) -> Option<(EntityKey, Rebuild)> {
        while let Some(key) = self.cache.rebuilds.waiting.pop_first() {
            if let Some(rebuild) =
                self.cache.entities.get(&key).and_then(|entity| self.reader().rebuild_of(&key, entity))
            {
                return Some((key, rebuild));
            }
        }
        None
    }

    /// The next events of a rebuild. If there are none, the entity gets its state, and the rebuild has ended.
    pub fn continue_rebuild(&mut self, rebuild: &mut Rebuild) -> Result<Option<Vec<StoredEvent>>, Error> {
        let is_needed = rebuild.needed.has_changed().is_ok();
        let Some(entity) = self.cache.entities.get(&rebuild.key).filter(|_| is_needed) else { return Ok(None) };
        let events = self.reader().next_events(rebuild, entity.version)?;
        if events.is_none() {
            self.end_rebuild(rebuild);
            self.store_rebuilt(rebuild)?;
        }
        Ok(events)
    }

    /// Does the rebuilds for which the lists of one type wait. `row` is a key in one of these lists.
    pub fn rebuild_for_rows(&mut self, row: &[u8]) -> Result<(), Error> {
        let is_read = |key: &&EntityKey| row.starts_with(&keys::rows_of(&key.entity_type).0);
        let outdated: Vec<EntityKey> = self.cache.rebuilds.with_outdated_rows.iter().filter(is_read).cloned().collect();
        outdated.iter().try_for_each(|key| self.rebuild_now(key))
    }

    /// The applied entity, before some of its events are deleted.
    pub(super) fn entity_before_deletion(&mut self, key: &EntityKey) -> Result<&mut Entity, Error> {
        if let Some(rows_version) =
            self.entity_without_rebuild(key)?.pending.as_ref().map(|pending| pending.rows_version)
        {
            if self.list_writer().has_lists(key) {
                // Only these events tell which rows it has.
                return self.entity(key);
            }
            self.entity_without_rebuild(key)?.pending = Some(Pending::new(rows_version));
            self.cache.rebuilds.waiting.insert(key.clone());
        }
        self.entity_without_rebuild(key)
    }

    /// Records that an entity with a pending rebuild has changed.
    pub(super) fn rows_wait_for_rebuild(&mut self, key: &EntityKey) {
        if self.list_writer().has_lists(key) {
            self.lists.has_changed |= self.cache.rebuilds.with_outdated_rows.insert(key.clone());
        }
    }

    /// Does the pending rebuild of a cached entity at once.
    pub(super) fn rebuild_now(&mut self, key: &EntityKey) -> Result<(), Error> {
        let Some(entity) = self.cache.entities.get(key) else { return Ok(()) };
        if let Some(mut rebuild) = self.reader().fold_history(key, entity)? {
            self.end_rebuild(&mut rebuild);
        }
        Ok(())
    }

    fn end_rebuild(&mut self, rebuild: &mut Rebuild) {
        let key = &rebuild.key;
        let Some(entity) = self.cache.entities.get_mut(key) else { return };
        (entity.state, entity.has_unknown_event) = (rebuild.state.take(), rebuild.has_unknown_event);
        (entity.loss, entity.pending, entity.used) = (rebuild.loss, None, true);
        self.cache.rebuilds.waiting.remove(key);
        if !self.cache.rebuilds.with_outdated_rows.remove(key) {
            return;
        }
        self.lists.has_changed = true;
        if entity.state.is_some() {
            let rows = self.lists.unlisted.or_none(key, rebuild.rows.take());
            (entity.outdated_rows, entity.dirty) = (Some(rows), true);
            self.lists.unwritten.add(key);
        } else {
            self.entity_is_lost(key);
        }
    }

    /// Writes a rebuilt state, so that the entity needs no further rebuild after it has left the cache.
    fn store_rebuilt(&mut self, rebuild: &Rebuild) -> Result<(), Error> {
        if let Some(entity) = self.cache.entities.get(&rebuild.key)
            && let Ok(state @ Some(_)) = entity.save(Some(&rebuild.entity_type))
        {
            self.overlay.local().put(keys::entity(&rebuild.key), entity.record(state)?);
        }
        Ok(())
    }
}

impl EntityReader<'_> {
    /// A copy of an entity with a pending rebuild, with its state.
    pub(super) fn rebuilt_copy(&self, key: &EntityKey, entity: &Entity) -> Result<Entity, Error> {
        let rebuilt = self.fold_history(key, entity)?;
        let (state, has_unknown_event, loss) =
            rebuilt.map_or((None, false, None), |done| (done.state, done.has_unknown_event, done.loss));
        Ok(Entity { has_unknown_event, loss, ..Entity::new(entity.version, entity.forgotten, entity.at_ms, state) })
    }

    fn rebuild_of(&self, key: &EntityKey, entity: &Entity) -> Option<Rebuild> {
        let (pending, entity_type) = (entity.pending.as_ref()?, self.registry.entity_type(&key.entity_type)?);
        Some(Rebuild {
            key: key.clone(),
            entity_type: entity_type.clone(),
            needed: pending.alive.subscribe(),
            state: guard("default", entity_type.name(), || entity_type.empty()).ok(),
            has_unknown_event: false,
            loss: None,
            after: entity.forgotten,
            rows_version: pending.rows_version,
            rows: Some(Vec::new()),
        })
    }

    fn fold_history(&self, key: &EntityKey, entity: &Entity) -> Result<Option<Rebuild>, Error> {
        let Some(mut rebuild) = self.rebuild_of(key, entity) else { return Ok(None) };
        hand_off(|| {
            while let Some(events) = self.next_events(&mut rebuild, entity.version)? {
                rebuild.fold(&events);
            }
            Ok(Some(rebuild))
        })
    }

    /// `None` if the rebuild has reached `version`, or has failed.
    fn next_events(&self, rebuild: &mut Rebuild, version: u64) -> Result<Option<Vec<StoredEvent>>, Error> {
        if rebuild.state.is_none() || rebuild.after >= version {
            return Ok(None);
        }
        let mut events = self.history(&rebuild.key, rebuild.after, PAGE_EVENTS)?;
        // During a resharding, a new shard gets events before the record that counts them.
        events.retain(|event| event.sequence <= version);
        if events.is_empty() {
            rebuild.fail();
            return Ok(None);
        }
        Ok(Some(events))
    }
}

#[cfg(test)]
mod tests;
