use super::StateEngine;
use bytesize::ByteSize;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Limits of one store. Sizes on disk (records, values) are part of the format and not options.
#[derive(Debug, Clone, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The engine that stores events and states: `runs` (Quorate's own sorted files) or `sled`. The key counts only
    /// when the data directory is created. Later, another value only causes a warning in the log, so replace the node
    /// to change its engine. The nodes of a cluster may use different engines. See
    /// docs/internals/storage-format.md#state-in-sled and docs/operate/operations.md#replacing-a-node.
    pub state_engine: StateEngine,
    /// The memory for cached blocks of the state store, with their indexes and filters. The engine `sled` counts the
    /// stored size of its pages, so it uses more memory than this.
    pub cache_bytes_max: ByteSize,
    /// The size of one file (segment) of the journal, from 1 MiB to 1 GiB. The node allocates each segment in advance.
    pub segment_bytes: ByteSize,
    /// The amount of journal that this node keeps so that other nodes can catch up after an absence. It is rounded up
    /// to whole segments, and takes at most a tenth of the disk. While a node is away, the journal may grow to 16 times
    /// this size, if that is less than a copy of the state. A size below 16 MiB is never exceeded. See
    /// docs/operate/operations.md#nodes-that-were-away.
    pub journal_kept: ByteSize,
    /// The time for which a full segment is kept for other nodes. An older segment is deleted even if `journal_kept`
    /// has room for it. Unless you lower this key, segments may stay longer while a node needs them.
    #[serde(with = "humantime_serde")]
    pub journal_kept_for: Duration,
    /// Deleted and overwritten data leaves all files of the node within this time, which is at least `1s`. To achieve
    /// that, the node rewrites its state files twice in this time. See docs/internals/storage-format.md#purges.
    #[serde(with = "humantime_serde")]
    pub purge_after: Duration,
    /// The size of a reserve file, which only occupies disk space. The node refuses writes while less than this size is
    /// free, not counting that file. If nothing is free, the node uses the space of the file. On a small disk the
    /// reserve is smaller, down to two segments. With 0 there is no reserve, and a full disk stops the node. See
    /// docs/operate/operations.md#a-full-disk.
    pub reserve_bytes: ByteSize,
    /// The maximum number of writes that are queued for the thread that writes to the disk. Further writes wait.
    pub queue_writes_max: usize,
    /// The maximum size of the writes that are queued for the thread that writes to the disk. Further writes wait. A
    /// single larger write waits until the queue is empty.
    pub queue_bytes_max: ByteSize,
    /// The maximum size of the writes that are made durable together (a group commit). A single larger write is
    /// committed alone.
    pub group_bytes_max: ByteSize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            state_engine: StateEngine::default(),
            cache_bytes_max: ByteSize::mib(64),
            segment_bytes: ByteSize::mib(8),
            journal_kept: ByteSize::mib(128),
            journal_kept_for: Duration::from_secs(15 * 60),
            purge_after: Duration::from_secs(7 * 24 * 3600),
            reserve_bytes: ByteSize::mib(64),
            queue_writes_max: 8192,
            queue_bytes_max: ByteSize::mib(32),
            group_bytes_max: ByteSize::mib(4),
        }
    }
}
