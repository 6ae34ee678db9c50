//! Copies a shard's rows: into a backup, to the shards of a resharding, or to another replica.

pub mod backup;
pub mod moving;
pub mod snapshot;
