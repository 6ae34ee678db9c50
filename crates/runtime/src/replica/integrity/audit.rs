//! Checks the invariants of applied entities ([`quorate_entity::Entity::check`]). An entity that violates them is
//! frozen: it accepts no commands.
//!
//! The result depends only on the applied state. So every replica comes to the same result without communication, and a
//! new owner does too: it checks an entity before the entity decides anything.
//!
//! Changed entities are checked soon, except plain values such as documents, which have no invariants. A sweep checks all
//! stored entities again and again, a bounded number at a time. It finds them in the store, without the lock of the
//! applied state. It begins at a random entity, so that restarts do not keep it from reaching the last ones.
//!
//! This module writes nothing. A state that must be rebuilt is checked after its rebuild.
//!
//! A check at each command would slow down the busiest entities. A stored position of the sweep would make an idle node
//! write, and could keep the id of an erased entity. No command unfreezes an entity, because it would then decide on a
//! state that is known to be wrong.

use super::random_key::random_key;
use crate::replica::{
    machine::ShardMachine,
    registry::{
        EntityType, State,
        app_code::{Code, hand_off, under_lock},
    },
    rows::{
        RowKind, keys,
        scan::{Pairs, Scan},
    },
};
use parking_lot::Mutex;
use quorate_entity::{EntityKey, ShardId};
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;
use std::{
    collections::{BTreeMap, HashSet},
    sync::atomic::{AtomicUsize, Ordering},
};

/// Maximum number of changed entities that wait for a check, per shard. The sweep checks the others.
const CHANGED_MAX: usize = 4096;
/// Maximum number of frozen entities that are listed, per shard. Further ones are found at their next command.
const FROZEN_MAX: usize = 4096;
/// One call of the sweep reads no further entities once their stored rows have this size.
const SWEEP_BYTES_MAX: usize = 256 << 10;

/// An entity whose state violates its invariants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// The frozen entity.
    pub entity: EntityKey,
    /// The entity's version at the check.
    pub version: u64,
    /// The error from `Entity::check`, or a note that it panicked.
    pub detail: String,
    /// The time at which this replica first found the violation, in milliseconds since the epoch.
    pub found_at_ms: u64,
}

#[derive(Default)]
pub struct Auditor {
    changed: Mutex<HashSet<EntityKey>>,
    frozen: Mutex<BTreeMap<EntityKey, Broken>>,
    /// Number of frozen entities. If it is 0, a command needs no further check.
    frozen_count: AtomicUsize,
    /// The position of the sweep: `None` before its first step.
    sweep: Mutex<Option<Scan>>,
}

impl Auditor {
    /// Queues changed entities for a check.
    pub(in crate::replica) fn note(&self, changed: impl IntoIterator<Item = EntityKey>) {
        let mut waiting = self.changed.lock();
        let room = CHANGED_MAX.saturating_sub(waiting.len());
        waiting.extend(changed.into_iter().take(room));
    }

    /// Forgets all results, because the state was replaced.
    pub fn forget(&self) {
        self.changed.lock().clear();
        self.frozen.lock().clear();
        self.frozen_count.store(0, Ordering::Release);
    }

    /// Checks a state before the entity decides on it. Returns `true` if the entity may decide.
    pub fn examine(&self, machine: &ShardMachine, key: &EntityKey, version: u64, state: &State) -> bool {
        let Some(entity_type) = machine.registry().entity_type(&key.entity_type) else { return true };
        let outcome = check(&**entity_type, state);
        let fine = outcome.is_ok();
        self.settle(machine.group().shard(), key, version, outcome);
        fine
    }

    /// True if the entity is listed as frozen. It does not check the state again.
    pub fn is_frozen(&self, key: &EntityKey) -> bool {
        self.frozen_count.load(Ordering::Acquire) > 0 && self.frozen.lock().contains_key(key)
    }

    /// Number of frozen entities.
    pub fn frozen_count(&self) -> usize {
        self.frozen_count.load(Ordering::Acquire)
    }

    /// The frozen entities, by key.
    pub fn frozen(&self) -> Vec<Broken> {
        self.frozen.lock().values().cloned().collect()
    }

    /// Checks up to `limit` changed entities.
    pub fn audit_changed(&self, machine: &ShardMachine, limit: usize) -> Result<(), Error> {
        let changed = self.take_changed(limit);
        changed.iter().try_for_each(|key| self.audit(machine, key))
    }

    /// Checks about `limit` stored entities, and remembers where to continue.
    pub fn audit_stored(&self, machine: &ShardMachine, limit: usize) -> Result<(), Error> {
        let (mut looked_at, mut bytes) = (0, 0);
        while looked_at < limit && bytes < SWEEP_BYTES_MAX {
            // The store may have to pass any number of deleted rows.
            let rows = hand_off(|| self.next_stored(machine))?;
            if rows.is_empty() {
                break;
            }
            looked_at += rows.len();
            bytes += rows.iter().map(|(_, record)| record.len()).sum::<usize>();
            rows.iter().filter_map(|(key, _)| keys::parse_entity(key)).try_for_each(|key| self.audit(machine, &key))?;
        }
        Ok(())
    }

    /// The next records of the sweep, in their stored form. None at its end, after which it begins again.
    fn next_stored(&self, machine: &ShardMachine) -> Result<Pairs, Error> {
        let stored = machine.look(|state| state.overlay.without_changes());
        let (first, end) = (RowKind::Entity.prefix(), RowKind::Entity.end());
        let mut sweep = self.sweep.lock();
        let scan = match &mut *sweep {
            Some(scan) => scan,
            None => sweep.insert(Scan::from(&random_key(&stored, RowKind::Entity, &mut rand::rng())?)),
        };
        let rows = scan.step(|start, limit| stored.scan_as_stored(start, end, limit))?;
        if rows.is_empty() {
            *scan = Scan::from(first);
        }
        Ok(rows)
    }

    fn audit(&self, machine: &ShardMachine, key: &EntityKey) -> Result<(), Error> {
        let Some(entity_type) = machine.registry().entity_type(&key.entity_type) else { return Ok(()) };
        let (needs_rebuild, outcome) = machine.look(|state| {
            state.entity_reader().with_entity_without_rebuild(key, |entity| {
                let state = entity.state.as_ref().filter(|_| entity.version > 0);
                let checked = state.map(|state| under_lock::run(Code::Check, key, || check(&**entity_type, state)));
                Ok((entity.needs_rebuild(), checked.map(|outcome| (entity.version, outcome))))
            })
        })?;
        if needs_rebuild {
            // Begins the rebuild, after which the entity is checked again.
            machine.needs_rebuild(key);
        }
        if let Some((version, outcome)) = outcome {
            self.settle(machine.group().shard(), key, version, outcome);
        }
        Ok(())
    }

    fn take_changed(&self, limit: usize) -> Vec<EntityKey> {
        let mut waiting = self.changed.lock();
        let taken: Vec<EntityKey> = waiting.iter().take(limit).cloned().collect();
        for key in &taken {
            waiting.remove(key);
        }
        taken
    }

    fn settle(&self, shard: ShardId, key: &EntityKey, version: u64, outcome: Result<(), String>) {
        let mut frozen = self.frozen.lock();
        match outcome {
            Ok(()) if frozen.is_empty() => return,
            Ok(()) => {
                if frozen.remove(key).is_some() {
                    tracing::info!(%shard, entity = %key, version, "an entity satisfies its invariants again and is no longer frozen");
                }
            }
            Err(detail) => {
                let known = frozen.contains_key(key);
                if !known {
                    metrics::counter!("quorate_invariant_violations_total", "invariant" => "conservation").increment(1);
                    tracing::error!(%shard, entity = %key, version, detail, "an entity violates an invariant; it is frozen");
                }
                if known || frozen.len() < FROZEN_MAX {
                    let found_at_ms = frozen.get(key).map_or_else(crate::clock::now_ms, |known| known.found_at_ms);
                    frozen.insert(key.clone(), Broken { entity: key.clone(), version, detail, found_at_ms });
                }
            }
        }
        self.frozen_count.store(frozen.len(), Ordering::Release);
    }
}

/// Checks a state's invariants. A panic in the check counts as a violation.
fn check(entity_type: &dyn EntityType, state: &State) -> Result<(), String> {
    let checked = guard("check", entity_type.name(), || entity_type.check(state));
    checked.unwrap_or_else(|_| Err("its check panicked".into()))
}

#[cfg(test)]
mod tests;
