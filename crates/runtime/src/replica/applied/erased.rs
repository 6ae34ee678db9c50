//! Keeps the versions of an erased entity from its successor.
//!
//! VERSIONS-NEVER-REPEAT: a shard stores the highest erased version of each type, and new entities of the type begin
//! above it. It stores nothing for the erased entity itself, so its id is gone and the row does not grow.

use crate::replica::rows::{encode, keys, overlay::Overlay};
use quorate_entity::EntityKey;
use quorate_storage::Error;
use std::collections::BTreeMap;

pub(super) fn version(rows: &Overlay, entity_type: &str) -> Result<u64, Error> {
    Ok(versions(rows)?.get(entity_type).copied().unwrap_or(0))
}

/// Stores the version at which an entity is erased.
pub(super) fn note_version(rows: &mut Overlay, key: &EntityKey, version: u64) -> Result<(), Error> {
    let mut versions = versions(rows)?;
    if version > versions.get(&*key.entity_type).copied().unwrap_or(0) {
        versions.insert(key.entity_type.to_string(), version);
        rows.replicated().put(keys::ERASED_VERSIONS, encode(&versions)?);
    }
    Ok(())
}

fn versions(rows: &Overlay) -> Result<BTreeMap<String, u64>, Error> {
    Ok(rows.value(keys::ERASED_VERSIONS)?.unwrap_or_default())
}
