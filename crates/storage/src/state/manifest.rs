//! The runs of the state store: one list per partition, and a root over all lists.
//!
//! ```text
//! "m" partition [2] → CRC32C u32 | (id u64 | offset of the root block u64 | its bytes u32)*     oldest first
//! "s"               → CRC32C u32 | epoch u64 | next id u64 | sum u64
//! ```
//!
//! A list with a compressed run begins with [`WITH_PLAIN_BYTES`], and each of its entries ends with the size that the run
//! would have without compression, as a `u64`.
//!
//! A *partition* is the first two bytes of a key, so pairs of different groups never share a run. The *sum* detects a
//! missing or outdated list: it is the wrapping sum of 8 bytes of BLAKE3 over each list with its partition. The *epoch*
//! counts writes. No two runs of a store ever have the same id.

use crate::journal::record::{u32_at, u64_at};

pub(super) const LIST: u8 = b'm';
pub(super) const ROOT: &[u8] = b"s";
const ENTRY_BYTES: usize = 8 + Place::BYTES;
/// No run has this id.
const WITH_PLAIN_BYTES: [u8; 8] = [0xff; 8];

/// The first two bytes of a key, padded with zeros if it is shorter.
pub(super) type Partition = [u8; 2];

pub(super) fn partition(key: &[u8]) -> Partition {
    [key.first().copied().unwrap_or(0), key.get(1).copied().unwrap_or(0)]
}

/// The data needed to read a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry {
    pub id: u64,
    /// The last block of its file.
    pub root: Place,
    /// Size of its blocks without compression.
    pub plain_bytes: u64,
}

impl Entry {
    /// Size of the run's file.
    pub fn bytes(&self) -> u64 {
        self.root.end()
    }

    pub fn is_compressed(&self) -> bool {
        self.plain_bytes != self.bytes()
    }
}

/// The place of a block in its file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Place {
    pub offset: u64,
    pub bytes: u32,
}

impl Place {
    const BYTES: usize = 12;

    /// The first byte after the block.
    pub fn end(&self) -> u64 {
        self.offset.saturating_add(self.bytes.into())
    }

    pub fn encode(&self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[..8].copy_from_slice(&self.offset.to_le_bytes());
        bytes[8..].copy_from_slice(&self.bytes.to_le_bytes());
        bytes
    }

    /// The place at the start of `bytes`, and the rest. Without a place, it is that of an empty block, which no file has.
    pub fn decode(bytes: &[u8]) -> (Self, &[u8]) {
        match bytes.split_at_checked(Self::BYTES) {
            Some((place, rest)) => (Self { offset: u64_at(place, 0), bytes: u32_at(place, 8) }, rest),
            None => (Self::default(), &[]),
        }
    }
}

pub(super) fn list_key(partition: Partition) -> [u8; 3] {
    [LIST, partition[0], partition[1]]
}

pub(super) fn encode_list(entries: impl Iterator<Item = Entry> + Clone) -> Vec<u8> {
    let has_plain_bytes = entries.clone().any(|entry| entry.is_compressed());
    let mut bytes = vec![0; 4];
    if has_plain_bytes {
        bytes.extend_from_slice(&WITH_PLAIN_BYTES);
    }
    for entry in entries {
        bytes.extend_from_slice(&entry.id.to_le_bytes());
        bytes.extend_from_slice(&entry.root.encode());
        if has_plain_bytes {
            bytes.extend_from_slice(&entry.plain_bytes.to_le_bytes());
        }
    }
    seal(bytes)
}

/// `None` if the bytes are damaged.
pub(super) fn decode_list(bytes: &[u8]) -> Option<Vec<Entry>> {
    let body = open(bytes)?;
    let entries = match body.strip_prefix(&WITH_PLAIN_BYTES) {
        Some(entries) => entries.chunks_exact(ENTRY_BYTES + 8),
        None => body.chunks_exact(ENTRY_BYTES),
    };
    let entry = |bytes: &[u8]| {
        let (root, rest) = Place::decode(&bytes[8..]);
        Entry { id: u64_at(bytes, 0), root, plain_bytes: if rest.is_empty() { root.end() } else { u64_at(rest, 0) } }
    };
    entries.remainder().is_empty().then(|| entries.map(entry).collect())
}

/// The checksum over all lists, and the numbers that only grow.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Root {
    /// Number of the last write.
    pub epoch: u64,
    /// Greater than the id of every run that a list has ever named.
    pub next_run: u64,
    sum: u64,
}

impl Root {
    /// Adds a list to the sum, and removes the one that it replaces.
    pub fn replace(&mut self, partition: Partition, old: Option<&[u8]>, new: Option<&[u8]>) {
        let share = |list: &[u8]| {
            let mut hasher = blake3::Hasher::new();
            u64_at(hasher.update(&partition).update(list).finalize().as_bytes(), 0)
        };
        self.sum = self.sum.wrapping_sub(old.map_or(0, share)).wrapping_add(new.map_or(0, share));
    }

    /// Returns `true` if `lists` are those that this root was made from.
    pub fn covers<'a>(&self, lists: impl Iterator<Item = (Partition, &'a [u8])>) -> bool {
        let mut found = Self { sum: 0, ..*self };
        lists.for_each(|(partition, list)| found.replace(partition, None, Some(list)));
        found == *self
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![0; 4];
        bytes.extend_from_slice(&self.epoch.to_le_bytes());
        bytes.extend_from_slice(&self.next_run.to_le_bytes());
        bytes.extend_from_slice(&self.sum.to_le_bytes());
        seal(bytes)
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let body = open(bytes)?;
        (body.len() == 24).then(|| Self { epoch: u64_at(body, 0), next_run: u64_at(body, 8), sum: u64_at(body, 16) })
    }
}

/// Fills in the CRC at the front.
fn seal(mut bytes: Vec<u8>) -> Vec<u8> {
    let crc = crc32c::crc32c(&bytes[4..]);
    bytes[..4].copy_from_slice(&crc.to_le_bytes());
    bytes
}

fn open(bytes: &[u8]) -> Option<&[u8]> {
    let (crc, body) = bytes.split_at_checked(4)?;
    (u32_at(crc, 0) == crc32c::crc32c(body)).then_some(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_and_roots_come_back_and_damage_is_noticed() {
        let entry = |id| Entry { id, root: Place { offset: 2 * id, bytes: 3 }, plain_bytes: 2 * id + 3 };
        let mixed = vec![Entry { plain_bytes: 90, ..entry(1) }, entry(2)];
        assert_eq!(decode_list(&encode_list(mixed.iter().copied())), Some(mixed));
        let list = encode_list([entry(1), entry(2)].into_iter());
        assert_eq!(list.len(), 4 + 2 * ENTRY_BYTES, "a list of plain runs has the form of format 2");
        assert_eq!(decode_list(&list), Some(vec![entry(1), entry(2)]));
        let mut root = Root { epoch: 9, next_run: 3, sum: 0 };
        root.replace([0, 1], None, Some(&list));
        assert_eq!(Root::decode(&root.encode()), Some(root));
        assert!(root.covers([([0, 1], list.as_slice())].into_iter()));
        assert!(!root.covers([([0, 2], list.as_slice())].into_iter()));
        assert!(!root.covers(std::iter::empty()));
        for at in 0..list.len() {
            let mut damaged = list.clone();
            damaged[at] ^= 2;
            assert_eq!(decode_list(&damaged), None, "byte {at}");
        }
    }
}
