//! The format of a shard's part in a backup.

use crate::replica::rows::{RowKind, keys};
use bytes::Bytes;
use quorate_entity::{ClusterId, ShardId, bits128, codec, wire};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A chunk of a pinned shard, and the place to continue from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The encoded pairs.
    pub chunk: Bytes,
    /// Number of pairs in the chunk.
    pub pairs: u32,
    /// For the reader of the pinned shard only; `None` at the end.
    pub next: Option<Vec<u8>>,
}

/// The id of a backup: 128 random bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BackupId(#[serde(with = "bits128")] pub u128);

impl BackupId {
    /// Creates the id of a new backup.
    pub fn random() -> Self {
        Self(rand::random())
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The head of a shard's part in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardHead {
    /// The shard's number.
    pub shard: ShardId,
    /// Term and index of the last entry in the backup.
    pub term: u64,
    /// The index of the last log entry in the backup.
    pub index: u64,
    /// The highest number assigned to an effect,
    pub effects: u64,
    /// and to a timer. The next numbers follow these.
    pub timers: u64,
    /// The shards that assigned the lower effect numbers, if it was not this one. Sorted by number.
    pub origins: Vec<Origin>,
}

/// The shard of another cluster that assigned the effect numbers up to this one. A restored shard keeps this record.
///
/// A job's idempotency key contains the cluster, the shard and the number. So a job that was in progress at the backup
/// keeps its key, and two jobs to which both clusters gave the same number later have different keys.
///
/// An origin that covers no number records the restore itself: see `backup::lineage`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The last of these numbers here.
    pub effects: u64,
    /// The cluster that assigned the numbers.
    pub cluster: ClusterId,
    /// The shard's number in that cluster.
    pub shard: ShardId,
    /// The offset that was added to that shard's numbers.
    pub offset: u64,
}

/// The versions in which the events and commands of an entity type are encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypeVersions {
    /// The type's `Entity::EVENT_VERSION`.
    pub event: u16,
    /// The type's `Entity::COMMAND_VERSION`.
    pub command: u16,
}

/// No shard assigns this many numbers. A backup with a higher one is invalid.
const NUMBER_MAX: u64 = 1 << 62;

impl ShardHead {
    /// True if a shard can continue from these values.
    pub fn is_valid(&self) -> bool {
        self.effects < NUMBER_MAX && self.timers < NUMBER_MAX
    }
}

/// Pairs of a key, without its group's prefix, and a value.
pub type Pairs = Vec<(Vec<u8>, Bytes)>;

/// Maximum size of a chunk's pairs, in bytes. A chunk becomes one log entry when it is restored. A single pair may be
/// larger.
pub const CHUNK_BYTES: usize = 64 << 10;
/// Maximum number of pairs in a chunk. Each may be an entity whose history has to be folded, while nothing else is
/// applied.
pub const CHUNK_PAIRS: usize = 128;

/// The value of a [`RowKind::Stopped`] in a backup. An operator's stop in the restoring cluster has an empty one, so a
/// cancelled restore can leave that stop in place, as replicas of format 6 do.
pub const COPIED_STOP: &[u8] = &[1];

/// The kinds of rows in a backup. The records of entities come last, after the events that they count.
pub fn copied_kinds() -> impl Iterator<Item = RowKind> {
    let others = RowKind::ALL.iter().copied().filter(|kind| kind.in_backup() && *kind != RowKind::Entity);
    others.chain([RowKind::Entity])
}

/// True if a backup contains this key.
pub fn is_copied(key: &[u8]) -> bool {
    key.len() <= keys::BYTES_MAX && RowKind::of(key).is_some_and(RowKind::in_backup)
}

/// Encodes pairs as a chunk. Fails if the result is too large.
pub fn encode_chunk(pairs: &Pairs) -> Result<Bytes, codec::Error> {
    wire::encode("chunk of a backup", pairs).map(Bytes::from)
}

/// The pairs of a chunk.
///
/// # Errors
/// The bytes are not a chunk, or contain a key that is not copied.
pub fn decode_chunk(chunk: &[u8]) -> Result<Pairs, codec::Error> {
    let pairs: Pairs = wire::decode("chunk of a backup", chunk)?;
    match pairs.iter().find(|(key, _)| !is_copied(key)) {
        None => Ok(pairs),
        Some((key, _)) => {
            let detail = format!("a key of kind {:?} has no place in it", key.first().map(|kind| char::from(*kind)));
            Err(codec::Error::Malformed { what: "chunk of a backup", detail })
        }
    }
}

/// The sum over a shard's chunks so far, in order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sum {
    /// Number of chunks.
    pub chunks: u64,
    /// Number of pairs in all chunks.
    pub pairs: u64,
    /// `BLAKE3(hash before · chunk)`
    pub hash: [u8; 32],
}

impl Sum {
    /// Returns the sum after one more chunk, which contains `pairs` pairs.
    #[must_use]
    pub fn and(self, chunk: &[u8], pairs: usize) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.hash).update(chunk);
        Self { chunks: self.chunks + 1, pairs: self.pairs + pairs as u64, hash: *hasher.finalize().as_bytes() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::{EntityKey, GroupId};

    #[test]
    fn what_a_shard_knows_of_its_own_log_is_not_copied() {
        let entity = EntityKey::new("order", "a").expect("a name");
        let copied = [
            keys::dead_letter(1),
            keys::entity(&entity),
            keys::history(&entity, 1),
            keys::answer(&entity, "k"),
            keys::timer_name(&entity, "n"),
            keys::outbox(1),
            keys::received(GroupId(1), 1),
            keys::stopped(&entity),
            keys::timer(1, 1),
            keys::answer_expiry(1, &entity, "k"),
        ];
        assert!(copied.iter().all(|key| is_copied(key)));
        let row = keys::list("order", "status", "pending");
        for key in [
            keys::META,
            keys::LISTS,
            keys::RUNNING_HASH,
            keys::RESTORING,
            keys::ORIGINS,
            &keys::applied_entries(1),
            &row,
            b"",
        ] {
            assert!(!is_copied(key), "{key:?}");
            let chunk = encode_chunk(&vec![(key.to_vec(), Bytes::new())]).expect("encodes");
            assert!(decode_chunk(&chunk).is_err(), "{key:?}");
        }
    }

    #[test]
    fn a_sum_depends_on_the_order_of_its_chunks() {
        let sum = |chunks: [&[u8]; 2]| chunks.iter().fold(Sum::default(), |sum, chunk| sum.and(chunk, 1));
        assert_ne!(sum([b"a", b"b"]), sum([b"b", b"a"]));
        assert_ne!(sum([b"ab", b""]).hash, sum([b"a", b"b"]).hash);
    }
}
