use super::StateEngine;
use bytesize::ByteSize;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Limits of one store. Sizes on disk (records, values) are part of the format and not options.
#[derive(Debug, Clone, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The engine of the state store of a new directory. An existing directory keeps its engine.
    pub state_engine: StateEngine,
    /// Memory for cached blocks of state, with their indexes and filters.
    pub cache_bytes_max: ByteSize,
    /// Size of the journal's segments, allocated in advance.
    pub segment_bytes: ByteSize,
    /// Size of the journal that is kept for replicas that were away, even if checkpoints cover it. Rounded up to whole
    /// segments, at least one.
    pub journal_kept: ByteSize,
    /// Maximum age of the segments that are kept, counted from their completion. It applies even if `journal_kept` has
    /// room.
    #[serde(with = "humantime_serde")]
    pub journal_kept_for: Duration,
    /// Deleted and overwritten data leaves all files of the node within this time. The node rewrites its state twice
    /// in this time.
    #[serde(with = "humantime_serde")]
    pub purge_after: Duration,
    /// Size of the reserve, a file that only occupies disk space. If less than this is free besides the file, the node
    /// takes no more writes. If nothing is free, the node uses the file's space. On a small disk the reserve is
    /// smaller, down to two segments. 0 means no reserve: a full disk then ends the node.
    pub reserve_bytes: ByteSize,
    /// Maximum number of writes that wait for the writer thread. `submit` blocks when it is reached.
    pub queue_writes_max: usize,
    /// Maximum size of the writes that wait for the writer thread. `submit` blocks when it is reached. A larger write
    /// waits until the queue is empty.
    pub queue_bytes_max: ByteSize,
    /// Maximum size of one group commit. It takes at least one write from the queue, whatever its size.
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
