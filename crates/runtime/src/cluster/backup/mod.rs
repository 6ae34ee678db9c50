//! Backups: the state of all shards at one moment, in one file, and its restoration. See
//! docs/internals/design.md#backups.

mod annex;
mod cut;
mod download;
mod file;
mod format;
mod lineage;
mod restore;
mod salvage;
mod settings;
#[cfg(test)]
mod size_tests;
mod suspension;
#[cfg(test)]
mod tests;
mod waiting;

use super::Cluster;
use crate::{request::Unavailable, routing::Router};
use quorate_entity::ShardId;

pub use crate::replica::transfer::backup::{BackupId, Origin, ShardHead, Sum, TypeVersions};
pub use cut::{Backup, BrokenOff};
pub use file::{
    BackupHeader, BackupReader, BackupWriter, DamagedBackup, RawSection, SECTION_BYTES_MAX, Section, Sections, magic,
};
pub use format::STATE_FORMAT;
pub use lineage::Lineage;
pub use restore::{RestoreError, RestoredBackup};
pub use salvage::{Coverage, Salvage, SalvageError, SalvagedShard};
pub(super) use waiting::is_restore_awaited;

impl Cluster {
    /// The router to all shards, once this node knows their number.
    pub(super) async fn founded_way(&self) -> Result<Router, Unavailable> {
        let (router, _) = self.way().await?;
        match router.shards() {
            0 => Err(Unavailable::NoQuorum { shard: ShardId(0) }),
            _ => Ok(router),
        }
    }
}
