//! Reads journal records: the table of their places, which the writer fills.

use super::{
    record::{Header, corrupt_record},
    segment::segment_path,
};
use crate::Error;
use parking_lot::RwLock;
use std::{
    collections::VecDeque,
    fs::File,
    io,
    os::unix::fs::FileExt,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

/// The place of every record, shared by the writer and all readers.
///
/// Only the newest segment's file stays open: there can be hundreds of segments, and open files are limited.
#[derive(Debug, Clone)]
pub(crate) struct RecordTable {
    dir: Arc<Path>,
    segments: Arc<RwLock<VecDeque<Segment>>>,
    purge: Arc<RwLock<Purge>>,
}

/// The records that purges remove.
#[derive(Debug, Default)]
struct Purge {
    /// The first record after the beginning of the last purge.
    from: u64,
    /// Earlier records are not kept for other nodes.
    kept_from: u64,
}

#[derive(Debug)]
struct Segment {
    first: u64,
    /// Open while this is the newest segment.
    file: Option<Arc<File>>,
    begun: Instant,
    /// Offset and length of each record.
    records: Vec<(u32, u32)>,
}

impl RecordTable {
    /// An empty table for the segments in `dir`.
    pub fn new(dir: &Path) -> Self {
        Self { dir: dir.into(), segments: Arc::default(), purge: Arc::default() }
    }

    /// Adds a segment without records after the present ones.
    pub fn push_segment(&self, first: u64, file: Arc<File>, begun: Instant) {
        let mut segments = self.segments.write();
        if let Some(newest) = segments.back_mut() {
            newest.file = None;
        }
        segments.push_back(Segment { first, file: Some(file), begun, records: Vec::new() });
    }

    /// Adds the next record to the newest segment.
    pub fn push_record(&self, offset: u64, length: usize) {
        if let Some(newest) = self.segments.write().back_mut() {
            newest.records.push((offset as u32, length as u32));
        }
    }

    /// Reads record `seq` and checks its header. `None` if there is no such record, or no longer.
    pub fn read(&self, seq: u64) -> Result<Option<Vec<u8>>, Error> {
        let unreadable = |e: io::Error| corrupt_record(seq, format!("cannot be read: {e}"));
        let Some((file, offset, length)) = self.find(seq).map_err(unreadable)? else { return Ok(None) };
        let mut record = vec![0; length];
        file.read_exact_at(&mut record, offset).map_err(unreadable)?;
        Header::read(seq, &record)?;
        Ok(Some(record))
    }

    fn find(&self, seq: u64) -> io::Result<Option<(Arc<File>, u64, usize)>> {
        let segments = self.segments.read();
        let after = segments.partition_point(|segment| segment.first <= seq);
        let Some(segment) = after.checked_sub(1).and_then(|at| segments.get(at)) else { return Ok(None) };
        let Some((offset, length)) = segment.records.get((seq - segment.first) as usize).copied() else {
            return Ok(None);
        };
        let file = match &segment.file {
            Some(file) => file.clone(),
            None => Arc::new(File::open(segment_path(&self.dir, segment.first))?),
        };
        Ok(Some((file, u64::from(offset), length as usize)))
    }

    /// First sequence number of the segment that holds `seq`, or of the newest segment.
    pub(super) fn segment_of(&self, seq: u64) -> Option<u64> {
        let segments = self.segments.read();
        let holds = |s: &Segment| s.first + s.records.len() as u64 > seq;
        segments.iter().find(|s| holds(s)).or(segments.back()).map(|s| s.first)
    }

    /// The first record of the segments to keep: the newest `count` of them, except those that were completed longer
    /// than `kept_for` ago, or that a purge has expired. The newest segment is always kept.
    pub fn kept_from(&self, count: usize, kept_for: Duration) -> Option<u64> {
        let segments = self.segments.read();
        let too_many = segments.len().saturating_sub(count.max(1));
        // A segment is complete when the next one begins.
        let too_old = segments.iter().skip(1).take_while(|next| next.begun.elapsed() >= kept_for).count();
        segments.get(too_many.max(too_old)).map(|segment| segment.first.max(self.purge.read().kept_from))
    }

    /// The number of segments before the newest one.
    pub fn full_segments(&self) -> usize {
        self.segments.read().len().saturating_sub(1)
    }

    /// True while a purge waits for the removal of segments.
    pub fn has_expired_segments(&self) -> bool {
        let kept_from = self.purge.read().kept_from;
        self.segments.read().front().is_some_and(|oldest| oldest.first < kept_from)
    }

    /// Records that a purge removes all records before `seq`.
    pub(super) fn begin_purge(&self, seq: u64) {
        self.purge.write().from = seq;
    }

    /// Stops keeping the records that the purge removes.
    pub fn expire_purged(&self) {
        let mut purge = self.purge.write();
        purge.kept_from = purge.from;
    }

    /// The first record that the purge leaves.
    pub fn purged_before(&self) -> u64 {
        self.purge.read().from
    }

    /// Removes the segments before the one that begins with `oldest`, and returns their first sequence numbers.
    pub(super) fn take_before(&self, oldest: u64) -> Vec<u64> {
        let mut segments = self.segments.write();
        let gone = segments.partition_point(|segment| segment.first < oldest);
        segments.drain(..gone).map(|segment| segment.first).collect()
    }

    /// The file, offset and length of every record, for tests that damage them.
    #[cfg(test)]
    pub fn all(&self) -> Vec<(u64, Arc<File>, u64, usize)> {
        let seqs_of = |segment: &Segment| segment.first..segment.first + segment.records.len() as u64;
        let seqs: Vec<u64> = self.segments.read().iter().flat_map(seqs_of).collect();
        let place = |seq| self.find(seq).ok().flatten().map(|(file, offset, length)| (seq, file, offset, length));
        seqs.into_iter().filter_map(place).collect()
    }
}
