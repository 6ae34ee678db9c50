//! Ids of shards, Raft groups, nodes and clusters.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A part of the cluster's entities, which one Raft group stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ShardId(pub u16);

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl ShardId {
    /// The shard, out of `shards`, of entities with this [`Entity::placement`](crate::Entity::placement).
    pub fn of(placement: &str, shards: u16) -> Self {
        let hash = blake3::hash(placement.as_bytes());
        let mut first = [0; 8];
        first.copy_from_slice(&hash.as_bytes()[..8]);
        Self((u64::from_le_bytes(first) % u64::from(shards.max(1))) as u16)
    }
}

/// Number of a Raft group: [`GroupId::CATALOG`], or a shard's number plus 1,024 times the number of its layout.
///
/// A *layout* is one complete set of shards. A cluster begins with layout 0, and gets another one each time that it grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(pub u16);

impl GroupId {
    /// The group that stores the cluster's members and the placement of its shards.
    pub const CATALOG: GroupId = GroupId(u16::MAX);

    /// Maximum number of shards in a layout.
    pub const SHARDS_MAX: u16 = 1024;

    /// The group's shard. The catalog keeps its own number.
    pub fn shard(self) -> ShardId {
        ShardId(if self == Self::CATALOG { self.0 } else { self.0 % Self::SHARDS_MAX })
    }

    /// The number of the group's layout; `None` for the catalog.
    pub fn layout(self) -> Option<u16> {
        (self != Self::CATALOG).then_some(self.0 / Self::SHARDS_MAX)
    }
}

/// A node's number in its cluster. The catalog assigns it and never reuses it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// 128 random bits, chosen when the cluster is created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(value_type = String))]
pub struct ClusterId(#[serde(with = "bits128")] pub u128);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// 128 random bits, chosen when a data directory is first used. They distinguish a node from another node of the same
/// name, and from the same node with an emptied disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct InstanceId(#[serde(with = "bits128")] pub u128);

impl fmt::Display for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Serializes 128 bits: as 32 hexadecimal digits in text formats (a JSON number cannot hold them), as a number in
/// binary formats.
pub mod bits128 {
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

    /// Writes 32 hexadecimal digits in a text format, and a number in a binary format.
    pub fn serialize<S: Serializer>(bits: &u128, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(&format_args!("{bits:032x}"))
        } else {
            bits.serialize(serializer)
        }
    }

    /// Reads exactly 32 hexadecimal digits in a text format, and a number in a binary format.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u128, D::Error> {
        if !deserializer.is_human_readable() {
            return u128::deserialize(deserializer);
        }
        let text = String::deserialize(deserializer)?;
        match u128::from_str_radix(&text, 16) {
            Ok(bits) if text.len() == 32 => Ok(bits),
            _ => Err(D::Error::custom("expected 32 hexadecimal digits")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    #[test]
    fn a_cluster_id_is_hexadecimal_in_json_and_a_number_in_bytes() {
        let id = ClusterId(u128::MAX - 1);
        let json = serde_json::to_value(id).expect("JSON");
        assert_eq!(json, "fffffffffffffffffffffffffffffffe");
        assert_eq!(serde_json::from_value::<ClusterId>(json).expect("reads"), id);
        let bytes = wire::encode("id", &id).expect("encodes");
        assert_eq!(bytes, wire::encode("id", &id.0).expect("encodes"));
        assert_eq!(wire::decode::<ClusterId>("id", &bytes), Ok(id));
        assert!(serde_json::from_str::<ClusterId>("\"+f\"").is_err());
    }

    #[test]
    fn the_shard_of_a_placement_never_changes() {
        // Existing clusters depend on these numbers.
        assert_eq!((ShardId::of("ord_1", 16), ShardId::of("ord_1", 1)), (ShardId(8), ShardId(0)));
    }
}
