//! The interface for the conversion of backups of format 1. The package `quorate` has the conversion itself.

use super::{Pairs, ShardHead};
use crate::replica::Registry;

/// The contents of a whole backup.
pub struct Unpacked {
    /// The time of the backup, in milliseconds since the epoch.
    pub taken_at_ms: u64,
    /// All shards, starting with 0.
    pub shards: Vec<(ShardHead, Pairs)>,
}

/// Converts a backup of format 1 to the present format, or names what it cannot convert.
///
/// Any shard of the result may have an entity's pairs, with its history before its record. The result has no tells that
/// their receivers already have.
pub type Convert = fn(&Registry, Unpacked) -> Result<Unpacked, String>;
