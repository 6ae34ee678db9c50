//! Checksums over all rows of a replica at one log entry.
//!
//! The running hash covers what a replica has written. A digest covers what it has now, so it also shows rows that were
//! lost or changed afterwards.
//!
//! A replica with a state that does not follow from its events agrees with no other replica on its derived rows. So two
//! replicas with the same mistake cannot outvote the right one.

mod replay;

use crate::{
    replica::{
        applied::AppliedState,
        lists,
        registry::Registry,
        rows::{
            InDigest, RowKind, decode, encode, is_wrong_row, keys,
            overlay::Overlay,
            scan::{RowHasher, Scan},
        },
    },
    replication::RowSum,
};
use quorate_entity::{NodeId, Versioned};
use quorate_storage::Error;
use replay::Replays;
use serde::{Deserialize, Serialize};
use std::{
    hash::{BuildHasher, RandomState},
    io::Read as _,
    sync::{Arc, LazyLock},
};

/// The bytes at the beginning of an executable that have its layout and its build id.
const HEADER_BYTES: u64 = 4096;

/// Tells executables apart. If this one cannot be read, it is like no other.
pub static EXECUTABLE: LazyLock<u64> =
    LazyLock::new(|| executable().unwrap_or_else(|_| RandomState::new().hash_one(0)));

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// The last applied entry.
    pub index: u64,
    /// The rows that follow from the log alone.
    pub rows: RowSum,
    /// `None` if a state or a list waits for its rebuild.
    pub derived: Option<Derived>,
    /// The end of the scan, in milliseconds since the epoch.
    pub at_ms: u64,
}

/// The checksum over states, lists and indexes. The app's code computes those, so only one build agrees on them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Derived {
    pub build: u64,
    pub checksum: u64,
}

/// Computes a digest in steps. Entries that are applied meanwhile do not change it.
pub struct DigestScan {
    pub index: u64,
    /// The node of the replica. It makes the checksum of wrong states unique.
    pub node: NodeId,
    replays: Replays,
    /// False while a resharding fills the shard. An entity's events then arrive apart from its state.
    has_whole_entities: bool,
    rows: Overlay,
    scan: Scan,
    registry: Arc<Registry>,
    lists: lists::Versions,
    shared: RowHasher,
    derived: Option<RowHasher>,
}

impl DigestScan {
    pub fn of(state: &mut AppliedState) -> Result<Self, Error> {
        state.settle()?;
        let (meta, registry, lists) =
            (&state.meta, state.registry.clone(), state.entities.complete_lists(&state.lists));
        let mut shared = RowHasher::default();
        shared.add(keys::META, &encode(&(meta.next_effect, meta.next_timer, meta.proposal))?);
        shared.add(keys::RUNNING_HASH, &state.overlay.running_hash.saved().hash);
        let has_lists = registry.entity_types().all(|of| of.lists_version() == 0 || lists.contains_key(of.name()));
        let (index, derived) = (meta.progress.position.map_or(0, |at| at.index), has_lists.then(RowHasher::default));
        Ok(Self {
            index,
            node: NodeId(0),
            replays: Replays::default(),
            has_whole_entities: state.moving.last_chunk().is_none(),
            rows: state.overlay.pin(),
            scan: Scan::from(&[]),
            registry,
            lists,
            shared,
            derived,
        })
    }

    pub fn rows(&self) -> &Overlay {
        &self.rows
    }

    /// Reads some rows. Returns the digest after the last of them.
    pub fn step(&mut self) -> Result<Option<Digest>, Error> {
        if !self.replays.is_done() {
            return self.replays.step(&self.rows).map(|()| None);
        }
        match self.scan.step(|start, limit| self.rows.scan(start, keys::END, limit)) {
            Ok(rows) if rows.is_empty() => {}
            Ok(rows) => {
                rows.iter().for_each(|(key, value)| self.add(key, value));
                return Ok(None);
            }
            // The checksum then differs from that of a sound replica.
            Err(error) if is_wrong_row(&error) => self.shared.add(&[], error.to_string().as_bytes()),
            Err(error) => return Err(error),
        }
        if let Some(entity) = &self.replays.wrong {
            tracing::error!(
                %entity,
                "a stored state does not follow from its events; raise `STATE_VERSION` if `evolve` has changed, and \
                 make sure that it is pure"
            );
            self.derived.iter_mut().for_each(|derived| derived.add(&[], &self.node.0.to_le_bytes()));
        }
        let derived = self.derived.as_ref().map(|hasher| Derived { build: self.build(), checksum: hasher.checksum() });
        Ok(Some(Digest { index: self.index, rows: self.shared.sum(), derived, at_ms: crate::clock::now_ms() }))
    }

    fn add(&mut self, key: &[u8], value: &[u8]) {
        match RowKind::of(key).map_or(InDigest::Shared, RowKind::in_digest) {
            InDigest::Shared => self.shared.add(key, value),
            InDigest::Record => self.add_entity(key, value),
            InDigest::Derived if RowKind::List.has(key) && self.is_left_over(key) => {}
            InDigest::Derived => self.derived.iter_mut().for_each(|derived| derived.add(key, value)),
            InDigest::Ignored => {}
        }
    }

    /// True for a row of a list that this build does not read.
    fn is_left_over(&self, key: &[u8]) -> bool {
        keys::parse_type(key).is_none_or(|name| !self.lists.contains_key(name)) || self.is_counted_only(key)
    }

    /// True for a row of a list that has only counts now. Each replica has kept those from before its own upgrade.
    fn is_counted_only(&self, key: &[u8]) -> bool {
        let entity_type = keys::parse_type(key).filter(|_| keys::is_in_counted_list(key));
        entity_type.and_then(|name| self.registry.entity_type(name)).is_some_and(|known| known.is_plain_value())
    }

    fn add_entity(&mut self, key: &[u8], record: &[u8]) {
        let Ok((version, forgotten, at_ms, state)) = decode::<(u64, u64, u64, Option<Versioned>)>(record) else {
            return self.shared.add(key, record);
        };
        self.shared.add(key, [version, forgotten, at_ms].map(u64::to_le_bytes).as_flattened());
        let entity_type = keys::parse_type(key).and_then(|name| self.registry.entity_type(name));
        let (Some(entity_type), Some(derived)) = (entity_type, &mut self.derived) else { return };
        // An earlier build may have written the state, on each replica at another time.
        let loaded = state.and_then(|state| entity_type.load(&state).ok()?);
        let saved = loaded.as_ref().and_then(|state| entity_type.save(state).ok());
        let (Some(loaded), Some(saved)) = (loaded, saved) else {
            self.derived = None;
            return;
        };
        derived.add(key, &sum_in_any_order(&saved.bytes).to_le_bytes());
        if self.has_whole_entities
            && let Some(entity) = keys::parse_entity(key)
        {
            self.replays.add(entity, entity_type, version, loaded);
        }
    }

    /// Names the code that derives the rows.
    fn build(&self) -> u64 {
        let mut names: Vec<_> = self.registry.entity_types().map(|of| of.name()).collect();
        names.sort_unstable();
        let mut hasher = RowHasher::default();
        hasher.add(&EXECUTABLE.to_le_bytes(), self.registry.app_version().unwrap_or_default().as_bytes());
        names.iter().for_each(|name| hasher.add(name.as_bytes(), &[]));
        hasher.checksum()
    }
}

/// A sum that does not depend on the order of the bytes, because a `HashMap` encodes its entries in any order.
fn sum_in_any_order(bytes: &[u8]) -> u64 {
    let mixed = |byte: &u8| {
        let spread = (u64::from(*byte) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (spread ^ (spread >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9)
    };
    bytes.iter().map(mixed).fold(0, u64::wrapping_add)
}

fn executable() -> std::io::Result<u64> {
    // On Linux this is the running file, even if a newer one has taken its path.
    let file = std::fs::File::open("/proc/self/exe").or_else(|_| std::fs::File::open(std::env::current_exe()?))?;
    let (mut header, mut hasher) = (Vec::new(), RowHasher::default());
    (&file).take(HEADER_BYTES).read_to_end(&mut header)?;
    hasher.add(&header, &file.metadata()?.len().to_le_bytes());
    Ok(hasher.checksum())
}

#[cfg(test)]
mod tests;
