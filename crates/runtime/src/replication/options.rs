//! Timing and bounds of replication.

use bytesize::ByteSize;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Timing and limits of the Raft groups on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Interval of an owner's heartbeats to its replicas.
    #[serde(with = "humantime_serde")]
    pub heartbeat: Duration,
    /// Minimum election timeout. A replica starts an election if it hears nothing from the owner for a random time
    /// between `election_min` and `election_max`.
    #[serde(with = "humantime_serde")]
    pub election_min: Duration,
    /// Maximum election timeout.
    #[serde(with = "humantime_serde")]
    pub election_max: Duration,
    /// Lets an owner answer linearizable reads without asking its replicas, for `election_max` after a majority of them
    /// has last answered it. Reads can be stale if the owner's clock stops or runs slow, for example when its virtual
    /// machine is suspended or migrated. With this option, a restarted node takes part in elections only after
    /// `election_max`.
    pub leader_leases: bool,
    /// Memory for recent entries, per group. Older entries are read from the journal.
    pub log_cache: ByteSize,
    /// Maximum number of entries that a group keeps behind a checkpoint, for replicas that were down. Usually the
    /// journal keeps fewer (`storage.journal_kept`). A replica that needs older entries gets a snapshot.
    pub entries_kept: u64,
    /// Maximum size of the entries in one append request.
    pub append_bytes_max: ByteSize,
    /// Size of a snapshot chunk.
    pub snapshot_chunk: ByteSize,
    /// The transfer of a snapshot is given up when its receiver has not answered for this long.
    #[serde(with = "humantime_serde")]
    pub snapshot_timeout: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(200),
            election_min: Duration::from_millis(600),
            election_max: Duration::from_millis(800),
            leader_leases: false,
            log_cache: ByteSize::mib(1),
            entries_kept: 1 << 18,
            append_bytes_max: ByteSize::kib(512),
            snapshot_chunk: ByteSize::kib(128),
            snapshot_timeout: Duration::from_secs(120),
        }
    }
}
