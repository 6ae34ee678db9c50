//! The members of the cluster, and the placement of the shards.
//!
//! The catalog is a separate entity ([`Catalog`], id [`CATALOG_ID`]) in its own Raft group, so the member list and
//! the shard map change only through consensus. [`bootstrap`] forms one cluster from a seed list, in whatever order
//! the nodes start. [`Identity`] is the part that a node keeps on disk.
//!
//! A state machine of its own would need its own code for terms, snapshots and recovery.

mod agreements;
pub mod bootstrap;
mod builds;
mod callers;
mod choice;
mod entity;
mod identity;
mod layouts;
mod placement;
mod restored_settings;
mod shared_settings;
pub mod strangers;
mod tokens;
mod types;
mod upkeep;

pub use builds::{Build, Builds, DeclaredBuild, Forms};
pub use callers::Callers;
pub use choice::Choice;
pub use entity::{CATALOG_ID, Catalog, Command, Founding, Later, OLD_DIRECTORY_FIX, Rejection, Reply};
pub use identity::{Identity, LastStart, View, load_instance};
pub use layouts::{Layout, Layouts, MOVES_MAX, Move, MoveStep};
pub use placement::{affinity, plan};
pub use restored_settings::{RestoredChange, ShortFingerprints};
pub use shared_settings::{SettingDifference, SharedSettings};
pub use tokens::{KnownTokens, StoredToken, TokenChange, TokenEntry, TokenRefusal};
pub use types::{Incarnation, LogEnd, Member, Placement, Start};
pub use upkeep::{BackupFailure, CertificateEnds, CertificateKind, Report, StoreMark};
