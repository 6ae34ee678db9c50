//! The sorted files of the state store: one list per partition, and a root over all lists.
//!
//! ```text
//! "m" partition [2] → CRC32C u32 | 8 bytes 0xfe | piece*                       oldest tier first
//! "s"               → CRC32C u32 | epoch u64 | next id u64 | sum u64
//! ```
//!
//! A list has this for each piece:
//!
//! ```text
//! id u64 | offset of the root block u64 | its bytes u32 | plain bytes u64 | bytes of the piece u64 | flags u8
//!        | key bytes u16 | first key | key bytes u16 | the key after its last one, or none
//! ```
//!
//! [`super::stored`] reads the lists of the formats before 6.
//!
//! A *partition* is the first two bytes of a key, so pairs of different groups never share a sorted file. The *sum*
//! detects a missing or outdated list: it is the wrapping sum of 8 bytes of BLAKE3 over each list with its partition.
//! The *epoch* counts writes. No two sorted files of a store ever have the same id.

use super::stored::decode_runs;
use crate::journal::record::{u16_at, u32_at, u64_at};

pub(super) const LIST: u8 = b'm';
pub(super) const ROOT: &[u8] = b"s";
pub(super) const ENTRY_BYTES: usize = 8 + Place::BYTES;
/// No sorted file has this id.
const WITH_PIECES: [u8; 8] = [0xfe; 8];
/// The flags of a piece.
const BEGINS_TIER: u8 = 1;
const IS_CUT: u8 = 2;
const IS_CLEAN: u8 = 4;
const IS_LASTING: u8 = 8;

/// The first two bytes of a key, padded with zeros if it is shorter.
pub(super) type Partition = [u8; 2];

pub(super) fn partition(key: &[u8]) -> Partition {
    [key.first().copied().unwrap_or(0), key.get(1).copied().unwrap_or(0)]
}

/// The data needed to read a sorted file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry {
    pub id: u64,
    /// The last block of its file.
    pub root: Place,
    /// Size of its blocks without compression.
    pub plain_bytes: u64,
}

impl Entry {
    /// Size of the sorted file.
    pub fn bytes(&self) -> u64 {
        self.root.end()
    }
}

/// The part of a sorted file that counts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Extent {
    /// No key is below this one. It is the first key, unless it is empty.
    pub from: Vec<u8>,
    /// All keys are below this one.
    pub end: Option<Vec<u8>>,
    /// Size of its blocks in the file.
    pub bytes: u64,
    /// True if the file may have pairs outside of the extent.
    pub is_cut: bool,
    /// True if it is known to be a whole file without deletions.
    pub is_clean: bool,
    /// True if it has the best compression.
    pub is_lasting: bool,
}

/// The pieces of each tier, oldest tier first.
pub(super) type StoredList = Vec<Vec<(Entry, Extent)>>;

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

/// Encodes a list. Each piece comes with its position in its tier.
pub(super) fn encode_pieces<'a>(pieces: impl Iterator<Item = (usize, Entry, &'a Extent)>) -> Vec<u8> {
    let mut bytes = [[0; 4].as_slice(), &WITH_PIECES].concat();
    for (position, entry, extent) in pieces {
        bytes.extend_from_slice(&entry.id.to_le_bytes());
        bytes.extend_from_slice(&entry.root.encode());
        bytes.extend_from_slice(&entry.plain_bytes.to_le_bytes());
        bytes.extend_from_slice(&extent.bytes.to_le_bytes());
        let flags = [
            (position == 0, BEGINS_TIER),
            (extent.is_cut, IS_CUT),
            (extent.is_clean, IS_CLEAN),
            (extent.is_lasting, IS_LASTING),
        ];
        bytes.push(flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag).sum());
        for key in [&extent.from[..], extent.end.as_deref().unwrap_or_default()] {
            bytes.extend_from_slice(&(key.len() as u16).to_le_bytes());
            bytes.extend_from_slice(key);
        }
    }
    seal(bytes)
}

/// `None` if the bytes are damaged.
pub(super) fn decode_list(bytes: &[u8]) -> Option<StoredList> {
    let body = open(bytes)?;
    if let Some(pieces) = body.strip_prefix(&WITH_PIECES) {
        return decode_pieces(pieces);
    }
    let tier = |entry: Entry| vec![(entry, Extent { bytes: entry.bytes(), ..Extent::default() })];
    Some(decode_runs(body)?.into_iter().map(tier).collect())
}

fn decode_pieces(mut bytes: &[u8]) -> Option<StoredList> {
    let mut tiers = StoredList::new();
    while !bytes.is_empty() {
        let fixed = bytes.split_off(..ENTRY_BYTES + 17)?;
        let (root, rest) = Place::decode(&fixed[8..]);
        let entry = Entry { id: u64_at(fixed, 0), root, plain_bytes: u64_at(rest, 0) };
        let has = |flag: u8| rest[16] & flag != 0;
        let extent = Extent {
            from: take_key(&mut bytes)?,
            end: Some(take_key(&mut bytes)?).filter(|end| !end.is_empty()),
            bytes: u64_at(rest, 8),
            is_cut: has(IS_CUT),
            is_clean: has(IS_CLEAN),
            is_lasting: has(IS_LASTING),
        };
        if has(BEGINS_TIER) {
            tiers.push(Vec::new());
        }
        tiers.last_mut()?.push((entry, extent));
    }
    Some(tiers)
}

fn take_key(bytes: &mut &[u8]) -> Option<Vec<u8>> {
    let length = u16_at(bytes.split_off(..2)?, 0);
    bytes.split_off(..usize::from(length)).map(<[u8]>::to_vec)
}

/// The checksum over all lists, and the numbers that only grow.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Root {
    /// Number of the last write.
    pub epoch: u64,
    /// Greater than the id of every sorted file that a list has ever named.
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
pub(super) fn seal(mut bytes: Vec<u8>) -> Vec<u8> {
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
    fn pieces_come_back_in_their_tiers() {
        let entry = |id| Entry { id, root: Place { offset: 7, bytes: 3 }, plain_bytes: 40 };
        let cut = Extent { from: b"a".into(), end: Some(b"b".into()), bytes: 5, is_cut: true, ..Extent::default() };
        let clean = Extent { from: b"b".into(), is_clean: true, is_lasting: true, ..Extent::default() };
        let tiers = vec![vec![(entry(1), cut), (entry(2), clean)], vec![(entry(3), Extent::default())]];
        let pieces = tiers.iter().flat_map(|tier| tier.iter().enumerate());
        let list = encode_pieces(pieces.map(|(position, (entry, extent))| (position, *entry, extent)));
        assert_eq!(decode_list(&list), Some(tiers));
        assert_eq!(decode_list(&seal(list[..list.len() - 1].to_vec())), None);
    }

    #[test]
    fn cut_piece_has_the_documented_form() {
        let entry = Entry { id: 1, root: Place { offset: 7, bytes: 3 }, plain_bytes: 40 };
        let cut = Extent { from: b"a".into(), end: Some(b"bc".into()), bytes: 5, is_cut: true, ..Extent::default() };
        let numbers = [&1_u64.to_le_bytes()[..], &7_u64.to_le_bytes(), &3_u32.to_le_bytes(), &40_u64.to_le_bytes()];
        let expected = [&[0xfe; 8][..], &numbers.concat(), &5_u64.to_le_bytes(), b"\x03\x01\0a\x02\0bc"].concat();
        assert_eq!(encode_pieces([(0, entry, &cut)].into_iter())[4..], expected);
    }

    #[test]
    fn lists_and_roots_come_back_and_damage_is_noticed() {
        let entry = |id| Entry { id, root: Place { offset: 2 * id, bytes: 3 }, plain_bytes: 2 * id + 3 };
        let extent = Extent::default();
        let list = encode_pieces([1, 2].into_iter().map(|id| (0, entry(id), &extent)));
        assert_eq!(decode_list(&list), Some([1, 2].map(|id| vec![(entry(id), extent.clone())]).to_vec()));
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
