//! Bounds and timing of shards.

use bytesize::ByteSize;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Limits and timeouts of shards: the configuration section `shard`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The time for which a node tries a linearizable read, a list, or a command that a Rust program sends through the
    /// library. The caller then gets an error. Writes over HTTP use `http.write_timeout` instead.
    /// A switch to more shards extends this time.
    #[serde(with = "humantime_serde")]
    pub command_timeout: Duration,
    /// The maximum number of clients' commands in progress per shard. Further ones get 429 `overloaded`.
    pub commands_in_flight: usize,
    /// The maximum number of commands in progress per entity. Further ones get 429 `overloaded`.
    pub commands_per_entity: usize,
    /// The maximum number of active entities per shard. An entity becomes active when it gets a command, and then takes
    /// about 10 KiB of memory. At the limit, the idle entity that was used least recently is deactivated. Its state
    /// stays stored.
    pub active_entities: usize,
    /// An active entity is deactivated when it has been idle for this long.
    #[serde(with = "humantime_serde")]
    pub idle_timeout: Duration,
    /// The maximum number of effects (jobs, and commands to other entities) that wait for delivery per shard. At the
    /// limit, clients' commands get 429 `overloaded`.
    pub outbox: usize,
    /// The maximum number of waiting effects per shard that result from one command of a client. At the limit, a
    /// command that would add more than one effect to them waits. See
    /// docs/operate/operations.md#an-entity-that-floods-the-others.
    pub outbox_per_cause: usize,
    /// The maximum length of a chain of tells that one command of a client starts. A tell is a command from one entity
    /// to another. A tell beyond the limit becomes a dead letter.
    pub chain_max: u32,
    /// The maximum number of tells that one shard delivers at a time.
    pub tells_in_flight: usize,
    /// The maximum number of jobs (`Effect::job`) that this node runs at a time for each handler. A handler can set a
    /// limit of its own. This key does not affect the tasks of queues.
    pub tasks_in_flight: usize,
    /// An effect that its receiver refuses becomes a dead letter after this many attempts, but not before
    /// `refusals_for` has passed. A receiver refuses an effect if, for example, its type is unknown, its code fails, or
    /// it cannot decode the effect.
    pub refusals_max: u32,
    /// The minimum time from the first attempt to deliver a refused effect until it becomes a dead letter.
    #[serde(with = "humantime_serde")]
    pub refusals_for: Duration,
    /// The maximum number of changes in one entry of the Raft log.
    pub pack_count: usize,
    /// The maximum size of the changes that are packed together into one entry of the Raft log.
    pub pack_bytes: ByteSize,
    /// The maximum number of log entries that one shard replicates at a time. Further changes are collected for the
    /// next entry. That also happens while an entry with more than 8 changes is in progress.
    pub entries_in_flight: usize,
    /// The maximum number of entities per shard whose state is cached in memory. A large entity counts once more for
    /// each 4 KiB of its stored state.
    pub entities_cached: usize,
    /// A shard writes its changes to the state store (a checkpoint) when they reach this size. If 64 times this size is
    /// waiting for a checkpoint, clients' commands get 429 `overloaded`.
    pub checkpoint_bytes: ByteSize,
    /// The longest time from a change until the shard starts a checkpoint.
    #[serde(with = "humantime_serde")]
    pub checkpoint_interval: Duration,
    /// The time for which the response to a request is kept under its idempotency key. The cluster keeps it for one
    /// more minute, because clocks differ.
    #[serde(with = "humantime_serde")]
    pub idempotency_retention: Duration,
    /// The number of a shard's latest log entries whose receipts `quorate verify` can check. Each takes 7 to 9 bytes.
    /// The number is rounded up to a multiple of 64.
    pub receipts_kept: u64,
    /// The interval at which this node checks the state of its replicas, and compares it with that on the other nodes.
    /// `0s` turns this off. See docs/reference/guarantees.md#finding-a-wrong-replica.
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
    /// Size of the changes after which a checkpoint is due.
    pub(crate) fn checkpoint_bytes(&self) -> usize {
        usize::try_from(self.checkpoint_bytes.as_u64()).unwrap_or(usize::MAX)
    }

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
            entries_in_flight: 4,
            entities_cached: 2_000,
            checkpoint_bytes: ByteSize::kib(512),
            checkpoint_interval: Duration::from_secs(30),
            idempotency_retention: Duration::from_secs(24 * 3600),
            receipts_kept: 1 << 20,
            audit_interval: Duration::from_secs(1),
        }
    }
}
