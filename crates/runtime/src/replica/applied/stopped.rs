//! Entities that an operator has stopped. They can be read, but accept no commands until they are resumed.
//!
//! The list is part of the applied state, so every owner knows it. Commands from other entities are refused, as by a
//! frozen entity: see [`crate::owner::retry_limit`].

use super::AppliedState;
use crate::replica::{
    entry::KeyedAnswer,
    rows::{RowKind, keys},
};
use bytes::Bytes;
use quorate_entity::EntityKey;
use quorate_storage::Error;

impl AppliedState {
    pub fn load_stopped(&mut self) -> Result<(), Error> {
        let rows = self.overlay.scan_all(RowKind::Stopped)?;
        self.stopped = rows.iter().filter_map(|(key, _)| keys::parse_stopped(key)).collect();
        Ok(())
    }

    pub fn set_stopped(&mut self, key: EntityKey, stopped: bool, answer: Option<KeyedAnswer>) -> Result<(), Error> {
        if let Some(answer) = answer
            // Keep the entity's own answers.
            && self.answer(&key, &answer.idempotency_key)?.is_none()
        {
            self.keep_answer(&key, answer)?;
        }
        if stopped {
            self.overlay.replicated().put(keys::stopped(&key), Bytes::new());
            self.stopped.insert(key);
        } else if self.stopped.remove(&key) {
            self.overlay.replicated().delete(keys::stopped(&key));
        }
        Ok(())
    }
}
