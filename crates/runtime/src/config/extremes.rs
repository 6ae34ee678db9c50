//! The values with which no node can run, even in memory. A zero is refused, and a huge limit means "no limit".

use super::Config;
use crate::clock::WAIT_MAX;
use bytesize::ByteSize;
use quorate_net::Invalid;

/// A larger number of things in progress is cut to this one, which a semaphore can count on every platform.
const COUNT_MAX: usize = 1 << 28;

impl Config {
    /// The first key that must not be zero, and is.
    pub(crate) fn zero_problem(&self) -> Option<Invalid> {
        let keys = [
            ("cluster.shards", self.cluster.shards == 0),
            ("cluster.replication_factor", self.cluster.replication_factor == 0),
            ("replication.heartbeat", self.replication.heartbeat.is_zero()),
            ("shard.entries_in_flight", self.shard.entries_in_flight == 0),
            ("shard.command_timeout", self.shard.command_timeout.is_zero()),
        ];
        let (key, _) = keys.into_iter().find(|(_, is_zero)| *is_zero)?;
        Some(Invalid::new(&[key], "zero", "choose a higher value, or leave the key out"))
    }

    /// Cuts the values that would overflow a sum, a product or a semaphore.
    pub(crate) fn cut_to_limits(&mut self) {
        let Self { cluster, storage, replication, shard, .. } = self;
        let times = [
            &mut cluster.replace_after,
            &mut storage.journal_kept_for,
            &mut storage.purge_after,
            &mut replication.snapshot_timeout,
            &mut shard.command_timeout,
            &mut shard.checkpoint_interval,
            &mut shard.audit_interval,
        ];
        times.into_iter().for_each(|time| *time = WAIT_MAX.min(*time));
        // These two keep their order.
        replication.election_max = replication.election_max.min(WAIT_MAX);
        replication.election_min = replication.election_min.min(WAIT_MAX / 2);
        replication.heartbeat = replication.heartbeat.min(WAIT_MAX / 8);
        let counts = [
            &mut shard.commands_in_flight,
            &mut shard.active_entities,
            &mut shard.tells_in_flight,
            &mut shard.pack_count,
            &mut shard.entries_in_flight,
        ];
        counts.into_iter().for_each(|count| *count = COUNT_MAX.min(*count));
        shard.checkpoint_bytes = shard.checkpoint_bytes.min(ByteSize::tib(1));
    }
}
