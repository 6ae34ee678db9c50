//! The readers' view of every group: vote, purge mark, and the place of each entry. Queued entries are served from
//! memory.

use super::{
    entry_runs::{At, Run, Runs},
    live_entries::span,
};
use crate::{
    EntryRecord, GroupState,
    admission::Bounds,
    pipeline::{Job, NewSegment, View},
};
use bytes::Bytes;
use quorate_entity::GroupId;
use std::{collections::HashMap, ops::Range, sync::Arc};

/// The place of entries: in the queue, or in the journal.
#[derive(Debug, Clone)]
pub(crate) enum Place {
    Queued { ticket: u64, entries: Arc<Vec<EntryRecord>> },
    Stored(At),
}

impl PartialEq for Place {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Place::Queued { ticket: a, .. }, Place::Queued { ticket: b, .. }) => a == b,
            (Place::Stored(a), Place::Stored(b)) => a == b,
            _ => false,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Group {
    pub vote: Option<Bytes>,
    pub purged: Option<(u64, Bytes)>,
    pub runs: Runs<Place>,
}

impl Group {
    pub fn entries(&self) -> Range<u64> {
        let next = self.purged.as_ref().map_or(0, |(upto, _)| upto + 1);
        self.runs.range().unwrap_or(next..next)
    }
}

/// All groups of the journal.
#[derive(Debug, Default)]
pub(crate) struct Index {
    groups: HashMap<GroupId, Group>,
}

impl Index {
    pub fn group_mut(&mut self, group: GroupId) -> &mut Group {
        self.groups.entry(group).or_default()
    }

    pub fn state(&self, group: GroupId) -> GroupState {
        self.groups.get(&group).map_or_else(GroupState::default, |g| GroupState {
            vote: g.vote.clone(),
            purged: g.purged.clone(),
            entries: g.entries(),
        })
    }

    /// The places of the entries in `range`.
    pub fn places(&self, group: GroupId, range: Range<u64>) -> Vec<Run<Place>> {
        match self.groups.get(&group) {
            Some(group) if !range.is_empty() => group.runs.within(range).collect(),
            _ => Vec::new(),
        }
    }

    /// Index of the group's last entry in a record before `seq`.
    pub fn last_before(&self, group: GroupId, seq: u64) -> Option<u64> {
        let is_before = |place: &Place| matches!(place, Place::Stored(at) if at.seq < seq);
        self.groups.get(&group)?.runs.end_of(is_before).map(|end| end - 1)
    }

    /// The number of runs of all groups. The memory of the index depends on it.
    pub fn runs(&self) -> usize {
        self.groups.values().map(|group| group.runs.count()).sum()
    }

    /// A group that has an entry in a record before `seq`.
    pub fn group_before(&self, seq: u64) -> Option<GroupId> {
        self.groups.keys().copied().find(|group| self.last_before(*group, seq).is_some())
    }

    /// Replaces the queued entries of `ticket` by their places in the journal.
    pub fn settle(&mut self, group: GroupId, ticket: u64, stored: Vec<Run<At>>) {
        let (Some(first), Some(last)) = (stored.first().map(|run| run.first), stored.last().map(|run| run.end - 1))
        else {
            return;
        };
        let runs = &mut self.group_mut(group).runs;
        // A purge may have removed the first entries since, so the whole range is searched.
        let Some(left) = runs
            .within(first..last + 1)
            .find(|run| matches!(run.place, Place::Queued { ticket: t, .. } if t == ticket))
        else {
            return;
        };
        let pieces =
            stored.into_iter().map(|run| Run { first: run.first, end: run.end, place: Place::Stored(run.place) });
        runs.replace(left.first, &left.place, pieces);
    }
}

impl View for Index {
    fn bounds(&self, group: GroupId) -> Bounds {
        self.groups.get(&group).map_or(Bounds { entries: 0..0, purged: None }, |g| Bounds {
            entries: g.entries(),
            purged: g.purged.as_ref().map(|(upto, _)| *upto),
        })
    }

    fn admit(&mut self, ticket: u64, job: &Job) {
        if let Job::NewSegment(NewSegment::ForgetLogs(groups)) = job {
            for group in groups {
                let group = self.group_mut(*group);
                (group.runs, group.purged) = (Runs::default(), None);
            }
        }
        let Some(group) = job.group() else { return };
        let group = self.group_mut(group);
        match job {
            Job::Append { entries, .. } if !entries.is_empty() => {
                let (first, end) = span(entries);
                group.runs.truncate(first, |_, _| ());
                group.runs.push(first, end, Place::Queued { ticket, entries: entries.clone() });
            }
            Job::Truncate { from, .. } => group.runs.truncate(*from, |_, _| ()),
            Job::Vote { vote, .. } => group.vote = Some(vote.clone()),
            Job::Purge { upto, mark, .. } if group.purged.as_ref().is_none_or(|(present, _)| upto >= present) => {
                group.runs.purge(*upto, |_, _| ());
                group.purged = Some((*upto, mark.clone()));
            }
            Job::Append { .. }
            | Job::Purge { .. }
            | Job::State(_)
            | Job::StateReached(_)
            | Job::NewSegment(_)
            | Job::Rewrite => {}
        }
    }
}
