//! Openraft's log in the shared journal. Recent entries are in memory; older ones are read from the journal.

use super::{
    Position,
    types::{Entry, LogId, Types, compress, decode, encode, from_record, position, to_record},
};
use crate::{
    catalog::LogEnd,
    probe::{self, Point},
};
use openraft::{
    LogState, OptionalSend, RaftLogReader,
    alias::VoteOf,
    entry::RaftEntry,
    storage::{IOFlushed, RaftLogStorage},
};
use parking_lot::Mutex;
use quorate_entity::{__private::invariant, GroupId};
use quorate_storage as storage;
use quorate_storage::{Storage, Write};
use std::{
    collections::BTreeMap,
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::sync::watch;
use tokio_util::task::task_tracker::TaskTrackerToken;

#[derive(Clone)]
pub(crate) struct LogStore(Arc<Shared>);

struct Shared {
    group: GroupId,
    storage: Arc<dyn Storage>,
    cache_bytes_max: usize,
    append_bytes_max: usize,
    log: Mutex<Log>,
    voted_term: VotedTerm,
    last_appended: watch::Sender<Option<LogId>>,
    /// The last field, so that it is dropped after the storage.
    _alive: TaskTrackerToken,
}

/// The last term in which a replica voted or followed a leader. It is set before any other node can learn of the
/// vote.
#[derive(Clone, Default)]
pub(crate) struct VotedTerm(Arc<AtomicU64>);

impl VotedTerm {
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }
}

/// The cached part of the log, and the bounds of the whole log.
#[derive(Default)]
struct Log {
    cache: BTreeMap<u64, Entry>,
    cache_bytes: usize,
    vote: Option<VoteOf<Types>>,
    purged: Option<LogId>,
    last: Option<LogId>,
    /// Entries up to this index are durable, so the cache may drop them.
    durable: u64,
    /// Number of truncations. An append that began before a truncation says nothing about later entries.
    epoch: u64,
}

impl LogStore {
    pub fn open(
        group: GroupId,
        storage: Arc<dyn Storage>,
        cache_bytes_max: usize,
        append_bytes_max: usize,
        alive: TaskTrackerToken,
    ) -> io::Result<Self> {
        let found = storage.group(group);
        let purged: Option<LogId> = match &found.purged {
            Some((_, mark)) => Some(decode(mark)?),
            None => None,
        };
        let last = match found.entries.end.checked_sub(1).filter(|_| !found.entries.is_empty()) {
            Some(index) => {
                let record = storage.entries(group, index..index + 1).map_err(io::Error::other)?.pop();
                let record = record.ok_or_else(|| missing(group, index))?;
                Some(from_record(record)?.log_id())
            }
            None => purged,
        };
        let vote: Option<VoteOf<Types>> = found.vote.as_deref().map(decode).transpose()?;
        let voted_term = VotedTerm::default();
        voted_term.0.store(vote.map_or(0, |vote| vote.leader_id.term), Ordering::SeqCst);
        let durable = last.map_or(0, |id: LogId| id.index());
        let log = Mutex::new(Log { vote, purged, last, durable, ..Log::default() });
        let last_appended = watch::Sender::new(None);
        let shared =
            Shared { group, storage, cache_bytes_max, append_bytes_max, log, voted_term, last_appended, _alive: alive };
        Ok(Self(Arc::new(shared)))
    }

    pub fn voted_term(&self) -> VotedTerm {
        self.0.voted_term.clone()
    }

    /// The end of the last append or snapshot since the log was opened. It may not be durable yet.
    pub fn last_appended(&self) -> watch::Sender<Option<LogId>> {
        self.0.last_appended.clone()
    }

    /// The existing entries with `start <= index < end`.
    fn read(&self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let (mut entries, cached) = {
            let log = self.0.log.lock();
            let cached: Vec<Entry> = log.cache.range(start..end.max(start)).map(|(_, e)| e.clone()).collect();
            let cached_from = cached.first().map_or(end, |e| e.index());
            let first = log.purged.map_or(0, |id| id.index() + 1).max(start);
            let past_last = log.last.map_or(0, |id| id.index() + 1);
            let from_disk = first..cached_from.min(past_last).max(first);
            drop(log);
            (self.read_journal(from_disk)?, cached)
        };
        if entries.is_empty() {
            return Ok(cached);
        }
        entries.extend(cached);
        Ok(entries)
    }

    fn read_journal(&self, range: std::ops::Range<u64>) -> io::Result<Vec<Entry>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let records = self.0.storage.entries(self.0.group, range).map_err(io::Error::other)?;
        records.into_iter().map(from_record).collect()
    }

    fn submit(&self, write: Write) {
        let group = self.0.group;
        self.0.storage.submit(
            write,
            Box::new(move |result| {
                if let Err(error) = result {
                    tracing::error!(group = group.0, %error, "the journal failed");
                }
            }),
        );
    }
}

impl Log {
    fn push(&mut self, entry: Entry, bytes: usize) {
        self.last = Some(entry.log_id());
        self.cache_bytes += bytes;
        self.cache.insert(entry.index(), entry);
    }

    /// Drops the oldest durable entries until the cache is within its bound.
    fn evict(&mut self, bytes_max: usize) {
        while self.cache_bytes > bytes_max {
            match self.cache.first_entry() {
                Some(oldest) if *oldest.key() <= self.durable => {
                    let entry = oldest.remove();
                    self.cache_bytes = self.cache_bytes.saturating_sub(weight(&entry));
                }
                _ => return,
            }
        }
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index + 1,
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        self.read(start, end)
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.0.log.lock().vote)
    }

    /// As many entries as fit into one append request, and at least one.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        const STEP: u64 = 32;
        probe::pause(Point::ReadsLog, None).await;
        let mut entries = Vec::new();
        let mut bytes = 0;
        for from in (start..end).step_by(STEP as usize) {
            for entry in self.read(from, end.min(from + STEP))? {
                bytes += weight(&entry);
                if bytes > self.0.append_bytes_max && !entries.is_empty() {
                    return Ok(entries);
                }
                entries.push(entry);
            }
        }
        Ok(entries)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let log = self.0.log.lock();
        Ok(LogState { last_purged_log_id: log.purged, last_log_id: log.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        // openraft answers a candidate once this function has returned.
        self.0.voted_term.0.store(vote.leader_id.term, Ordering::SeqCst);
        let write = Write::Vote { group: self.0.group, vote: encode(vote)?.into() };
        self.0.storage.write(write).await.map_err(io::Error::other)?;
        self.0.log.lock().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut records = Vec::new();
        let epoch = {
            let mut log = self.0.log.lock();
            for entry in entries {
                records.push(to_record(&entry)?);
                let bytes = weight(&entry);
                log.push(entry, bytes);
            }
            log.evict(self.0.cache_bytes_max);
            self.0.last_appended.send_replace(log.last);
            log.epoch
        };
        records.iter_mut().for_each(compress);
        invariant!(
            records.is_sorted_by(|one, next| one.index + 1 == next.index && one.term <= next.term),
            "APPLY-IS-CONSECUTIVE: the log gets entries out of order"
        );
        let last = records.last().map_or(0, |r| r.index);
        let shared = self.0.clone();
        let done = move |result: Result<(), storage::Error>| {
            let mut log = shared.log.lock();
            if result.is_ok() && log.epoch == epoch {
                log.durable = log.durable.max(last);
            }
            drop(log);
            callback.io_completed(result.map_err(io::Error::other));
        };
        self.0.storage.submit(Write::Append { group: self.0.group, entries: records }, Box::new(done));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        probe::reached(Point::TruncatesLog, None);
        let from = last.map_or(0, |id| id.index() + 1);
        {
            let mut log = self.0.log.lock();
            let gone = log.cache.split_off(&from);
            log.cache_bytes = log.cache_bytes.saturating_sub(gone.values().map(weight).sum());
            if log.last.is_some_and(|old| old.index() >= from) {
                log.last = last.or(log.purged);
            }
            log.durable = log.durable.min(from.saturating_sub(1));
            log.epoch += 1;
        }
        self.submit(Write::Truncate { group: self.0.group, from });
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let moves_the_end = {
            let mut log = self.0.log.lock();
            let kept = log.cache.split_off(&(upto.index() + 1));
            let gone = std::mem::replace(&mut log.cache, kept);
            log.cache_bytes = log.cache_bytes.saturating_sub(gone.values().map(weight).sum());
            log.purged = Some(upto);
            let last = log.last;
            log.last = last.max(Some(upto));
            log.last != last
        };
        let write = Write::Purge { group: self.0.group, upto: position(&upto).index, mark: encode(&upto)?.into() };
        if moves_the_end {
            self.0.last_appended.send_replace(Some(upto));
            // openraft acknowledges a snapshot after this. A replica that loses its rows votes by its log alone, so the log
            // must have the snapshot's position by then.
            return self.0.storage.write(write).await.map_err(io::Error::other);
        }
        self.submit(write);
        Ok(())
    }
}

/// The end of a replica's log on disk. The replica need not be open.
pub fn log_end(storage: &dyn Storage, group: GroupId) -> io::Result<LogEnd> {
    let found = storage.group(group);
    let vote: Option<VoteOf<Types>> = found.vote.as_deref().map(decode).transpose()?;
    Ok(LogEnd { group, term: vote.map_or(0, |vote| vote.leader_id.term), last: found.entries.end.saturating_sub(1) })
}

/// The command of a log entry; `None` if the entry is absent or has none. The replica need not be open.
pub(crate) fn stored_command(storage: &dyn Storage, group: GroupId, index: u64) -> Option<bytes::Bytes> {
    match from_record(storage.entries(group, index..index + 1).ok()?.pop()?).ok()?.payload {
        openraft::EntryPayload::Normal(command) => Some(command.0),
        _ => None,
    }
}

/// The last entry that a replica's log has dropped. The replica need not be open.
pub(crate) fn purged_position(storage: &dyn Storage, group: GroupId) -> Result<Option<Position>, storage::Error> {
    let mark = storage.group(group).purged.map(|(_, mark)| decode::<LogId>(&mark)).transpose();
    let place = format!("the purge mark of group {}", group.0);
    Ok(mark.map_err(|error| storage::Error::Corrupt { place, detail: error.to_string() })?.as_ref().map(position))
}

/// Approximate memory of an entry, in bytes.
pub(super) fn weight(entry: &Entry) -> usize {
    const OVERHEAD: usize = 96;
    match &entry.payload {
        openraft::EntryPayload::Normal(command) => command.0.len() + OVERHEAD,
        _ => OVERHEAD,
    }
}

fn missing(group: GroupId, index: u64) -> io::Error {
    let detail = format!("the journal lacks entry {index} of group {}", group.0);
    io::Error::new(io::ErrorKind::InvalidData, detail)
}
