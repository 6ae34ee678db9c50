//! Timing and bounds of replication.

use bytesize::ByteSize;
use openraft::{Config, SnapshotPolicy};
use quorate_entity::GroupId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Timing and limits of the Raft groups on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The interval at which the owner of a shard (its Raft leader) sends heartbeats to the other replicas. Idle shards
    /// share one heartbeat per peer, unless `leader_leases` is on.
    #[serde(with = "humantime_serde")]
    pub heartbeat: Duration,
    /// A replica starts an election if it hears nothing from the owner for a random time between `election_min` and
    /// `election_max`. This key must be at least three times `heartbeat`.
    #[serde(with = "humantime_serde")]
    pub election_min: Duration,
    /// The upper end of the random time before an election. It must be greater than `election_min`.
    #[serde(with = "humantime_serde")]
    pub election_max: Duration,
    /// Lets an owner serve linearizable reads without asking the other replicas, for up to `election_max` after a
    /// majority of them last responded. **Reads can then be stale if the owner's clock stops or runs slow**, for
    /// example when its virtual machine is suspended or migrated.
    pub leader_leases: bool,
    /// The memory for the recent log entries of each shard. Older entries are read from the journal.
    pub log_cache: ByteSize,
    /// The maximum number of log entries from before its last checkpoint that a shard keeps, so that replicas that were
    /// down can catch up. Usually `storage.journal_kept` is reached first. A replica that needs older entries gets a
    /// snapshot, which is a copy of the whole shard. Unless you lower this key, a shard may keep more entries while a
    /// replica needs them. See docs/operate/operations.md#nodes-that-were-away.
    pub entries_kept: u64,
    /// The maximum size of the log entries that an owner sends to a replica in one request.
    pub append_bytes_max: ByteSize,
    /// The size of the chunks in which a snapshot is read and stored, at most 4 MiB. A chunk below 1 MiB is written to
    /// the disk several times.
    pub snapshot_chunk: ByteSize,
    /// An owner gives up the transfer of a snapshot if the receiver has not responded for this long.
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
            snapshot_chunk: ByteSize::mib(4),
            snapshot_timeout: Duration::from_secs(120),
        }
    }
}

/// Openraft's configuration for a group.
pub(super) fn raft_config(id: GroupId, options: &Options) -> Result<Config, String> {
    let millis = |d: Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
    let config = Config {
        cluster_name: format!("group {}", id.0),
        heartbeat_interval: millis(options.heartbeat),
        election_timeout_min: millis(options.election_min),
        election_timeout_max: millis(options.election_max),
        // The shard decides when to checkpoint: it knows how much memory that would free.
        snapshot_policy: SnapshotPolicy::Never,
        // `Group::trim_log` decides, because it knows which entries the receivers of snapshots need.
        max_in_snapshot_log_to_keep: u64::MAX,
        install_snapshot_timeout: millis(options.snapshot_timeout),
        max_payload_entries: 256,
        // A replica asks before it raises its term, so a broken link can start an election without harm.
        enable_pre_vote: Some(true),
        // A restarted leader starts over in a new term, so that no entity actor spans a restart.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    config.validate().map_err(|e| e.to_string())
}
