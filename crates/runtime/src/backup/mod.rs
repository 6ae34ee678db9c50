//! Backups of all shards at one moment, and restores.

mod annex;
mod cut;
mod download;
mod file;
mod format;
mod lineage;
pub mod pins;
mod restore;
pub mod restorer;
mod salvage;
mod settings;
#[cfg(test)]
mod size_tests;
#[cfg(test)]
mod tests;
pub mod waiting;

pub use cut::{Backup, BrokenOff, report_backup};
pub use file::{
    BackupHeader, BackupReader, BackupWriter, DamagedBackup, RawSection, SECTION_BYTES_MAX, Section, Sections, magic,
};
pub use format::STATE_FORMAT;
pub use lineage::Lineage;
pub use restore::{RestoreError, RestoredBackup, restore};
pub use salvage::{Coverage, Salvage, SalvageError, SalvagedShard};
pub use settings::{RestoredSettings, refresh_settings};

use crate::replica::transfer::backup::{BackupId, Origin, ShardHead};
