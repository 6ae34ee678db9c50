//! Backups of all shards at one moment, and restores.

pub mod pins;
pub mod restorer;
