//! The keys that have no field in [`Config`](super::Config). Programs build its structs, so those get no new fields.

use serde::Deserialize;

pub(crate) const OWNER_PRIORITY: &str = "node.owner_priority";

/// Further keys of the section `[node]`.
#[derive(Debug, Clone)]
pub(super) struct LaterNodeKeys {
    /// The reachable replica with the highest priority owns its shard. Give a distant node a lower one, such as 0. See
    /// docs/operate/deployment.md#distant-nodes.
    pub owner_priority: u32,
}

impl Default for LaterNodeKeys {
    fn default() -> Self {
        Self { owner_priority: 1 }
    }
}

impl LaterNodeKeys {
    /// Returns `None` for any other key.
    pub fn set(&mut self, key: &str, value: &serde_json::Value) -> Option<Result<(), String>> {
        let parsed = (key == OWNER_PRIORITY).then(|| u32::deserialize(value))?;
        Some(parsed.map(|priority| self.owner_priority = priority).map_err(|_| "not a whole number from 0".into()))
    }

    pub fn leaves(&self) -> [(String, serde_json::Value); 1] {
        [(OWNER_PRIORITY.into(), self.owner_priority.into())]
    }
}
