//! Backups: the state of all shards at one moment, in one file, and its restoration. See
//! docs/internals/design.md#backups.

pub use crate::{
    backup::{
        Backup, BackupHeader, BackupReader, BackupWriter, BrokenOff, Coverage, DamagedBackup, Lineage, RawSection,
        RestoreError, RestoredBackup, SECTION_BYTES_MAX, STATE_FORMAT, Salvage, SalvageError, SalvagedShard, Section,
        Sections, magic,
    },
    replica::transfer::backup::{BackupId, Origin, ShardHead, Sum, TypeVersions},
};
