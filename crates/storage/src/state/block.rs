//! A block: sorted pairs that are read, written and checked together.
//!
//! ```text
//! CRC32C u32 | pairs u32 | offset u32 × pairs | (key bytes u16 | value bytes u32 | key | value)*
//! ```
//!
//! Offsets count from the block's first byte. A deletion has [`DELETED`] as the value's length, and no value. The CRC
//! also covers the number of the file and the block's offset in it, so a block in the wrong place is detected.
//!
//! From format 3 on, a block can be stored in a compressed form. The reader calculates its offsets.
//!
//! ```text
//! CRC32C u32 | pairs + 2^31 u32 | bytes of the pairs u32 | the pairs, as a frame of zstd
//! ```
//!
//! From format 4 on, the frame can also be one of [`crate::__private::lz4`].

use crate::{
    __private::lz4,
    STATE_KEY_BYTES_MAX, STATE_VALUE_BYTES_MAX,
    journal::record::{u16_at, u32_at},
};
use bytes::Bytes;
use std::{cell::RefCell, io, ops::Range};
use zstd::{
    bulk::{Compressor, Decompressor},
    zstd_safe::compress_bound,
};

/// A block is closed when it has this many bytes; a single pair may make it larger.
pub(super) const BLOCK_BYTES: usize = 32 << 10;
/// The same for a block that is to be compressed. A read of one pair decompresses all of it, but smaller blocks compress
/// less: a node with orders takes 4.5 % more disk than with [`BLOCK_BYTES`]. Readers take both sizes.
pub(super) const SMALL_BLOCK_BYTES: usize = 8 << 10;
const DELETED: u32 = u32::MAX;
const PAIR_HEAD: usize = 6;
const FIXED: usize = 8;
/// The bit of the number of pairs that marks the compressed form.
pub(super) const COMPRESSED: u32 = 1 << 31;
const COMPRESSED_FIXED: usize = FIXED + 4;
/// Maximum size of the pairs of a data block. It limits the memory that a compressed block can ask for.
const PAIRS_BYTES_MAX: usize = PAIR_HEAD + STATE_KEY_BYTES_MAX + STATE_VALUE_BYTES_MAX;
/// On orders, level 3 saves 2 % more and takes twice as long. Negative levels need at least 20 % more space.
const ZSTD_LEVEL: i32 = 1;

thread_local! {
    /// Each thread keeps its context, because creating one is slow compared to decompressing a small block.
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// The compression of a sorted file's data blocks.
pub(super) enum Codec {
    Plain,
    /// For a sorted file that is soon merged.
    Lz4,
    Zstd(Compressor<'static>),
}

impl Codec {
    pub fn zstd() -> io::Result<Self> {
        Compressor::new(ZSTD_LEVEL).map(Self::Zstd)
    }

    pub fn block_bytes(&self) -> usize {
        if matches!(self, Self::Plain) { BLOCK_BYTES } else { SMALL_BLOCK_BYTES }
    }

    /// Replaces the content of `frame`. Returns `false` if the pairs stay plain.
    fn compress(&mut self, pairs: &[u8], frame: &mut Vec<u8>) -> io::Result<bool> {
        frame.clear();
        match self {
            Self::Plain => Ok(false),
            Self::Lz4 => Ok(lz4::compress(pairs, |bytes| frame.extend_from_slice(bytes)).is_some()),
            Self::Zstd(compressor) => {
                frame.reserve(compress_bound(pairs.len()));
                compressor.compress_to_buffer(pairs, frame).map(|_| true)
            }
        }
    }
}

/// Collects the pairs of one block, in key order.
#[derive(Debug, Default)]
pub(super) struct Builder {
    offsets: Vec<u32>,
    pairs: Vec<u8>,
    /// The last finished block, and its compressed pairs. The next block uses both buffers again.
    block: Vec<u8>,
    frame: Vec<u8>,
}

impl Builder {
    pub fn push(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.offsets.push(self.pairs.len() as u32);
        let length = value.map_or(DELETED, |value| value.len() as u32);
        let head = u64::from(length) << 16 | u64::from(key.len() as u16);
        self.pairs.extend_from_slice(&head.to_le_bytes()[..PAIR_HEAD]);
        self.pairs.extend_from_slice(key);
        self.pairs.extend_from_slice(value.unwrap_or_default());
    }

    /// The memory of its buffers, in bytes.
    pub fn capacity(&self) -> usize {
        4 * self.offsets.capacity() + self.pairs.capacity() + self.block.capacity() + self.frame.capacity()
    }

    /// The first key; empty if there is none.
    pub fn first(&self) -> &[u8] {
        self.pairs.get(PAIR_HEAD..).map_or(&[], |rest| &rest[..u16_at(&self.pairs, 0) as usize])
    }

    /// Returns `true` if a pair of this size belongs in the next block.
    pub fn is_full_for(&self, key: usize, value: usize, block_bytes: usize) -> bool {
        !self.offsets.is_empty() && self.plain_bytes() + PAIR_HEAD + 4 + key + value > block_bytes
    }

    /// Size of the block without compression.
    pub fn plain_bytes(&self) -> usize {
        FIXED + 4 * self.offsets.len() + self.pairs.len()
    }

    /// Returns the bytes of a block at `offset` in the sorted file `run`, and clears the builder.
    pub fn finish(&mut self, run: u64, offset: u64) -> &[u8] {
        let start = FIXED + 4 * self.offsets.len();
        let block = &mut self.block;
        block.clear();
        block.reserve(start + self.pairs.len());
        block.extend_from_slice(&[0; 4]);
        block.extend_from_slice(&(self.offsets.len() as u32).to_le_bytes());
        for offset in self.offsets.drain(..) {
            block.extend_from_slice(&(start as u32 + offset).to_le_bytes());
        }
        block.append(&mut self.pairs);
        self.sealed(run, offset)
    }

    /// Like [`Builder::finish`], but compresses the block if that saves at least an eighth of it.
    pub fn finish_compressed(&mut self, run: u64, offset: u64, codec: &mut Codec) -> io::Result<&[u8]> {
        if !codec.compress(&self.pairs, &mut self.frame)?
            || COMPRESSED_FIXED + self.frame.len() > self.plain_bytes() / 8 * 7
        {
            return Ok(self.finish(run, offset));
        }
        let head = [0, self.offsets.len() as u32 | COMPRESSED, self.pairs.len() as u32].map(u32::to_le_bytes);
        self.offsets.clear();
        self.pairs.clear();
        head.as_flattened().clone_into(&mut self.block);
        self.block.extend_from_slice(&self.frame);
        Ok(self.sealed(run, offset))
    }

    fn sealed(&mut self, run: u64, offset: u64) -> &[u8] {
        self.block = seal(run, offset, std::mem::take(&mut self.block));
        &self.block
    }
}

/// Fills in the CRC at the front of a block.
pub(super) fn seal(run: u64, offset: u64, mut block: Vec<u8>) -> Vec<u8> {
    let crc = crc(run, offset, &block);
    block[..4].copy_from_slice(&crc.to_le_bytes());
    block
}

pub(super) fn is_zstd(stored: &[u8]) -> bool {
    is_compressed(stored) && !stored.get(COMPRESSED_FIXED..).is_some_and(lz4::is_frame)
}

pub(super) fn is_compressed(stored: &[u8]) -> bool {
    stored.len() >= FIXED && u32_at(stored, 4) & COMPRESSED != 0
}

/// Returns the plain form of a compressed block, without its CRC. `None` if its content contradicts its head.
fn decompress(stored: &[u8], mut block: Vec<u8>) -> Option<Vec<u8>> {
    let (head, frame) = stored.split_at_checked(COMPRESSED_FIXED)?;
    let (count, bytes) = (u32_at(head, 4) & !COMPRESSED, u32_at(head, FIXED) as usize);
    if bytes > PAIRS_BYTES_MAX || count as usize > bytes.min(BLOCK_BYTES) / PAIR_HEAD {
        return None;
    }
    let start = FIXED + 4 * count as usize;
    if block.capacity() < start + bytes {
        block = vec![0; start + bytes];
    }
    block.resize(start + bytes, 0);
    let pairs = &mut block[start..];
    let is_filled = match lz4::is_frame(frame) {
        true => lz4::fill(pairs, frame),
        false => DECOMPRESSOR.with_borrow_mut(|zstd| zstd.decompress_to_buffer(frame, pairs)).ok() == Some(bytes),
    };
    if !is_filled {
        return None;
    }
    block[4..FIXED].copy_from_slice(&count.to_le_bytes());
    let mut pair = start;
    for offset in (FIXED..start).step_by(4) {
        block[offset..offset + 4].copy_from_slice(&(pair as u32).to_le_bytes());
        let (_, key_end, value_end) = pair_bounds(&block, pair)?;
        pair = value_end.unwrap_or(key_end);
    }
    (pair == block.len()).then_some(block)
}

/// Start of the key, its end, and the end of the value of the pair at byte `pair`. `None` if it ends behind the block.
fn pair_bounds(block: &[u8], pair: usize) -> Option<(usize, usize, Option<usize>)> {
    let head = block.get(pair..pair + PAIR_HEAD)?;
    let (key, value) = (u16_at(head, 0) as usize, u32_at(head, 2));
    let start = pair + PAIR_HEAD;
    let end = (value != DELETED).then(|| start + key + value as usize);
    (end.unwrap_or(start + key) <= block.len()).then_some((start, start + key, end))
}

fn crc(run: u64, offset: u64, block: &[u8]) -> u32 {
    let place = crc32c::crc32c_append(crc32c::crc32c(&run.to_le_bytes()), &offset.to_le_bytes());
    crc32c::crc32c_append(place, &block[4..])
}

/// A checked block, in its plain form.
#[derive(Debug, Clone)]
pub(super) struct Block(Bytes);

impl Block {
    /// Checks the bytes that are at `offset` in the sorted file `run`; `None` if they are damaged.
    /// A compressed block uses the memory of `spare`, if that is large enough.
    pub fn open(run: u64, offset: u64, bytes: Bytes, spare: Vec<u8>) -> Option<Self> {
        if bytes.len() < FIXED || u32_at(&bytes, 0) != crc(run, offset, &bytes) {
            return None;
        }
        if is_compressed(&bytes) {
            return decompress(&bytes, spare).map(|plain| Self(plain.into()));
        }
        let block = Self(bytes);
        let fits = |at| block.bounds(at).is_some();
        (block.0.len() >= FIXED + 4 * block.len() && (0..block.len()).all(fits)).then_some(block)
    }

    /// Its memory, for the next block. Empty if that is shared or large.
    pub fn into_spare(self) -> Vec<u8> {
        self.0.try_into_mut().ok().filter(|own| own.capacity() <= SMALL_BLOCK_BYTES).map(Vec::from).unwrap_or_default()
    }

    pub fn size(&self) -> usize {
        self.0.len()
    }

    /// Number of pairs.
    pub fn len(&self) -> usize {
        u32_at(&self.0, 4) as usize
    }

    pub fn key(&self, at: usize) -> &[u8] {
        self.bytes(self.ranges(at).0)
    }

    /// The places of the key and of the value at `at`. A deletion has no value.
    pub fn ranges(&self, at: usize) -> (Range<usize>, Option<Range<usize>>) {
        self.bounds(at).map_or((0..0, None), |(start, middle, end)| (start..middle, end.map(|end| middle..end)))
    }

    pub fn bytes(&self, range: Range<usize>) -> &[u8] {
        &self.0[range]
    }

    /// The value at `at`; `None` for a deletion.
    pub fn value(&self, at: usize) -> Option<&[u8]> {
        self.ranges(at).1.map(|value| self.bytes(value))
    }

    /// The first pair whose key is not below `key`.
    pub fn lower_bound(&self, key: &[u8]) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low + (high - low) / 2;
            if self.key(middle) < key { low = middle + 1 } else { high = middle }
        }
        low
    }

    /// The last pair whose key is not above `key`. In an index block, it leads to `key`.
    pub fn last_upto(&self, key: &[u8]) -> Option<usize> {
        let at = self.lower_bound(key);
        if at < self.len() && self.key(at) == key { Some(at) } else { at.checked_sub(1) }
    }

    /// Looks up `key`. `None` if the block does not contain it, `Some(None)` if it is deleted.
    pub fn find(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        let at = self.lower_bound(key);
        (at < self.len() && self.key(at) == key).then(|| self.value(at))
    }

    /// Start of the key, its end, and the end of the value. `None` if a damaged block points past its end.
    fn bounds(&self, at: usize) -> Option<(usize, usize, Option<usize>)> {
        let bytes = self.0.as_ref();
        let offset = FIXED + 4 * at;
        pair_bounds(bytes, u32_at(bytes.get(offset..offset + 4)?, 0) as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_and_deletions_are_found_and_any_flipped_byte_is_noticed() {
        let mut builder = Builder::default();
        assert_eq!(builder.first(), b"");
        builder.push(b"a", Some(b"1"));
        builder.push(b"b", None);
        builder.push(b"d", Some(b""));
        assert_eq!(builder.first(), b"a");
        let bytes = builder.finish(7, 3).to_vec();
        assert_eq!(builder.first(), b"");
        let open = |offset, bytes: &[u8]| Block::open(7, offset, Bytes::copy_from_slice(bytes), Vec::new());
        let block = open(3, &bytes).unwrap();
        assert_eq!(block.find(b"a"), Some(Some(&b"1"[..])));
        assert_eq!(block.find(b"b"), Some(None));
        assert_eq!(block.find(b"c"), None);
        assert_eq!(block.find(b"d"), Some(Some(&b""[..])));
        assert_eq!(block.find(b"e"), None);
        assert!(open(4, &bytes).is_none(), "another block's place");
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 32;
            assert!(open(3, &damaged).is_none(), "byte {at}");
        }
    }

    fn open(bytes: Bytes) -> Option<Block> {
        Block::open(7, 0, bytes, Vec::new())
    }

    #[test]
    fn block_of_lz4_has_the_same_pairs_whatever_its_spare_memory_held() {
        let mut builder = Builder::default();
        builder.push(b"a", Some(&[1; 2000]));
        builder.push(b"b", None);
        let stored = Bytes::copy_from_slice(builder.finish_compressed(7, 0, &mut Codec::Lz4).unwrap());
        assert!(stored.len() < 100 && !is_zstd(&stored));
        for spare_bytes in [0, 100, 8000] {
            let block = Block::open(7, 0, stored.clone(), vec![9; spare_bytes]).unwrap();
            assert_eq!([b"a", b"b", b"c"].map(|key| block.find(key)), [Some(Some(&[1; 2000][..])), Some(None), None]);
            assert_eq!(block.size().max(spare_bytes), block.into_spare().capacity());
        }
        assert!((FIXED..stored.len()).all(|end| open(seal(7, 0, stored[..end].to_vec()).into()).is_none()));
    }

    fn compressed(pairs: &[(&[u8], Option<&[u8]>)]) -> Vec<u8> {
        let mut builder = Builder::default();
        pairs.iter().for_each(|(key, value)| builder.push(key, *value));
        builder.finish_compressed(7, 0, &mut Codec::zstd().unwrap()).unwrap().to_vec()
    }

    #[test]
    fn compressed_block_has_the_same_pairs_and_any_flipped_byte_is_noticed() {
        let bytes = compressed(&[(b"a", Some(&[1; 900])), (b"b", None), (b"c", Some(b""))]);
        assert!(bytes.len() < 100);
        let block = open(bytes.clone().into()).unwrap();
        let found = [b"a", b"b", b"c", b"d"].map(|key| block.find(key));
        assert_eq!(found, [Some(Some(&[1; 900][..])), Some(None), Some(Some(&b""[..])), None]);
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 128;
            assert!(open(damaged.into()).is_none(), "byte {at}");
        }
    }

    #[test]
    fn compressed_block_with_a_valid_checksum_and_a_wrong_head_is_refused() {
        let bytes = compressed(&[(b"a", Some(&[1; 900])), (b"b", None)]);
        let counts = [1, 3, u32::MAX].map(|count| (4, count | COMPRESSED));
        for (at, number) in counts.into_iter().chain([0, 913, 915, u32::MAX].map(|length| (FIXED, length))) {
            let mut forged = bytes.clone();
            forged[at..at + 4].copy_from_slice(&number.to_le_bytes());
            assert!(open(seal(7, 0, forged).into()).is_none(), "{number} at byte {at}");
        }
        for length in FIXED..bytes.len() {
            assert!(open(seal(7, 0, bytes[..length].to_vec()).into()).is_none(), "{length} bytes");
        }
        assert!(open(bytes.into()).is_some(), "the thread's context works after errors");
    }

    #[test]
    fn compressed_block_of_the_large_size_is_read() {
        let keys: Vec<_> = (0..2700_u16).map(u16::to_be_bytes).collect();
        let bytes = compressed(&keys.iter().map(|key| (&key[..], None)).collect::<Vec<_>>());
        assert_ne!(u32_at(&bytes, 4) & COMPRESSED, 0);
        let block = open(bytes.into()).unwrap();
        assert!(keys.iter().all(|key| block.find(key) == Some(None)));
    }

    #[test]
    fn largest_pair_is_compressed_and_random_bytes_stay_plain() {
        let (key, value) = (vec![1; STATE_KEY_BYTES_MAX], vec![2; STATE_VALUE_BYTES_MAX]);
        let bytes = compressed(&[(&key, Some(&value))]);
        assert!(bytes.len() < 1 << 20);
        assert!(open(bytes.into()).unwrap().value(0) == Some(&value[..]));
        let mut random = [0; 2000];
        blake3::Hasher::new().finalize_xof().fill(&mut random);
        assert_eq!(u32_at(&compressed(&[(b"a", Some(&random))]), 4), 1);
    }
}
