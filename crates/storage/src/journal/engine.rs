//! Writes group commits to the journal: one append and one fdatasync each.
//!
//! ```text
//! jobs ─▶ pack records ─▶ seal (hash chain) and append ─▶ update the index ─▶ fdatasync
//!      ─▶ write the head file ─▶ (the pipeline calls `done`)
//! ```

use super::{
    entry_runs::{At, Run},
    index::Index,
    live_entries::LiveEntries,
    packer::{Draft, Packer},
    record::Kind,
    votes_and_marks::Meta,
    writer::Journal,
};
use crate::{
    Error,
    faults::Faults,
    pipeline::{Backend, Job, NewSegment, Shared},
    space::DiskSpace,
};
use quorate_entity::GroupId;
use std::{io, time::Instant};

/// Everything the journal's writer thread owns.
pub(crate) struct Engine {
    pub journal: Journal,
    pub meta: Meta,
    pub live_entries: LiveEntries,
    pub faults: Faults,
    pub space: DiskSpace,
}

/// The places of the entries of each append: group, ticket, runs.
type Places = Vec<(GroupId, u64, Vec<Run<At>>)>;

impl Backend for Engine {
    type View = Index;

    fn commit(&mut self, jobs: &[(u64, Job)], shared: &Shared<Index>) -> Result<(), Error> {
        self.faults.before_write()?;
        let (drafts, places) = self.plan(jobs);
        let oldest_live = self.live_entries.oldest_live();
        self.journal.append(drafts, &self.meta, oldest_live).map_err(|e| failed("the append", e))?;
        shared.view(|index| places.into_iter().for_each(|(group, ticket, runs)| index.settle(group, ticket, runs)));
        let began = Instant::now();
        self.faults.before_sync()?;
        self.journal.sync().map_err(|e| failed("fdatasync", e))?;
        let took = began.elapsed();
        metrics::histogram!("quorate_journal_sync_seconds").record(took);
        self.space.note_sync(took);
        for (_, job) in jobs {
            if let Job::NewSegment(reason) = job {
                self.new_segment(reason).map_err(|e| failed("a new segment", e))?;
            }
        }
        Ok(())
    }
}

impl Engine {
    /// Call this when all records are durable.
    fn new_segment(&mut self, reason: &NewSegment) -> io::Result<()> {
        // A segment is named by its first record, so the one that ends needs one.
        let mut packer = Packer::new(self.journal.next_seq(), 0);
        packer.mark(GroupId(0), Kind::State, self.meta.state_epoch, 0, &[]);
        self.live_entries.open(packer.next_seq() - 1);
        let oldest_live = self.live_entries.oldest_live();
        self.journal.append(packer.finish(), &self.meta, oldest_live)?;
        match reason {
            NewSegment::ForgetLogs(groups) => {
                // No earlier: the entries that follow a mark must be gone for good before the mark is.
                self.meta.purged.retain(|group, _| !groups.contains(group));
                self.journal.end_segment(&self.meta, oldest_live)
            }
            NewSegment::BeginPurge => self.journal.begin_purge(&self.meta, oldest_live),
            NewSegment::EndPurge => self.journal.end_purge(&self.meta, oldest_live),
        }
    }

    fn plan(&mut self, jobs: &[(u64, Job)]) -> (Vec<Draft>, Places) {
        let mut packer = Packer::new(self.journal.next_seq(), expected_bytes(jobs));
        let mut places = Vec::new();
        // All jobs are answered together, so only the order within a group matters. Sorted by group, they pack better.
        let mut ordered: Vec<&(u64, Job)> = jobs.iter().collect();
        ordered.sort_by_key(|(_, job)| job.group());
        for (ticket, job) in ordered {
            self.plan_job(*ticket, job, &mut packer, &mut places);
        }
        self.live_entries.open(packer.next_seq() - 1);
        (packer.finish(), places)
    }

    fn plan_job(&mut self, ticket: u64, job: &Job, packer: &mut Packer, places: &mut Places) {
        match job {
            Job::Append { group, entries } => {
                let runs = packer.append(*group, entries);
                self.live_entries.open(packer.next_seq() - 1);
                self.live_entries.append(*group, &runs);
                places.push((*group, ticket, runs));
            }
            Job::Truncate { group, from } => {
                packer.mark(*group, Kind::Truncate, *from, 0, &[]);
                self.live_entries.truncate(*group, *from);
            }
            Job::Vote { group, vote } => {
                packer.mark(*group, Kind::Vote, 0, 0, vote);
                self.meta.set_vote(*group, vote.clone());
            }
            Job::Purge { group, upto, mark } => {
                packer.mark(*group, Kind::Purge, *upto, 0, mark);
                self.meta.set_purged(*group, *upto, mark.clone());
                self.live_entries.purge(*group, *upto);
            }
            Job::StateReached(epoch) => {
                packer.mark(GroupId(0), Kind::State, *epoch, 0, &[]);
                self.meta.set_state_epoch(*epoch);
            }
            Job::NewSegment(NewSegment::ForgetLogs(groups)) => {
                for group in groups {
                    packer.mark(*group, Kind::Truncate, 0, 0, &[]);
                    self.live_entries.truncate(*group, 0);
                }
            }
            // A new segment follows the records. The state store has its own pipeline.
            Job::NewSegment(_) | Job::State(_) | Job::Rewrite => {}
        }
    }
}

fn expected_bytes(jobs: &[(u64, Job)]) -> usize {
    let appended = jobs.iter().map(|(_, job)| match job {
        Job::Append { entries, .. } => entries.iter().map(|e| e.payload.len() + 40).sum(),
        Job::Vote { vote: mark, .. } | Job::Purge { mark, .. } => mark.len() + 40,
        Job::Truncate { .. } | Job::State(_) | Job::StateReached(_) | Job::NewSegment(_) | Job::Rewrite => 40,
    });
    appended.sum()
}

pub(crate) fn failed(what: &str, error: impl std::fmt::Display) -> Error {
    Error::Poisoned { detail: format!("{what} failed: {error}") }
}
