//! Decides which merge a partition needs, and whether the disk has room for it.

use super::{
    engine::grown_by,
    garbage::Garbage,
    policy::{pick, should_wait},
    tier::Tier,
    work::plain_sizes,
};
use crate::space::Room;
use std::{collections::HashSet, ops::Range, sync::Arc};

/// All tiers are merged at this share of garbage. Each overwritten byte then costs four that are written again.
const GARBAGE_SHARE: f64 = 0.2;
/// The same while the disk is short.
const URGENT_GARBAGE_SHARE: f64 = 0.06;
/// Allows for the error in the estimate of the garbage.
const SHARE_ERROR: f64 = 0.1;
/// All tiers are merged at this number of cut pieces, because each write stores the whole list.
const CUT_PIECES_MAX: usize = 256;

/// What is known about a partition.
pub(super) struct Needs<'a> {
    pub tiers: &'a [Arc<Tier>],
    pub garbage: &'a Garbage,
    /// The ids of the sorted files that pins keep.
    pub pinned: &'a HashSet<u64>,
    /// The size of the files that a merge writes.
    pub piece_bytes: u64,
    pub room: Room,
}

impl Needs<'_> {
    /// Returns `true` if a merge of all tiers is due.
    pub fn has_much_garbage(&self) -> bool {
        let pieces = self.tiers.iter().flat_map(|tier| &tier.pieces);
        self.garbage.share >= GARBAGE_SHARE
            || self.is_urgent()
            || pieces.filter(|piece| piece.extent.is_cut).count() >= CUT_PIECES_MAX
    }

    /// Returns `true` if the garbage must go now, because there will soon be no room for its merge.
    pub fn is_urgent(&self) -> bool {
        self.garbage.share >= URGENT_GARBAGE_SHARE && self.room.spare_bytes < self.room_for_all()
    }

    /// The number of the oldest tiers that should not be merged now. A merge would free none of their pinned files.
    pub fn frozen_tiers(&self) -> usize {
        if self.pinned.is_empty() {
            return 0;
        }
        let is_frozen = |tier: &Arc<Tier>| self.pinned_bytes(std::slice::from_ref(tier)) > self.piece_bytes;
        self.tiers.iter().rposition(is_frozen).map_or(0, |last| last + 1)
    }

    /// The merge that keeps the number of tiers low. It leaves the tiers before `first` alone.
    pub fn merge_by_size(&self, first: usize) -> Option<Range<usize>> {
        let tiers = &self.tiers[first..];
        let ages = tiers.last_chunk()?.each_ref().map(|tier| tier.created_at.elapsed());
        let due = pick(&plain_sizes(tiers))?;
        let range = first + due.start..first + due.end;
        // More tiers make reads slower, but a full disk is worse.
        let has_room = self.room_for(range.clone()) <= self.room.free_bytes;
        (has_room && !should_wait(due.len(), tiers.last()?.plain_bytes, ages)).then_some(range)
    }

    /// Returns `true` if a purge may merge all tiers now. It does not make pins give way.
    pub fn has_room_for_purge(&self) -> bool {
        let room_bytes = if self.frozen_tiers() > 0 { self.room.spare_bytes } else { self.room.free_bytes };
        self.room_for(0..self.tiers.len()) <= room_bytes
    }

    /// The room that a merge of all tiers needs if no pin keeps their files.
    pub fn room_for_all(&self) -> u64 {
        let file_bytes: u64 = self.tiers.iter().map(|tier| tier.file_bytes).sum();
        let live_bytes = file_bytes as f64 * (1.0 - self.garbage.share + SHARE_ERROR);
        grown_by(self.growth_bytes(self.tiers).min(live_bytes as u64))
    }

    /// The position of the tier with the fewest pairs that still count, if they seem to fit into the room.
    pub fn mostly_hidden_tier(&self) -> Option<usize> {
        let sized = self.tiers.iter().enumerate().filter_map(|(at, tier)| {
            let hidden_bytes = *self.garbage.hidden_bytes.get(&tier.id)?;
            let live_bytes = tier.file_bytes.saturating_sub(hidden_bytes);
            (live_bytes <= hidden_bytes).then_some((live_bytes, at))
        });
        sized.min().filter(|(live_bytes, _)| *live_bytes <= self.room.to_free_bytes).map(|(_, at)| at)
    }

    fn room_for(&self, range: Range<usize>) -> u64 {
        let inputs = &self.tiers[range];
        let all_bytes: u64 = inputs.iter().map(|tier| tier.bytes).sum();
        grown_by(all_bytes.min(self.growth_bytes(inputs) + self.pinned_bytes(inputs)))
    }

    /// A merge needs room for the piece that it writes, and for the part that it has passed of one file in each tier.
    fn growth_bytes(&self, inputs: &[Arc<Tier>]) -> u64 {
        let all_bytes: u64 = inputs.iter().map(|tier| tier.bytes).sum();
        let passed_bytes: u64 = inputs.iter().map(|tier| tier.largest_piece_bytes).sum();
        all_bytes.min(passed_bytes + self.piece_bytes)
    }

    fn pinned_bytes(&self, tiers: &[Arc<Tier>]) -> u64 {
        let entries = tiers.iter().flat_map(|tier| tier.runs()).map(|run| run.entry);
        entries.filter(|entry| self.pinned.contains(&entry.id)).map(|entry| entry.bytes()).sum()
    }
}
