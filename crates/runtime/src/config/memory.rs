//! Divides `node.memory_max` among the caches and buffers of a node.
//!
//! The program, its threads and its links get a fixed amount. The rest is divided in sixteenths. A share replaces the
//! default of an option, so an option with another value keeps it. Only the cache of state grows beyond its default.

use super::Config;
use crate::{replica, replication};
use bytesize::ByteSize;
use quorate_net::Invalid;
use std::time::Duration;

const PROGRAM_BYTES: u64 = 64 << 20;
const BYTES_MIN: u64 = 256 << 20;
const SHARD_BYTES_MIN: u64 = 512 << 10;

const PARTS: u64 = 16;
const CACHE_PARTS: u64 = 4;
const SHARDS_PARTS: u64 = 4;
const BODIES_PARTS: u64 = 3;
const CONNECTIONS_PARTS: u64 = 2;
const IMPORTS_PARTS: u64 = 1;
const WRITE_QUEUES_PARTS: u64 = 1;
const JOURNAL_INDEX_PARTS: u64 = 1;

/// The memory of a connection with its buffers and a request in progress.
const CONNECTION_BYTES: u64 = 32 << 10;
/// The journal is at least this many times as large as its index in memory.
const JOURNAL_PER_INDEX: u64 = 2;
/// The tasks of a batch are active at the same time, and must not be refused.
const ACTIVE_ENTITIES_MIN: usize = 2048;
/// With this idle time, the number of active entities follows from the node's rate and not from its number of shards.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The shares of `node.memory_max`.
#[derive(Debug, Clone, Copy)]
pub struct MemoryShares {
    part_bytes: u64,
}

impl MemoryShares {
    /// Memory for the bodies of all requests. The work on requests takes as much again.
    pub fn bodies(self) -> ByteSize {
        ByteSize::b(self.part_bytes * BODIES_PARTS / 2)
    }

    /// Maximum size of a file to import. All imports together take twice that.
    pub fn import(self) -> ByteSize {
        ByteSize::b(self.part_bytes * IMPORTS_PARTS / 2)
    }

    /// Maximum number of connections.
    pub fn connections(self) -> usize {
        count(self.part_bytes * CONNECTIONS_PARTS / CONNECTION_BYTES)
    }

    /// Lowers an option to its share, if it has its default value.
    pub fn lower<T: Ord + Copy>(option: &mut T, default: T, share: T) {
        if *option == default {
            *option = default.min(share);
        }
    }

    /// Memory for one replica. A node may hold a replica of every shard.
    fn shard_bytes(self, shards: u16) -> u64 {
        (self.part_bytes * SHARDS_PARTS / u64::from(shards.max(1))).max(SHARD_BYTES_MIN)
    }
}

impl Config {
    /// The shares of `node.memory_max`; `None` if it is unset.
    #[must_use]
    pub fn memory_shares(&self) -> Option<MemoryShares> {
        let bytes = self.node.memory_max?.as_u64().max(BYTES_MIN);
        Some(MemoryShares { part_bytes: (bytes - PROGRAM_BYTES) / PARTS })
    }

    /// The problem, if `node.memory_max` is too small for a cluster with this many shards.
    pub(crate) fn memory_problem(&self, shards: u16) -> Option<Invalid> {
        let needed = memory_needed(shards);
        (self.node.memory_max?.as_u64() < needed).then(|| {
            let what = format!("too little memory for a node of a cluster with {shards} shards");
            Invalid::new(&["node.memory_max"], what, format!("choose at least {}MiB", needed >> 20))
        })
    }

    /// Gives the options of the store their shares.
    pub(crate) fn fit_storage_to_memory(&mut self) {
        let Some(MemoryShares { part_bytes }) = self.memory_shares() else { return };
        let (storage, default) = (&mut self.storage, quorate_storage::Options::default());
        if storage.cache_bytes_max == default.cache_bytes_max {
            storage.cache_bytes_max = ByteSize::b(part_bytes * CACHE_PARTS);
        }
        // The journal and the state store have a queue each.
        let queue = ByteSize::b(part_bytes * WRITE_QUEUES_PARTS / 2);
        MemoryShares::lower(&mut storage.queue_bytes_max, default.queue_bytes_max, queue);
        let journal = ByteSize::b(part_bytes * JOURNAL_INDEX_PARTS * JOURNAL_PER_INDEX);
        MemoryShares::lower(&mut storage.journal_kept, default.journal_kept, journal);
    }

    /// Size of a shard's changes since the last checkpoint from which large commands wait; `None` if they never do. It
    /// is above the size that makes a checkpoint due.
    pub(crate) fn backlog_bytes_max(&self, shards: u16, shard: &replica::Options) -> Option<usize> {
        let share = self.memory_shares()?.shard_bytes(shards) / 4;
        Some(count(share.max(shard.checkpoint_bytes.as_u64().saturating_mul(2))).min(u32::MAX as usize))
    }

    /// The options of a replica in a cluster with this many shards.
    pub(crate) fn replica_options(&self, shards: u16) -> (replica::Options, replication::Options) {
        let (mut shard, mut log) = (self.shard.clone(), self.replication.clone());
        let Some(bytes) = self.memory_shares().map(|shares| shares.shard_bytes(shards)) else { return (shard, log) };
        // The log's cache can take twice its limit, which is an eighth: a follower's entries hold on to larger buffers.
        MemoryShares::lower(&mut log.log_cache, replication::Options::default().log_cache, ByteSize::b(bytes / 16));
        // A node stores one chunk at a time. Its small rows take several times their size in memory.
        let chunk = self.memory_shares().map_or(u64::MAX, |shares| shares.part_bytes / 6);
        MemoryShares::lower(
            &mut log.snapshot_chunk,
            replication::Options::default().snapshot_chunk,
            ByteSize::b(chunk),
        );
        let default = replica::Options::default();
        // Changes get three eighths: one set is written while the next one grows, each with its table and its entities.
        MemoryShares::lower(&mut shard.checkpoint_bytes, default.checkpoint_bytes, ByteSize::b(bytes / 16));
        let entities = count(bytes / 4) / replica::options::ENTITY_BYTES;
        MemoryShares::lower(&mut shard.entities_cached, default.entities_cached, entities);
        MemoryShares::lower(&mut shard.active_entities, default.active_entities, entities.max(ACTIVE_ENTITIES_MIN));
        MemoryShares::lower(&mut shard.idle_timeout, default.idle_timeout, IDLE_TIMEOUT);
        (shard, log)
    }
}

/// The least `node.memory_max` for a node that may hold this many replicas, in bytes.
#[doc(hidden)]
pub fn memory_needed(shards: u16) -> u64 {
    BYTES_MIN.max(PROGRAM_BYTES + u64::from(shards) * SHARD_BYTES_MIN * PARTS / SHARDS_PARTS)
}

fn count(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_memory(mib: u64) -> Config {
        let mut config = Config::default();
        config.node.memory_max = Some(ByteSize::mib(mib));
        config
    }

    #[test]
    fn limits_add_up_to_less_than_the_setting_whatever_the_number_of_shards() {
        for (mib, shards) in [(256, 1), (256, 6), (256, 96), (576, 256), (2112, 1024), (1 << 16, 6)] {
            let mut config = with_memory(mib);
            assert!(config.memory_problem(shards).is_none());
            config.fit_storage_to_memory();
            let (shares, storage) = (config.memory_shares().unwrap(), &config.storage);
            let (shard, log) = config.replica_options(shards);
            let entities = (2 * shard.entities_cached * replica::options::ENTITY_BYTES) as u64;
            let replica = 2 * log.log_cache.as_u64() + 6 * shard.checkpoint_bytes.as_u64() + entities;
            let store = storage.cache_bytes_max.as_u64() + 2 * storage.queue_bytes_max.as_u64();
            let clients = 2 * shares.bodies().as_u64() + 2 * shares.import().as_u64();
            let others = storage.journal_kept.as_u64() / 2 + shares.connections() as u64 * CONNECTION_BYTES;
            let sum = PROGRAM_BYTES + u64::from(shards) * replica + store + clients + others;
            assert!(sum <= mib << 20, "{mib} MiB, {shards} shards: {sum}");
        }
    }

    #[test]
    fn options_with_other_values_than_their_defaults_keep_them() {
        let mut config = with_memory(256);
        (config.storage.cache_bytes_max, config.shard.entities_cached) = (ByteSize::gib(1), 5000);
        config.fit_storage_to_memory();
        let (shard, _) = config.replica_options(96);
        assert_eq!((config.storage.cache_bytes_max, shard.entities_cached), (ByteSize::gib(1), 5000));
        assert_eq!((config.storage.journal_kept, shard.checkpoint_bytes), (ByteSize::mib(24), ByteSize::kib(32)));
        assert_eq!(Config::default().replica_options(1024).0, replica::Options::default());
    }

    #[test]
    fn too_little_memory_is_refused_with_the_minimum() {
        for (mib, shards, minimum) in [(0, 6, "256MiB"), (255, 1, "256MiB"), (575, 256, "576MiB")] {
            let mut config = with_memory(mib);
            config.cluster.shards = shards;
            assert_eq!(config.problems()[0].fix, format!("choose at least {minimum}"));
        }
    }
}
