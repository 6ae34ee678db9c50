//! The settings of a world. The seed chooses them, so that each limit and each interval is small in some worlds.

use bytesize::ByteSize;
use quorate::Config;
use rand::{SeedableRng, rngs::StdRng, seq::IndexedRandom};
use std::time::Duration;

#[derive(Clone)]
pub struct Settings {
    /// The number of nodes that found the cluster.
    pub founders: usize,
    /// The round trip between any two nodes, without the delays of faults.
    pub round_trip: Duration,
    /// The configuration of every node, without its name and addresses.
    pub config: Config,
    /// The `node.owner_priority` of the first machine. The others have the default.
    pub first_priority: u32,
    /// True if the disks limit the logs, as `storage.journal_kept` does.
    pub has_short_journal: bool,
    /// True if the world has no faults: see [`crate::planned`].
    pub is_planned: bool,
    /// True if the nodes run only the app of [`crate::rollouts`].
    pub is_rollout: bool,
}

impl Settings {
    /// The settings of a cluster that a check starts for itself.
    pub fn fixed(founders: usize, round_trip: Duration, config: Config) -> Self {
        Self {
            founders,
            round_trip,
            config,
            first_priority: 1,
            has_short_journal: false,
            is_planned: false,
            is_rollout: false,
        }
    }

    pub fn draw(seed: u64, founders: Option<usize>) -> Self {
        let random = &mut StdRng::seed_from_u64(seed ^ 0x5E77);
        let drawn = one_of(random, &[3, 3, 3, 3, 4, 5]);
        let founders = founders.unwrap_or(drawn).max(1);
        let mut config = Config::for_node("", "");
        let (cluster, shard, replication) = (&mut config.cluster, &mut config.shard, &mut config.replication);
        cluster.shards = one_of(random, &[1, 2, 2, 3]);
        cluster.replication_factor = one_of(random, if founders < 5 { &[3] } else { &[3, 5] });
        cluster.replace_after = Duration::from_secs(one_of(random, &[6, 600]));
        shard.checkpoint_interval = Duration::from_millis(one_of(random, &[300, 1_000, 3_000]));
        shard.checkpoint_bytes = ByteSize::kib(one_of(random, &[1, 32, 512]));
        shard.entities_cached = one_of(random, &[8, 2_000]);
        shard.entries_in_flight = one_of(random, &[1, 4, 4]);
        shard.pack_count = one_of(random, &[2, 512]);
        shard.idle_timeout = Duration::from_secs(one_of(random, &[1, 5]));
        replication.entries_kept = one_of(random, &[0, 4, 16, 64, 1 << 18]);
        replication.snapshot_chunk = ByteSize::kib(one_of(random, &[2, 16, 128]));
        replication.snapshot_timeout = Duration::from_secs(one_of(random, &[10, 120]));
        replication.append_bytes_max = ByteSize::kib(one_of(random, &[2, 512]));
        replication.log_cache = ByteSize::kib(one_of(random, &[2, 1_024]));
        config.storage.purge_after = Duration::from_secs(one_of(random, &[16, 60, 7 * 24 * 3_600]));
        config.replication.leader_leases = one_of(random, &[false, false, false, false, true]);
        let round_trip = Duration::from_millis(one_of(random, &[0, 0, 0, 0, 0, 0, 20, 100, 250, 300]));
        let first_priority = one_of(random, &[1, 1, 1, 1, 0, 2]);
        let has_short_journal = config.replication.entries_kept > 64 && one_of(random, &[false, true]);
        Self { founders, round_trip, config, first_priority, has_short_journal, is_planned: false, is_rollout: false }
    }

    /// The round trip is long enough for replies to be on their way, and short enough for the timeout of a write.
    pub fn draw_planned(seed: u64, founders: Option<usize>) -> Self {
        let random = &mut StdRng::seed_from_u64(seed ^ 0x91A5);
        let round_trip = Duration::from_millis(one_of(random, &[2, 20, 50]));
        let Self { founders, mut config, first_priority, has_short_journal, .. } = Self::draw(seed, founders);
        // A lower limit would refuse some of the load.
        config.shard.checkpoint_bytes = config.shard.checkpoint_bytes.max(ByteSize::kib(32));
        Self { founders, round_trip, config, first_priority, has_short_journal, is_planned: true, is_rollout: false }
    }
}

pub fn one_of<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(random).expect("there is a choice")
}
