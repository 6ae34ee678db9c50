//! Merges runs on its own thread, and checks them in between ([`super::scrub`]). For a purge, it merges all runs of each
//! partition.
//!
//! No list names a merged run any more, so no new reader can get it. Its file is deleted after its last reader has
//! finished, or at the next open.

use super::{
    StateStore,
    block::{Block, Codec},
    engine::grown_by,
    find,
    manifest::{Partition, partition},
    merge::{Merge, is_lasting, pick, rest_after, should_wait},
    merged,
    run::{Run, Source},
    scrub::Scrub,
};
use crate::{
    Error,
    journal::engine::failed,
    pipeline::Poison,
    purge::{RewriteRequest, no_room},
    space::DiskSpace,
};
use crossbeam_channel::{Receiver, RecvTimeoutError};
use quorate_entity::__private::invariant;
use std::{
    fs::File,
    io::{self, ErrorKind},
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

/// Time between two steps of the scrub.
const SCRUB_PAUSE: Duration = Duration::from_secs(1);
/// Interval at which the thread checks whether its rest must end.
const REST_STEP: Duration = Duration::from_millis(20);
/// A deletion that keeps at most this many bytes of its partition works on a full disk.
const REST_BYTES_MAX: u64 = 64 << 10;

/// A running compactor. Dropping it stops the merge in progress and waits for the thread.
pub(super) struct Compactor {
    wake: Option<crossbeam_channel::Sender<()>>,
    closing: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

/// The data that the thread works with.
pub(crate) struct Work {
    pub db: sled::Db,
    pub store: StateStore,
    /// sled's database file, for the sync that sled omits. Opened for this thread alone, because the kernel reports
    /// lost data only to the first sync of each open file.
    pub file: File,
    pub space: DiskSpace,
    /// The steps of purges that wait.
    pub rewrites: Receiver<RewriteRequest>,
    pub poison: Poison,
}

impl Compactor {
    pub fn start(work: Work) -> Result<Self, Error> {
        let (wake, woken) = crossbeam_channel::bounded(1);
        let closing = Arc::new(AtomicBool::new(false));
        let theirs = closing.clone();
        let thread = std::thread::Builder::new().name("storage-merge".into()).spawn(move || {
            let ran = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work.run(&woken, &theirs)));
            let panicked = |_| Err(Error::Poisoned { detail: "the thread that merges state has panicked".into() });
            if let Err(error) = ran.unwrap_or_else(panicked) {
                tracing::error!(%error, "merging or checking state failed; nothing is written any more");
                work.poison.lock().get_or_insert(error);
            }
        });
        let thread =
            thread.map_err(|e| Error::Unusable { path: "the merging thread".into(), detail: e.to_string() })?;
        Ok(Self { wake: Some(wake), closing, thread: Some(thread) })
    }

    /// Makes the thread look for runs to merge.
    pub fn wake(&self) {
        // If the channel is full, the thread will look anyway.
        let _ = self.wake.as_ref().map(|wake| wake.try_send(()));
    }
}

impl Drop for Compactor {
    fn drop(&mut self) {
        self.closing.store(true, Ordering::Relaxed);
        self.wake = None;
        if self.thread.take().is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the thread that merges state panicked");
        }
    }
}

impl Work {
    fn run(&self, woken: &Receiver<()>, closing: &AtomicBool) -> Result<(), Error> {
        let (mut scrub, mut scrubbed) = (Scrub::default(), Instant::now());
        while woken.recv_timeout(SCRUB_PAUSE) != Err(RecvTimeoutError::Disconnected) {
            self.merge_all(closing, |took| self.rest(took, closing))?;
            for RewriteRequest { below, done } in self.rewrites.try_iter() {
                let rewritten = match below {
                    Some(key) => self.rewrite(partition(&key), &key, closing),
                    None => self.rewrite_all(closing),
                };
                done(rewritten.clone());
                rewritten.or_else(|error| if matches!(error, Error::Refused { .. }) { Ok(()) } else { Err(error) })?;
            }
            if scrubbed.elapsed() >= SCRUB_PAUSE {
                scrub.step(&self.store)?;
                scrubbed = Instant::now();
            }
        }
        Ok(())
    }

    /// Runs the merges that are due, and calls `after_each` with the time that each one took.
    pub(super) fn merge_all(&self, closing: &AtomicBool, after_each: impl Fn(Duration)) -> Result<(), Error> {
        for partition in self.store.partitions() {
            let mut began = Instant::now();
            while !closing.load(Ordering::Relaxed) && self.merge(partition, due_merge, b"", closing)? {
                after_each(began.elapsed());
                began = Instant::now();
            }
        }
        Ok(())
    }

    /// Leaves the processor to the clients' requests after a merge. A purge ends the rest.
    fn rest(&self, merge: Duration, closing: &AtomicBool) {
        let mut rested = Duration::ZERO;
        while !closing.load(Ordering::Relaxed) && self.rewrites.is_empty() {
            let partitions: Vec<_> =
                self.store.partitions().into_iter().map(|at| sizes(&self.store.list(at))).collect();
            rested += REST_STEP;
            if rested > rest_after(merge, &partitions) {
                return;
            }
            std::thread::sleep(REST_STEP);
        }
    }

    /// Leaves no deleted or overwritten pair in any run that exists now. A partition without room is left as it is.
    fn rewrite_all(&self, closing: &AtomicBool) -> Result<(), Error> {
        let mut outcome = Ok(());
        for partition in self.store.partitions() {
            if !self.store.list(partition).iter().all(|run| run.is_clean()) {
                match self.rewrite(partition, b"", closing) {
                    refused @ Err(Error::Refused { .. }) => outcome = refused,
                    rewritten => rewritten?,
                }
            }
            // Checkpoints go on, and their runs must not pile up.
            self.merge_all(closing, |_| ())?;
        }
        outcome
    }

    /// Replaces the runs of a partition by one, which has their pairs from the key `from` on.
    fn rewrite(&self, partition: Partition, from: &[u8], closing: &AtomicBool) -> Result<(), Error> {
        match self.merge(partition, |runs| Some(0..runs.len()), from, closing)? {
            true => Ok(()),
            false => Err(no_room(&format!("a copy of the state of group {}", u16::from_be_bytes(partition)))),
        }
    }

    /// Merges the runs of a partition that `pick` selects, and drops their keys below `from`. Returns `false` if it has
    /// merged nothing.
    fn merge(
        &self,
        partition: Partition,
        pick: fn(&[Arc<Run>]) -> Option<Range<usize>>,
        from: &[u8],
        closing: &AtomicBool,
    ) -> Result<bool, Error> {
        let list = self.store.list(partition);
        let Some(range) = pick(&list) else { return Ok(false) };
        let inputs = &list[range.clone()];
        // More runs make reads slower, but a full disk is worse.
        let has_room = self.space.has_room(grown_by(inputs.iter().map(|run| run.entry.bytes()).sum()));
        if !has_room && !self.make_room_for_rest(inputs, from)? {
            return Ok(false);
        }
        let pairs = merged(inputs, from, Source::File)?;
        let codec = self.store.codec(sizes(inputs).iter().sum(), is_lasting(&sizes(&list), range.clone()));
        let codec = codec.map_err(|e| failed("a merged run", e))?;
        let Some(output) = self.write(pairs, &list[..range.start], codec, closing)? else { return Ok(false) };
        if let Some(run) = output.as_ref().filter(|_| range.start == 0) {
            run.set_clean();
        }
        // Order: the durable output, then the durable list that names it, then the deletion of the inputs.
        self.check_others()?;
        self.store.replace(0, || {
            let now = self.store.list(partition);
            // Only this thread removes runs from a list, so others can only have added runs after the inputs.
            invariant!(now[range.clone()].iter().zip(inputs).all(|(run, input)| run.entry.id == input.entry.id));
            let (older, newer) = (&now[..range.start], &now[range.end..]);
            vec![(partition, Arc::new(older.iter().chain(&output).chain(newer).cloned().collect()))]
        })?;
        self.db.flush().map_err(|e| failed("the flush", e))?;
        self.file.sync_data().map_err(|e| failed("fdatasync", e))?;
        self.check_others()?;
        inputs.iter().for_each(|run| run.delete_when_unread());
        Ok(true)
    }

    /// Returns `true` if little of the runs is left from the key `from` on, and the disk has room for that.
    fn make_room_for_rest(&self, runs: &[Arc<Run>], from: &[u8]) -> Result<bool, Error> {
        let needed_bytes = grown_by(REST_BYTES_MAX);
        if from.is_empty() || !self.space.has_room_to_free(needed_bytes) {
            return Ok(false);
        }
        let mut pairs = merged(runs, from, Source::File)?;
        let mut bytes = 0;
        while let Some((key, value)) = pairs.pair() {
            bytes += (key.len() + value.map_or(0, <[u8]>::len)) as u64;
            if bytes > REST_BYTES_MAX {
                return Ok(false);
            }
            pairs.advance()?;
        }
        self.space.make_room(needed_bytes);
        Ok(true)
    }

    /// Writes the pairs as a run. It keeps only the deletions that hide a pair of the `older` runs, because every scan of
    /// their range must pass them.
    ///
    /// `None` if the store closes or the disk fills up in the meantime; `Some(None)` if no pair is left.
    #[expect(clippy::option_option, reason = "an aborted merge differs from an empty result")]
    fn write(
        &self,
        mut pairs: Merge,
        older: &[Arc<Run>],
        codec: Codec,
        closing: &AtomicBool,
    ) -> Result<Option<Option<Arc<Run>>>, Error> {
        // The node can do without this run. The writer deletes its file.
        let unwritable = |error: io::Error| match error.kind() {
            ErrorKind::StorageFull => Ok(None),
            _ => Err(failed("a merged run", error)),
        };
        let mut writer = match self.store.writer() {
            Ok(writer) => writer.compressing(codec),
            Err(error) => return unwritable(error),
        };
        while let Some((key, value)) = pairs.pair() {
            if closing.load(Ordering::Relaxed) {
                return Ok(None);
            }
            let has_no_deletion = |block: &Block| (0..block.len()).all(|at| block.value(at).is_some());
            if let Some(whole) = pairs.whole_block().filter(|whole| has_no_deletion(whole.block)) {
                if let Err(error) = writer.push_block(&whole) {
                    return unwritable(error);
                }
                pairs.skip_block()?;
                continue;
            }
            if (value.is_some() || find(older, key)?.is_some())
                && let Err(error) = writer.push(key, value)
            {
                return unwritable(error);
            }
            pairs.advance()?;
        }
        self.store.finish(writer).map(Some).or_else(unwritable)
    }

    /// Checks that no other write has failed: runs may be deleted only when their replacements are durable.
    fn check_others(&self) -> Result<(), Error> {
        self.poison.lock().clone().map_or(Ok(()), Err)
    }
}

fn due_merge(runs: &[Arc<Run>]) -> Option<Range<usize>> {
    let ages = runs.last_chunk()?.each_ref().map(|run| run.opened_at.elapsed());
    let newest_bytes = runs.last()?.entry.plain_bytes;
    pick(&sizes(runs)).filter(|range| !should_wait(range.len(), newest_bytes, ages))
}

fn sizes(runs: &[Arc<Run>]) -> Vec<u64> {
    runs.iter().map(|run| run.entry.plain_bytes).collect()
}
