//! Keeps the timers and the versions of an erased entity from its successor.
//!
//! VERSIONS-NEVER-REPEAT: a shard stores the highest erased version of each type, and new entities of the type begin
//! above it. It stores nothing for the erased entity itself, so its id is gone and the row does not grow.

use crate::replica::{
    applied::{AppliedState, Timers},
    rows::{encode, keys},
};
use quorate_entity::EntityKey;
use quorate_storage::Error;
use std::collections::BTreeMap;

impl AppliedState {
    /// The highest version that an erased entity of this type has had; 0 if there is none.
    pub(crate) fn erased_version(&self, entity_type: &str) -> Result<u64, Error> {
        Ok(self.erased_versions()?.get(entity_type).copied().unwrap_or(0))
    }

    /// Cancels the timers of an entity that is erased at this version, and stores the version.
    pub(in crate::replica) fn retire(&mut self, key: &EntityKey, version: u64) -> Result<(), Error> {
        Timers::cancel_all(&mut self.overlay, key)?;
        let mut versions = self.erased_versions()?;
        if version > versions.get(&*key.entity_type).copied().unwrap_or(0) {
            versions.insert(key.entity_type.to_string(), version);
            self.overlay.replicated().put(keys::ERASED_VERSIONS, encode(&versions)?);
        }
        Ok(())
    }

    fn erased_versions(&self) -> Result<BTreeMap<String, u64>, Error> {
        Ok(self.overlay.value(keys::ERASED_VERSIONS)?.unwrap_or_default())
    }
}
