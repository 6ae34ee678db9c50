//! The journal's writer.
//!
//! ```text
//! drafts ─▶ seal (hash chain) ─▶ append to the current segment ─▶ update the table ─▶ sync ─▶ head file
//!             └ no room: rotate ─▶ sync ─▶ head file, durable ─▶ next segment, durable ─▶ retire old segments
//! ```

use super::{
    head_file::{Head, HeadFile},
    packer::Draft,
    reader::RecordTable,
    record::{Hash, hash},
    segment::{SegmentDir, SegmentHead},
    votes_and_marks::Meta,
};
use crate::space::DiskSpace;
use std::{fs::File, io, os::unix::fs::FileExt, sync::Arc, time::Instant};

/// The journal's writer.
#[derive(Debug)]
pub(crate) struct Journal {
    dir: SegmentDir,
    table: RecordTable,
    head: HeadFile,
    space: DiskSpace,
    /// The segment being written and its first sequence number; `None` before the first record.
    current: Option<(u64, Arc<File>)>,
    /// Offset of the next record in the segment.
    end: u64,
    /// The hash that the next record is chained to: that of the last record, or of the segment's head.
    chain: Hash,
    newest: Head,
}

/// The end of an opened journal, where writing continues.
pub(crate) struct End {
    pub current: Option<(u64, Arc<File>)>,
    pub end: u64,
    pub chain: Hash,
    pub newest: Head,
}

impl Journal {
    pub fn new(dir: SegmentDir, table: RecordTable, head: HeadFile, space: DiskSpace, end: End) -> Self {
        let End { current, end, chain, newest } = end;
        Self { dir, table, head, space, current, end, chain, newest }
    }

    pub fn next_seq(&self) -> u64 {
        self.newest.seq + 1
    }

    /// Appends records. They are durable after [`Journal::sync`]. `meta` holds the values after these records, and
    /// `oldest_live` is the first record that must be kept.
    pub fn append(&mut self, drafts: Vec<Draft>, meta: &Meta, oldest_live: u64) -> io::Result<()> {
        for mut draft in drafts {
            let seq = self.next_seq();
            let has_room = self.end + draft.len() as u64 <= self.dir.segment_bytes();
            let file = match &self.current {
                Some((first, file)) if has_room || *first == seq => file.clone(),
                _ => self.rotate(meta, oldest_live)?,
            };
            let (bytes, hash) = draft.seal(seq, self.chain);
            let length = bytes.len();
            file.write_all_at(bytes, self.end)?;
            self.table.push_record(self.end, length);
            self.end += length as u64;
            self.chain = hash;
            self.newest = Head { seq, hash };
        }
        Ok(())
    }

    /// Makes everything written durable, then notes that in the head file.
    pub fn sync(&mut self) -> io::Result<()> {
        if let Some((_, file)) = &self.current {
            file.sync_data()?;
        }
        self.head.write(self.newest)
    }

    /// Notes the newest record in the head file and syncs that file. The record must be durable already.
    pub fn note_durably(&mut self) -> io::Result<()> {
        self.head.write(self.newest)?;
        self.head.sync()
    }

    /// Ends the present segment, which must have a record.
    pub fn end_segment(&mut self, meta: &Meta, oldest_live: u64) -> io::Result<()> {
        self.rotate(meta, oldest_live).map(drop)
    }

    /// Ends the present segment. Later ones have no bytes of it or of earlier ones.
    pub fn begin_purge(&mut self, meta: &Meta, oldest_live: u64) -> io::Result<()> {
        self.dir.stop_reuse()?;
        self.end_segment(meta, oldest_live)?;
        self.table.begin_purge(self.next_seq());
        Ok(())
    }

    /// Ends the present segment, and durably deletes those that are no longer needed.
    pub fn end_purge(&mut self, meta: &Meta, oldest_live: u64) -> io::Result<()> {
        self.end_segment(meta, oldest_live)?;
        self.dir.resume_reuse();
        self.dir.sync()
    }

    /// Begins a new segment, and retires those that are no longer needed.
    fn rotate(&mut self, meta: &Meta, oldest_live: u64) -> io::Result<Arc<File>> {
        self.sync()?;
        // Recovery relies on this order: a segment is created only after the note of all earlier records is durable.
        self.head.sync()?;
        let first = self.next_seq();
        let oldest = self.table.segment_of(oldest_live).filter(|_| oldest_live < first).unwrap_or(first);
        let head = SegmentHead { first, oldest, previous: self.chain, meta: meta.clone() };
        if !self.dir.has_spare() {
            self.space.make_room(self.dir.segment_bytes());
        }
        let (file, bytes) = self.dir.create(&head)?;
        let file = Arc::new(file);
        self.table.push_segment(first, file.clone(), Instant::now());
        (self.end, self.chain) = (bytes.len() as u64, hash(&bytes));
        self.current = Some((first, file.clone()));
        // These files may be missing only now that the new segment's head says so.
        for gone in self.table.take_before(oldest) {
            self.dir.retire(gone)?;
        }
        Ok(file)
    }
}
