//! The changes that the compactor makes to a list: a step of a merge, a cut, and a rewrite in one step.
//!
//! Each has the same order: the durable output, then the durable list that names it, then the deletion of the inputs.
//! Each leaves a list with the same pairs for readers, so a crash between two changes needs no recovery.

use super::{
    StateStore,
    engine::grown_by,
    gaps,
    manifest::{Partition, partition},
    policy,
    step::Step,
    tier::{Tier, cut_out},
};
use crate::{Error, pipeline::Poison, purge::RewriteRequest, space::DiskSpace};
use crossbeam_channel::Receiver;
use quorate_entity::__private::invariant;
use std::{
    collections::HashSet,
    ops::Range,
    sync::{Arc, atomic::AtomicBool},
};

/// The data that the compactor works with.
pub(crate) struct Work {
    pub store: StateStore,
    pub space: DiskSpace,
    /// The steps of purges that wait.
    pub rewrites: Receiver<RewriteRequest>,
    pub poison: Poison,
    pub closing: Arc<AtomicBool>,
}

/// A merge in progress. Its output has the keys that are merged so far, and its inputs have the others.
#[derive(Debug)]
pub(super) struct Merging {
    pub partition: Partition,
    /// The ids of the tiers. The output comes directly before the inputs.
    output: u64,
    inputs: Vec<u64>,
    is_lasting: bool,
}

/// The result of a step of a merge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stepped {
    Continues,
    Complete,
    /// The store closes, or the disk has no room. The earlier steps stay.
    GivenUp,
}

impl Merging {
    pub fn new(store: &StateStore, partition: Partition, list: &[Arc<Tier>], range: Range<usize>) -> Self {
        let inputs = list[range.clone()].iter().map(|tier| tier.id).collect();
        Self { partition, output: store.next_tier(), inputs, is_lasting: policy::is_lasting(&plain_sizes(list), range) }
    }

    /// The positions of its output and its inputs. Empty if cuts have removed them all.
    pub fn range(&self, list: &[Arc<Tier>]) -> Range<usize> {
        let is_own = |tier: &Arc<Tier>| tier.id == self.output || self.inputs.contains(&tier.id);
        let start = list.iter().position(is_own).unwrap_or(0);
        start..list.iter().rposition(is_own).map_or(0, |last| last + 1)
    }

    /// Size of the inputs that are left.
    pub fn left_bytes(&self, list: &[Arc<Tier>]) -> u64 {
        list.iter().filter(|tier| self.inputs.contains(&tier.id)).map(|tier| tier.bytes).sum()
    }
}

impl Work {
    /// Writes the next piece of a merge, and frees the input files that it has passed.
    pub(super) fn merge(&self, merging: &Merging, room_bytes: u64) -> Result<Stepped, Error> {
        let list = self.store.list(merging.partition);
        let range = merging.range(&list);
        let own = &list[range.clone()];
        let (merged, inputs) = own.split_at(usize::from(own.first().is_some_and(|tier| tier.id == merging.output)));
        let piece_bytes = self.store.piece_bytes(&list);
        let expected_bytes = merging.left_bytes(&list).min(piece_bytes);
        self.space.make_room(grown_by(expected_bytes).min(room_bytes));
        let step = Step {
            store: &self.store,
            inputs,
            older: &list[..range.start],
            newer: &[],
            is_lasting: merging.is_lasting,
            piece_bytes: Some(piece_bytes),
            room_bytes,
            closing: &self.closing,
        };
        let Some(output) = step.write()? else { return Ok(Stepped::GivenUp) };
        let pieces = merged.iter().flat_map(|tier| tier.pieces.iter().cloned()).chain(output.pieces).collect();
        let mut tiers = Vec::from_iter(Tier::new(merging.output, pieces));
        // The output has no deletions that only hid pairs of the inputs. So those pairs must be cut off with them.
        tiers.extend(cut_out(inputs, b"", output.next_key.as_deref())?);
        self.commit(merging.partition, &list, range, tiers)?;
        Ok(if output.next_key.is_some() { Stepped::Continues } else { Stepped::Complete })
    }

    /// Replaces one tier by a file with those of its pairs that no newer tier hides. That needs room only for these
    /// pairs, however large its files are. Returns `false` if they do not fit.
    pub(super) fn drop_hidden_pairs(&self, partition: Partition, at: usize) -> Result<bool, Error> {
        let list = self.store.list(partition);
        self.space.make_room(self.space.room().to_free_bytes);
        let step = Step { older: &list[..at], newer: &list[at + 1..], ..self.single_step(&list[at..=at]) };
        let Some(output) = step.write()? else { return Ok(false) };
        self.commit(partition, &list, at..at + 1, Vec::from_iter(Tier::new(list[at].id, output.pieces)))?;
        Ok(true)
    }

    /// Deletes the pairs in a range of one partition. `is_merging` is true if a merge of it is in progress.
    pub(super) fn delete(&self, range: &Range<Vec<u8>>, is_merging: bool) -> Result<(), Error> {
        let partition = partition(&range.end);
        let list = self.store.list(partition);
        if list.is_empty() || range.is_empty() {
            return Ok(());
        }
        let mut rest = cut_out(&list, &range.start, Some(&range.end))?;
        // A few pairs must not keep large files.
        let rest_bytes = rest.iter().map(|tier| tier.bytes).sum::<u64>();
        if !is_merging && rest_bytes <= self.store.piece_bytes_min() {
            self.space.make_room(grown_by(rest_bytes).min(self.space.room().to_free_bytes));
            if let Some(output) = self.single_step(&rest).write()? {
                rest = Vec::from_iter(Tier::new(self.store.next_tier(), output.pieces));
            }
        }
        self.commit(partition, &list, 0..list.len(), rest)
    }

    /// Cuts out the gap that begins at `from`. Returns `false` if there is none.
    pub(super) fn cut_gap(&self, partition: Partition, from: &[u8]) -> Result<bool, Error> {
        let list = self.store.list(partition);
        // The change of the list needs a little room, too.
        if self.space.room().free_bytes < grown_by(0) {
            return Ok(false);
        }
        let Some(end) = gaps::find_end(&list, from)? else { return Ok(false) };
        self.commit(partition, &list, 0..list.len(), cut_out(&list, from, end.key.as_deref())?)?;
        if let Some(key) = end.key.filter(|_| end.continues) {
            self.store.0.gaps.note(&key, from);
        }
        Ok(true)
    }

    /// Removes the old lists from sled's files, and with them the keys that they name.
    pub(super) fn rewrite_lists(&self) -> Result<(), Error> {
        self.check_others()?;
        self.store.db().rewrite(&self.space)
    }

    /// A step that writes all pairs of the inputs into one file, even on a full disk.
    fn single_step<'a>(&'a self, inputs: &'a [Arc<Tier>]) -> Step<'a> {
        Step {
            store: &self.store,
            inputs,
            older: &[],
            newer: &[],
            is_lasting: true,
            piece_bytes: None,
            room_bytes: self.space.room().to_free_bytes,
            closing: &self.closing,
        }
    }

    /// Durably replaces a range of the tiers of `list`, and deletes the files that the new tiers do not need.
    fn commit(
        &self,
        partition: Partition,
        list: &[Arc<Tier>],
        range: Range<usize>,
        tiers: Vec<Arc<Tier>>,
    ) -> Result<(), Error> {
        let kept: HashSet<u64> = tiers.iter().flat_map(|tier| tier.runs()).map(|run| run.entry.id).collect();
        self.check_others()?;
        self.space.make_room(grown_by(0));
        self.store.replace(0, || {
            let mut now = self.store.list(partition).to_vec();
            // Only this thread changes or removes tiers, so others can only have added some.
            invariant!(now.iter().zip(list).all(|(tier, then)| Arc::ptr_eq(tier, then)));
            now.splice(range.clone(), tiers);
            vec![(partition, Arc::new(now))]
        })?;
        self.store.db().sync()?;
        self.check_others()?;
        let replaced = list[range].iter().flat_map(|tier| tier.runs());
        replaced.filter(|run| !kept.contains(&run.entry.id)).for_each(|run| run.delete_when_unread());
        Ok(())
    }

    /// Checks that no other write has failed: sorted files may be deleted only when their replacements are durable.
    fn check_others(&self) -> Result<(), Error> {
        self.poison.lock().clone().map_or(Ok(()), Err)
    }
}

pub(super) fn plain_sizes(tiers: &[Arc<Tier>]) -> Vec<u64> {
    tiers.iter().map(|tier| tier.plain_bytes).collect()
}
