//! The configuration keys that have no field in the released structs. Programs build those, so they cannot get one.
//!
//! A new key is a field here, with its default and its comment for the manual. The struct of a section `[name]` is called
//! `AddedName`.

use serde::{Deserialize, Deserializer, Serialize, de::Error as _};

/// The added keys, by section.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AddedKeys {
    /// The section `[node]`.
    pub node: AddedNode,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(default)]
pub struct AddedNode {
    /// The reachable replica with the highest priority owns its shard. Give a distant node a lower one, such as 0. See
    /// docs/operate/deployment.md#distant-nodes.
    #[serde(deserialize_with = "whole_number")]
    pub owner_priority: u32,
}

impl Default for AddedNode {
    fn default() -> Self {
        Self { owner_priority: 1 }
    }
}

fn whole_number<'de, D: Deserializer<'de>>(from: D) -> Result<u32, D::Error> {
    u32::deserialize(from).map_err(|_| D::Error::custom("not a whole number from 0"))
}
