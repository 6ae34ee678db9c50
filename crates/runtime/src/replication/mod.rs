//! Replication: one Raft group per shard and one for the catalog.
//!
//! This is the only module that uses openraft. A [`Group`] accepts opaque commands and reports when they are
//! committed and applied. A [`Machine`] applies them. [`quorate_storage`] makes entries and votes durable
//! (ACK-IS-QUORUM-DURABLE: openraft counts this node only after the journal's `done`, which comes after the fsync).
//!
//! ```text
//! Group::propose ─▶ openraft ─▶ log_store ─▶ storage journal (shared by all groups of the node)
//!                      │  └────▶ network ─▶ transport (shared by all groups of the node)
//!                      ▼ committed
//!                  state_machine ─▶ Machine::apply ─▶ replies
//! ```

mod append;
pub(crate) mod capacity;
mod catch_up;
mod compaction;
mod elections;
pub(crate) mod emptied;
pub(crate) mod founding;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
pub(crate) mod group;
pub(crate) mod heartbeats;
mod leadership;
pub(crate) mod log_store;
pub(crate) mod machine;
mod messages;
pub(crate) mod network;
pub(crate) mod options;
mod pacing;
mod pipeline;
mod proposal;
pub(crate) mod quiet;
pub(crate) mod read_barrier;
pub(crate) mod replicas;
mod rest;
mod stalls;
pub(crate) mod state_machine;
mod step_size;
#[cfg(test)]
mod tests;
pub(crate) mod transfer;
pub(crate) mod types;

pub use capacity::Capacity;
pub use group::{Group, Lag, ReadError};
pub use leadership::Leadership;
pub use log_store::log_end;
pub use machine::{Applied, CommittedEntry, EntryKind, Machine, Position, RowSum, SnapshotSink, SnapshotSource};
pub use network::{PeerClient, RpcKind, Service, parse_raft};
pub use options::Options;
pub use proposal::{ProposeError, Proposed};
pub(crate) use read_barrier::Confirmation;
pub use replicas::tidy_closed;

/// First byte of every command for [`Group::propose`]. It distinguishes commands from blank and membership entries.
/// The command itself carries it, so entries are stored and sent without being copied or wrapped.
pub const COMMAND_TAG: u8 = 1;
