//! Collects the chunks of a restore by shard. A log entry costs more than a chunk, so several chunks share one.

use crate::replica::transfer::backup::NewChunk;
use bytes::Bytes;
use quorate_entity::ShardId;
use std::collections::BTreeMap;

/// Maximum size of the chunks in one log entry, in bytes. A larger chunk has an entry of its own.
const BATCH_BYTES_MAX: usize = 128 << 10;
/// Maximum size of the chunks of all shards, in bytes.
const ALL_BYTES_MAX: usize = 8 << 20;

/// Chunks of one shard with their numbers, in order.
pub type Batch = Vec<(u64, Bytes)>;

/// The chunks that are not sent yet.
#[derive(Default)]
pub struct Batches {
    by_shard: BTreeMap<ShardId, (Batch, usize)>,
    bytes: usize,
}

impl Batches {
    /// False if the collected chunks must be sent before this one is added.
    pub fn has_room_for(&self, next: &NewChunk) -> bool {
        let of_shard = self.by_shard.get(&next.shard).map(|(_, bytes)| *bytes);
        of_shard.is_none_or(|bytes| bytes + next.chunk.len() <= BATCH_BYTES_MAX) && self.bytes < ALL_BYTES_MAX
    }

    pub fn add(&mut self, NewChunk { shard, number, chunk }: NewChunk) {
        let (batch, bytes) = self.by_shard.entry(shard).or_default();
        *bytes += chunk.len();
        self.bytes += chunk.len();
        batch.push((number, chunk));
    }

    pub fn take(&mut self) -> Vec<(ShardId, Batch)> {
        std::mem::take(self).by_shard.into_iter().map(|(shard, (batch, _))| (shard, batch)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(shard: u16, bytes: usize) -> NewChunk {
        NewChunk { shard: ShardId(shard), number: 0, chunk: vec![0; bytes].into() }
    }

    #[test]
    fn batches_are_bounded_for_one_shard_and_for_all() {
        let mut batches = Batches::default();
        assert!(batches.has_room_for(&chunk(0, BATCH_BYTES_MAX + 1)), "a large chunk goes alone");
        batches.add(chunk(0, BATCH_BYTES_MAX - 1));
        assert_eq!([1, 2].map(|bytes| batches.has_room_for(&chunk(0, bytes))), [true, false]);
        assert!(batches.has_room_for(&chunk(1, 2)));
        batches.add(chunk(1, ALL_BYTES_MAX));
        assert!(!batches.has_room_for(&chunk(2, 1)));
        assert_eq!(batches.take().len(), 2);
        assert!(batches.has_room_for(&chunk(0, 2)));
    }
}
