//! The store on disk: the journal in segment files, the state in sorted files or in sled.

use super::{
    Done, EntryRecord, Error, GroupState, Options, PurgeStep, StateChanges, StateEngine, StateRead, Storage, Write,
    any_state::AnyState,
    faults::Faults,
    format::{self, FORMAT_WRITTEN_MIN},
    journal::{
        entry_runs::{At, Run},
        extension::Extension,
        index::{Index, Place},
        reader::RecordTable,
        record::{Block, corrupt_record},
    },
    pipeline::{Job, NewSegment, Pipeline},
    purge::{RewriteRequest, no_room},
    recover::{self, DirLock, Recovered},
    set_aside::delete_set_aside,
    space::DiskSpace,
    state::Nothing,
};
use bytes::{Bytes, BytesMut};
use crossbeam_channel::Sender;
use parking_lot::Mutex;
use quorate_entity::GroupId;
use std::{
    ops::Range,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering},
    },
    time::Duration,
};

/// The journal that is kept for other nodes takes at most 1/10 of the disk.
const JOURNAL_SHARE: u64 = 10;
/// Maximum number of waiting rewrites and deletions of the state.
const REWRITES_MAX: usize = 4096;

/// A journal and a state store in one directory.
///
/// Dropping it completes all queued writes, calls every `done`, and releases the directory.
pub struct DiskStorage {
    // Dropped in this order: the state store's writer still writes to the journal, and the lock is released last.
    state_pipeline: Pipeline<Nothing>,
    journal_pipeline: Pipeline<Index>,
    table: RecordTable,
    state: AnyState,
    /// The callers that wait for a rewrite of the state.
    rewrites: Sender<RewriteRequest>,
    segment_bytes: u64,
    segments_kept: usize,
    kept_for: Duration,
    extension: Extension,
    space: DiskSpace,
    faults: Faults,
    dir: PathBuf,
    format: AtomicU16,
    /// Locked while the directory is marked with a format.
    marking: Mutex<()>,
    _lock: DirLock,
}

impl DiskStorage {
    /// Opens the store in `dir`, or creates it if there is none. Checks everything that the store has acknowledged.
    ///
    /// # Errors
    /// [`Error::Unusable`] if the directory cannot be written to or has another format, [`Error::InUse`] if another
    /// store has it open, [`Error::Corrupt`] if anything acknowledged is damaged or missing.
    pub fn open(dir: &Path, options: &Options) -> Result<Self, Error> {
        Self::open_with_faults(dir, options, Faults::none())
    }

    /// Like [`DiskStorage::open`]. `faults` can hold back the syncs or make them fail.
    pub fn open_with_faults(dir: &Path, options: &Options, faults: Faults) -> Result<Self, Error> {
        let recovered = recover::open(dir, options, faults.clone())?;
        let Recovered { journal, index, table, state, space, lock, poison, format } = recovered;
        let journal_pipeline = Pipeline::start("storage-journal", index, options, poison.clone(), journal)?;
        let journal = journal_pipeline.shared();
        let (rewrites, waiting) = crossbeam_channel::bounded(REWRITES_MAX);
        let (state, state_pipeline) = state.start(options, space.clone(), faults.clone(), journal, waiting, poison)?;
        let kept = options.journal_kept.as_u64().min(space.size_bytes() / JOURNAL_SHARE);
        let segments_kept = kept.div_ceil(options.segment_bytes.as_u64().max(1)) as usize;
        let kept_for = options.journal_kept_for;
        let storage = Self {
            state_pipeline,
            journal_pipeline,
            table,
            state,
            rewrites,
            segment_bytes: options.segment_bytes.as_u64(),
            segments_kept,
            kept_for,
            extension: Extension::new(options, space.size_bytes() / JOURNAL_SHARE),
            space,
            faults,
            dir: dir.to_owned(),
            format: format.into(),
            marking: Mutex::default(),
            _lock: lock,
        };
        storage.start_merges_if_marked();
        Ok(storage)
    }

    /// The engine with which the directory was created, whatever [`Options::state_engine`] says.
    pub fn state_engine(&self) -> StateEngine {
        self.state.engine()
    }

    /// Merges begin with the first job of the state's writer, so none changes a directory of an older format.
    fn start_merges_if_marked(&self) {
        if self.format.load(Ordering::Relaxed) >= FORMAT_WRITTEN_MIN {
            self.state_pipeline.shared().note(Job::Rewrite);
        }
    }

    fn new_segment(&self, reason: NewSegment, done: Done) {
        let has_room = match reason {
            NewSegment::ForgetLogs(_) => self.space.has_room_to_free(self.segment_bytes),
            _ => !self.space.is_read_only() && self.space.has_room(self.segment_bytes),
        };
        if !has_room {
            return done(Err(no_room("a segment of the journal")));
        }
        self.journal_pipeline.shared().request(Job::NewSegment(reason), done);
    }

    fn delete_segments(&self, done: Done) {
        let before = self.table.purged_before();
        match self.journal_pipeline.view(|index| index.group_before(before)) {
            Some(GroupId(group)) => {
                done(Err(Error::Refused { detail: format!("group {group} still needs old entries of the journal") }));
            }
            None => self.new_segment(NewSegment::EndPurge, done),
        }
    }

    fn rewrite_state(&self, done: Done) {
        if let Err(error) = delete_set_aside(&self.dir) {
            return done(Err(Error::Refused { detail: format!("the store that was set aside stays: {error}") }));
        }
        self.request_rewrite(RewriteRequest { deleted: None, done });
    }

    fn delete_range(&self, range: Range<Vec<u8>>, done: Done) {
        match self.state.engine() {
            StateEngine::Runs => self.request_rewrite(RewriteRequest { deleted: Some(range), done }),
            StateEngine::Sled => done(Err(Error::Refused { detail: "sled deletes only single pairs".into() })),
        }
    }

    fn request_rewrite(&self, request: RewriteRequest) {
        if self.space.is_read_only() && request.deleted.is_none() {
            return (request.done)(Err(no_room("a copy of the state")));
        }
        match self.rewrites.try_send(request) {
            Ok(()) => self.state_pipeline.shared().note(Job::Rewrite),
            Err(error) => {
                let done = error.into_inner().done;
                done(Err(Error::Refused { detail: "the state store takes no further rewrite".into() }));
            }
        }
    }

    /// The places of the journal's records, for tests that damage them.
    #[cfg(test)]
    pub(super) fn table(&self) -> &RecordTable {
        &self.table
    }

    /// sled's tree, for tests that damage it.
    #[cfg(test)]
    pub(super) fn state_tree(&self) -> sled::Tree {
        self.state.tree()
    }
}

impl Drop for DiskStorage {
    fn drop(&mut self) {
        self.faults.release();
    }
}

impl Storage for DiskStorage {
    fn submit(&self, write: Write, done: Done) {
        if let Err(error) = self.raise_format(FORMAT_WRITTEN_MIN) {
            return done(Err(error));
        }
        match write {
            Write::State(_) => self.state_pipeline.submit(write, done),
            _ => self.journal_pipeline.submit(write, done),
        }
    }

    fn submit_state(&self, changes: Box<dyn StateChanges>, done: Done) {
        if let Err(error) = self.raise_format(FORMAT_WRITTEN_MIN) {
            return done(Err(error));
        }
        self.state_pipeline.submit(Job::State(changes), done);
    }

    fn group(&self, group: GroupId) -> GroupState {
        self.journal_pipeline.view(|index| index.state(group))
    }

    fn entries(&self, group: GroupId, range: Range<u64>) -> Result<Vec<EntryRecord>, Error> {
        read_entries(&self.journal_pipeline, &self.table, group, range)
    }

    fn space(&self) -> &DiskSpace {
        &self.space
    }

    fn outdated(&self, group: GroupId) -> Option<u64> {
        let kept_from = self.table.kept_from(self.segments_kept, self.kept_for)?;
        self.journal_pipeline.view(|index| index.last_before(group, kept_from))
    }

    fn may_keep_more(&self) -> bool {
        if self.space.is_low() || self.table.has_expired_segments() {
            return false;
        }
        let runs = self.journal_pipeline.view(|index| index.runs());
        self.extension.allows(self.table.full_segments() as u64 * self.segment_bytes, runs, self.space.state_bytes())
    }

    fn pin(&self, group: GroupId) -> Arc<dyn StateRead> {
        self.state.pin(group)
    }

    fn format(&self) -> Option<u16> {
        Some(self.format.load(Ordering::Relaxed))
    }

    fn raise_format(&self, format: u16) -> Result<(), Error> {
        if format <= self.format.load(Ordering::Relaxed) {
            return Ok(());
        }
        let _marking = self.marking.lock();
        format::mark(&self.dir, format).map_err(|e| recover::unusable(&self.dir, &e))?;
        self.format.fetch_max(format, Ordering::Relaxed);
        self.start_merges_if_marked();
        Ok(())
    }

    fn purge(&self, step: PurgeStep, done: Done) {
        if let Err(error) = self.raise_format(FORMAT_WRITTEN_MIN) {
            return done(Err(error));
        }
        match step {
            PurgeStep::ForgetLogs(groups) => self.new_segment(NewSegment::ForgetLogs(groups), done),
            PurgeStep::CloseSegment => self.new_segment(NewSegment::BeginPurge, done),
            PurgeStep::ExpireSegments => {
                self.table.expire_purged();
                done(Ok(()));
            }
            PurgeStep::DeleteSegments => self.delete_segments(done),
            PurgeStep::RewriteState => self.rewrite_state(done),
            PurgeStep::DeleteBelow(key) => self.delete_range(Vec::new()..key, done),
            PurgeStep::DeleteRange(range) => self.delete_range(range, done),
        }
    }
}

impl StateRead for DiskStorage {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.state.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
        self.state.scan(start, end, limit)
    }
}

/// Reads the entries of `range` from the records that the index names.
pub(super) fn read_entries(
    journal: &Pipeline<Index>,
    table: &RecordTable,
    group: GroupId,
    range: Range<u64>,
) -> Result<Vec<EntryRecord>, Error> {
    loop {
        let places = journal.view(|index| index.places(group, range.clone()));
        let mut reader = Reader { table, last: None };
        let mut entries = Vec::new();
        match places.iter().try_for_each(|run| reader.run(group, run, &mut entries)) {
            Ok(()) => return Ok(entries),
            Err(error) if are_still_at(journal, group, &places) => return Err(error),
            // The entries were purged after the index lookup, and perhaps overwritten: look them up again.
            Err(_) => {}
        }
    }
}

fn are_still_at(journal: &Pipeline<Index>, group: GroupId, places: &[Run<Place>]) -> bool {
    journal.view(|index| places.iter().all(|run| index.places(group, run.first..run.end) == std::slice::from_ref(run)))
}

/// Reads ranges of entries. Keeps the last record, because neighbouring ranges are often in the same one.
struct Reader<'a> {
    table: &'a RecordTable,
    last: Option<(u64, Bytes)>,
}

impl Reader<'_> {
    fn run(&mut self, group: GroupId, run: &Run<Place>, into: &mut Vec<EntryRecord>) -> Result<(), Error> {
        match &run.place {
            Place::Queued { entries, .. } => {
                into.extend(entries.iter().filter(|e| (run.first..run.end).contains(&e.index)).cloned());
                Ok(())
            }
            Place::Stored(at) if at.parts > 0 => self.parts(group, run.first, *at, into),
            Place::Stored(at) => {
                let record = self.record(at.seq)?;
                let block = Block::read(at.seq, &record, at.offset as usize)?;
                let before = into.len();
                block.entries(run.first..run.end, into)?;
                if block.group != group || (into.len() - before) as u64 != run.end - run.first {
                    return Err(block.corrupt("not the entries that were written there"));
                }
                Ok(())
            }
        }
    }

    fn parts(&mut self, group: GroupId, index: u64, at: At, into: &mut Vec<EntryRecord>) -> Result<(), Error> {
        let mut payload = BytesMut::new();
        let mut entry = (0, 0);
        for seq in at.records() {
            let record = self.record(seq)?;
            let block = Block::read(seq, &record, at.offset as usize)?;
            let (number, total, bytes) = block.part()?;
            if (block.group, block.first, u64::from(number)) != (group, index, seq - at.seq) {
                return Err(block.corrupt("not the part that was written there"));
            }
            payload.extend_from_slice(bytes);
            entry = (block.term, total);
        }
        let (term, total) = entry;
        if payload.len() != total {
            return Err(corrupt_record(
                at.seq,
                format!("group {}, entry {index}: {} of {total} bytes", group.0, payload.len()),
            ));
        }
        into.push(EntryRecord { index, term, payload: payload.freeze() });
        Ok(())
    }

    fn record(&mut self, seq: u64) -> Result<Bytes, Error> {
        if let Some((last, record)) = &self.last
            && *last == seq
        {
            return Ok(record.clone());
        }
        let record = self.table.read(seq)?.ok_or_else(|| corrupt_record(seq, "missing".into()))?;
        let record = Bytes::from(record);
        self.last = Some((seq, record.clone()));
        Ok(record)
    }
}
