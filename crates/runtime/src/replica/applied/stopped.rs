//! Entities that an operator has stopped. They can be read, but accept no commands until they are resumed.
//!
//! The list is part of the applied state, so every owner knows it. Commands from other entities are refused, as by a
//! frozen entity: see [`crate::owner::retry_limit`].

use crate::replica::rows::{RowKind, keys, overlay::Overlay};
use bytes::Bytes;
use quorate_entity::EntityKey;
use quorate_storage::Error;
use std::collections::BTreeSet;

#[derive(Default)]
pub struct Stopped(BTreeSet<EntityKey>);

impl Stopped {
    pub(super) fn load(rows: &Overlay) -> Result<Self, Error> {
        let rows = rows.scan_all(RowKind::Stopped)?;
        Ok(Self(rows.iter().filter_map(|(key, _)| keys::parse_stopped(key)).collect()))
    }

    pub fn contains(&self, key: &EntityKey) -> bool {
        self.0.contains(key)
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn set(&mut self, rows: &mut Overlay, key: EntityKey, stopped: bool) {
        if stopped {
            rows.replicated().put(keys::stopped(&key), Bytes::new());
            self.0.insert(key);
        } else if self.0.remove(&key) {
            rows.replicated().delete(keys::stopped(&key));
        }
    }
}
