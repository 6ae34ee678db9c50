//! The journal's files: segments of a fixed size, written once from start to end.
//!
//! ```text
//! <first seq, 20 digits>.segment   head | record | record | … | zeros
//! <number>.spare                   a segment that is no longer needed, to be reused
//! head   magic "QJS1" | first seq u64 | oldest seq u64 | previous hash [16] | body bytes u32 | CRC32C u32
//!        | body: meta values
//! ```
//!
//! The head is a link of the hash chain: it contains the hash of the record before it, and the first record after it
//! contains the hash of the head. `oldest` is the first sequence number that was still needed when the head was
//! written. Older records may be gone; newer ones must be present.
//!
//! A segment is filled with zeros to its full size before use, and is renamed instead of deleted afterwards. So a sync
//! writes only data, and no metadata of the file system.

use super::{
    record::{Hash, hash, u32_at, u64_at},
    votes_and_marks::Meta,
};
use crate::{Error, access};
use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::{FileExt, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

const MAGIC: &[u8; 4] = b"QJS1";
const HEAD_BYTES: usize = 44;
const SEGMENT_SUFFIX: &str = ".segment";
const SPARE_SUFFIX: &str = ".spare";
/// Valid sequence numbers of records. No journal reaches the end.
const SEQS: std::ops::Range<u64> = 1..1 << 62;
/// The largest valid body of a head, in bytes. The votes and marks of every shard fit many times.
const BODY_BYTES_MAX: usize = 64 << 20;

/// The head of a segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SegmentHead {
    pub first: u64,
    pub oldest: u64,
    pub previous: Hash,
    pub meta: Meta,
}

impl SegmentHead {
    pub fn encode(&self) -> Vec<u8> {
        let body = self.meta.encode();
        let mut bytes = vec![0; HEAD_BYTES];
        bytes[..4].copy_from_slice(MAGIC);
        bytes[4..12].copy_from_slice(&self.first.to_le_bytes());
        bytes[12..20].copy_from_slice(&self.oldest.to_le_bytes());
        bytes[20..36].copy_from_slice(&self.previous);
        bytes[36..40].copy_from_slice(&(body.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&body);
        let crc = head_crc(&bytes);
        bytes[40..44].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Reads the head of segment `first`: the head, its length, and its hash.
    pub fn read(first: u64, file: &File) -> Result<(Self, u64, Hash), Error> {
        let bad = |detail: String| Error::Corrupt { place: format!("journal segment {first}"), detail };
        let mut bytes = vec![0; HEAD_BYTES];
        file.read_exact_at(&mut bytes, 0).map_err(|e| bad(format!("its head cannot be read: {e}")))?;
        let body = u32_at(&bytes, 36) as usize;
        if &bytes[..4] != MAGIC || body > BODY_BYTES_MAX {
            return Err(bad("its head is malformed".into()));
        }
        bytes.resize(HEAD_BYTES + body, 0);
        file.read_exact_at(&mut bytes[HEAD_BYTES..], HEAD_BYTES as u64)
            .map_err(|e| bad(format!("its head cannot be read: {e}")))?;
        if u32_at(&bytes, 40) != head_crc(&bytes) {
            return Err(bad("the checksum of its head does not match".into()));
        }
        let meta = Meta::decode(&bytes[HEAD_BYTES..]).ok_or_else(|| bad("its meta values are malformed".into()))?;
        let mut previous = Hash::default();
        previous.copy_from_slice(&bytes[20..36]);
        let head = Self { first: u64_at(&bytes, 4), oldest: u64_at(&bytes, 12), previous, meta };
        if head.first != first {
            return Err(bad(format!("it is segment {}", head.first)));
        }
        if !SEQS.contains(&first) {
            return Err(bad("no record has its number".into()));
        }
        Ok((head, bytes.len() as u64, hash(&bytes)))
    }
}

fn head_crc(head: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&head[..40]), &head[HEAD_BYTES..])
}

/// The directory of the segments, and the spares in it.
#[derive(Debug)]
pub(crate) struct SegmentDir {
    path: PathBuf,
    spares: Vec<PathBuf>,
    next_spare: u64,
    /// False during a purge, because a reused file keeps old bytes behind its last record.
    reuses: bool,
    segment_bytes: u64,
}

/// Maximum number of spares. Further segments are deleted when they are retired.
const SPARES_MAX: usize = 4;

impl SegmentDir {
    /// Opens or creates the directory. Returns the first sequence numbers of its segments, in order.
    pub fn open(path: PathBuf, segment_bytes: u64) -> io::Result<(Self, Vec<u64>)> {
        access::create_data_dir(&path)?;
        let mut dir = Self { path, spares: Vec::new(), next_spare: 0, reuses: true, segment_bytes };
        let mut segments = Vec::new();
        for item in fs::read_dir(&dir.path)? {
            let item = item?;
            let Ok(name) = item.file_name().into_string() else { continue };
            if let Some(first) = name.strip_suffix(SEGMENT_SUFFIX).and_then(|n| n.parse().ok()) {
                segments.push(first);
            } else if let Some(number) = name.strip_suffix(SPARE_SUFFIX).and_then(|n| n.parse::<u64>().ok()) {
                dir.next_spare = dir.next_spare.max(number + 1);
                dir.spares.push(item.path());
            }
        }
        segments.sort_unstable();
        Ok((dir, segments))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn segment_bytes(&self) -> u64 {
        self.segment_bytes
    }

    /// Returns `true` if the next segment needs no more disk space.
    pub fn has_spare(&self) -> bool {
        !self.spares.is_empty()
    }

    pub fn open_segment(&self, first: u64) -> io::Result<File> {
        OpenOptions::new().read(true).write(true).open(self.segment_path(first))
    }

    /// Creates a segment that begins with `head`, and makes it and its name durable.
    pub fn create(&mut self, head: &SegmentHead) -> io::Result<(File, Vec<u8>)> {
        let path = self.segment_path(head.first);
        match self.spares.pop() {
            Some(spare) => fs::rename(spare, &path)?,
            None => self.allocate(&path)?,
        }
        let file = OpenOptions::new().read(true).write(true).open(&path)?;
        let bytes = head.encode();
        file.write_all_at(&bytes, 0)?;
        file.sync_all()?;
        self.sync()?;
        Ok((file, bytes))
    }

    /// Retires a segment: it becomes a spare, or is deleted if there are enough.
    pub fn retire(&mut self, first: u64) -> io::Result<()> {
        let path = self.segment_path(first);
        if !self.reuses || self.spares.len() >= SPARES_MAX {
            return fs::remove_file(path);
        }
        let spare = self.path.join(format!("{}{SPARE_SUFFIX}", self.next_spare));
        self.next_spare += 1;
        fs::rename(path, &spare)?;
        self.spares.push(spare);
        Ok(())
    }

    /// Deletes all spares, and keeps no new ones until [`SegmentDir::resume_reuse`].
    pub fn stop_reuse(&mut self) -> io::Result<()> {
        self.reuses = false;
        self.spares.drain(..).try_for_each(fs::remove_file)
    }

    pub fn resume_reuse(&mut self) {
        self.reuses = true;
    }

    pub fn sync(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }

    fn segment_path(&self, first: u64) -> PathBuf {
        segment_path(&self.path, first)
    }

    fn allocate(&self, path: &Path) -> io::Result<()> {
        let mut options = OpenOptions::new();
        let file = options.write(true).create(true).truncate(true).mode(access::FILE_MODE).open(path)?;
        wipe(&file, 0, self.segment_bytes)?;
        file.sync_all()
    }
}

/// The path of the segment that begins with record `first`.
pub(crate) fn segment_path(dir: &Path, first: u64) -> PathBuf {
    dir.join(format!("{first:020}{SEGMENT_SUFFIX}"))
}

/// Writes zeros from `from` to `to`.
pub(crate) fn wipe(file: &File, from: u64, to: u64) -> io::Result<()> {
    // Linux may cache the bytes of one write as one unit, a folio. Each later record would mark its whole folio as
    // dirty, and each sync would go through all of it.
    const STEP: u64 = 16 << 10;
    let zeros = vec![0; STEP.min(to.saturating_sub(from)) as usize];
    let mut at = from;
    while at < to {
        let length = STEP.min(to - at) as usize;
        file.write_all_at(&zeros[..length], at)?;
        at += length as u64;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use quorate_entity::GroupId;

    fn head(first: u64) -> SegmentHead {
        let mut meta = Meta::default();
        meta.set_vote(GroupId(1), Bytes::from_static(b"vote"));
        SegmentHead { first, oldest: 1, previous: [7; 16], meta }
    }

    #[test]
    fn any_flipped_byte_of_a_head_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let (mut segments, found) = SegmentDir::open(dir.path().join("journal"), 64 << 10).unwrap();
        assert!(found.is_empty());
        let (file, bytes) = segments.create(&head(5)).unwrap();
        assert_eq!(SegmentHead::read(5, &file).unwrap(), (head(5), bytes.len() as u64, hash(&bytes)));
        for at in 0..bytes.len() {
            file.write_all_at(&[bytes[at] ^ 8], at as u64).unwrap();
            let noticed = matches!(SegmentHead::read(5, &file), Err(Error::Corrupt { place, .. }) if place == "journal segment 5");
            assert!(noticed, "byte {at}");
            file.write_all_at(&bytes[at..=at], at as u64).unwrap();
        }
    }

    /// Found by a fuzzer: such heads with valid checksums made the journal panic at open.
    #[test]
    fn a_segment_of_records_that_cannot_be_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let (mut segments, _) = SegmentDir::open(dir.path().join("journal"), 64 << 10).unwrap();
        for first in [0, 1 << 62, u64::MAX] {
            let (file, _) = segments.create(&head(first)).unwrap();
            assert!(matches!(SegmentHead::read(first, &file), Err(Error::Corrupt { .. })), "{first}");
        }
    }

    #[test]
    fn segments_that_are_done_with_are_used_again_up_to_a_bound() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("journal");
        let (mut segments, _) = SegmentDir::open(path.clone(), 64 << 10).unwrap();
        (1..=7).for_each(|first| drop(segments.create(&head(first)).unwrap()));
        (1..=6).for_each(|first| segments.retire(first).unwrap());
        let (mut segments, found) = SegmentDir::open(path.clone(), 64 << 10).unwrap();
        assert_eq!((found, segments.spares.len()), (vec![7], SPARES_MAX));
        let (file, _) = segments.create(&head(8)).unwrap();
        assert_eq!((file.metadata().unwrap().len(), segments.spares.len()), (64 << 10, SPARES_MAX - 1));
        assert_eq!(fs::read_dir(&path).unwrap().count(), 2 + SPARES_MAX - 1);
    }
}
