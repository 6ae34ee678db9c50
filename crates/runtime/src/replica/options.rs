//! Bounds and timing of shards.

use bytesize::ByteSize;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Limits and timeouts of shards: the configuration section `shard`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Time limit of a command or a linearizable read. After it the caller gets an error.
    #[serde(with = "humantime_serde")]
    pub command_timeout: Duration,
    /// Maximum number of client commands in progress per shard. Further ones are answered `overloaded`.
    pub commands_in_flight: usize,
    /// Maximum number of commands in progress per entity. Further ones are answered `overloaded`.
    pub commands_per_entity: usize,
    /// Maximum number of entity actors per shard. If there are more, idle ones are passivated, least recently used
    /// first.
    pub active_entities: usize,
    /// An entity actor that was idle for this long is passivated.
    #[serde(with = "humantime_serde")]
    pub idle_timeout: Duration,
    /// Maximum number of effects that wait for delivery per shard. If there are more, client commands are answered
    /// `overloaded`.
    pub outbox: usize,
    /// Maximum number of these effects that one client's command led to. If there are more, commands that would add
    /// more than one effect to them wait.
    pub outbox_per_cause: usize,
    /// Maximum length of a chain of tells that one client's command leads to. The next tell becomes a dead letter.
    pub chain_max: u32,
    /// Maximum number of tells in progress per shard.
    pub tells_in_flight: usize,
    /// Maximum number of concurrent task attempts per handler on this node, unless its queue sets another limit.
    pub tasks_in_flight: usize,
    /// An effect that its receiver refuses (its type is unknown, it fails each time, it cannot be decoded) becomes a
    /// dead letter after this many attempts,
    pub refusals_max: u32,
    /// and not before this time has passed since the first attempt.
    #[serde(with = "humantime_serde")]
    pub refusals_for: Duration,
    /// Maximum number of changes in one log entry,
    pub pack_count: usize,
    /// and their maximum size.
    pub pack_bytes: ByteSize,
    /// Maximum number of log entries in progress per shard. Further changes are collected for the next entry.
    pub entries_in_flight: usize,
    /// Maximum number of cached entities per shard. A large one counts once more for each 4 KiB of its stored state.
    pub entities_cached: usize,
    /// A checkpoint is taken after this many changed bytes,
    pub checkpoint_bytes: ByteSize,
    /// or this long after a change.
    #[serde(with = "humantime_serde")]
    pub checkpoint_interval: Duration,
    /// Minimum time for which idempotency keys are kept.
    #[serde(with = "humantime_serde")]
    pub idempotency_retention: Duration,
    /// Number of a shard's latest log entries whose receipts can be checked. Rounded up to a multiple of 64.
    pub receipts_kept: u64,
    /// Interval at which this node checks its applied state and compares it with its peers; 0s: never.
    #[serde(with = "humantime_serde")]
    pub audit_interval: Duration,
}

/// The memory that one of `entities_cached` stands for.
pub(crate) const ENTITY_BYTES: usize = 4 << 10;

/// From this size on, commands and states are counted by their bytes, and not only by their number.
pub(crate) const LARGE_BYTES: usize = 16 << 10;

/// Maximum size of the changes that wait for a checkpoint, as a multiple of `checkpoint_bytes`.
const DIRTY_FACTOR: u64 = 64;

impl Options {
    /// Maximum size of the changes that wait for a checkpoint. If there are more, client commands are refused.
    pub fn dirty_bytes_max(&self) -> usize {
        usize::try_from(self.checkpoint_bytes.as_u64() * DIRTY_FACTOR).unwrap_or(usize::MAX)
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            command_timeout: Duration::from_millis(2500),
            commands_in_flight: 4096,
            commands_per_entity: 2048,
            active_entities: 10_000,
            idle_timeout: Duration::from_secs(5),
            outbox: 50_000,
            outbox_per_cause: 5_000,
            chain_max: 1_000,
            tells_in_flight: 1024,
            tasks_in_flight: 1024,
            refusals_max: 100,
            refusals_for: Duration::from_secs(15 * 60),
            pack_count: 512,
            pack_bytes: ByteSize::kib(48),
            entries_in_flight: 1,
            entities_cached: 2_000,
            checkpoint_bytes: ByteSize::kib(512),
            checkpoint_interval: Duration::from_secs(30),
            idempotency_retention: Duration::from_secs(24 * 3600),
            receipts_kept: 1 << 20,
            audit_interval: Duration::from_secs(1),
        }
    }
}
