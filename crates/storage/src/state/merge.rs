//! Reads several tiers as one.

use super::{
    block::SMALL_BLOCK_BYTES,
    piece::Piece,
    run::{Compressed, Source},
    tier::{Tier, TierCursor},
};
use crate::{Error, state_changes::Pair};
use std::{cmp::Ordering, sync::Arc};

/// Passing a pair takes about as long as reading this many bytes of its value.
pub(super) const PAIR_COST_BYTES: u64 = 128;

/// The pairs of several tiers in key order. If several tiers have a key, the newest one counts.
pub(super) struct Merge {
    /// Newest first.
    cursors: Vec<TierCursor>,
    /// The cursors at the lowest key, newest first.
    lowest: Vec<usize>,
    /// A cursor at the next higher key. While one cursor stays below it, the others need no comparison.
    second: Option<usize>,
}

impl Merge {
    /// Starts at the first pair whose key is not below `from`. The oldest tier comes first in `tiers`.
    pub fn seek(tiers: &[Arc<Tier>], from: &[u8], source: Source) -> Result<Self, Error> {
        let cursors = tiers.iter().rev().map(|tier| TierCursor::seek(tier.clone(), from, source));
        let cursors = cursors.collect::<Result<Vec<_>, _>>()?;
        let mut merge = Self { lowest: Vec::with_capacity(cursors.len()), cursors, second: None };
        merge.find_lowest();
        Ok(merge)
    }

    /// The current pair; `None` at the end.
    pub fn pair(&self) -> Option<Pair<'_>> {
        let newest = &self.cursors[*self.lowest.first()?];
        Some((newest.key()?, newest.value()))
    }

    /// The cost of passing the current key, in bytes. It includes the older values that the current pair hides.
    pub fn cost_bytes(&self) -> u64 {
        let cursors = self.lowest.iter().map(|at| &self.cursors[*at]);
        cursors.map(|cursor| PAIR_COST_BYTES + cursor.value().map_or(0, <[u8]>::len) as u64).sum()
    }

    pub fn advance(&mut self) -> Result<(), Error> {
        self.lowest.iter().try_for_each(|at| self.cursors[*at].advance())?;
        if !matches!(self.lowest[..], [only] if self.cursors[only].key().is_some_and(|key| self.is_below_second(key))) {
            self.find_lowest();
        }
        Ok(())
    }

    /// The block of zstd that begins at the current pair, if no other tier has a key in its range. A block that is
    /// half empty does not count, because it should be joined with its neighbours.
    pub fn whole_block(&self) -> Option<Compressed<'_>> {
        let [only] = self.lowest[..] else { return None };
        self.cursors[only].compressed().filter(|Compressed { block, .. }| {
            block.size() >= SMALL_BLOCK_BYTES / 2 && self.is_below_second(block.key(block.len() - 1))
        })
    }

    /// Moves past the block of [`Merge::whole_block`].
    pub fn skip_block(&mut self) -> Result<(), Error> {
        self.lowest.iter().try_for_each(|at| self.cursors[*at].next_block())?;
        self.find_lowest();
        Ok(())
    }

    /// The piece that begins at the current pair, if no other tier has a key in its range.
    pub fn whole_piece(&self) -> Option<&Arc<Piece>> {
        let [only] = self.lowest[..] else { return None };
        let piece = self.cursors[only].unread_piece()?;
        let second = self.second.and_then(|at| self.cursors[at].key());
        second.is_none_or(|second| piece.ends_before(second)).then_some(piece)
    }

    /// Moves past the piece of [`Merge::whole_piece`].
    pub fn skip_piece(&mut self) -> Result<(), Error> {
        self.lowest.iter().try_for_each(|at| self.cursors[*at].next_piece())?;
        self.find_lowest();
        Ok(())
    }

    fn is_below_second(&self, key: &[u8]) -> bool {
        self.second.and_then(|at| self.cursors[at].key()).is_none_or(|second| key < second)
    }

    fn find_lowest(&mut self) {
        self.lowest.clear();
        let (mut lowest, mut second): (Option<(&[u8], usize)>, _) = (None, None);
        for (at, cursor) in self.cursors.iter().enumerate() {
            let Some(key) = cursor.key() else { continue };
            match lowest.map_or(Ordering::Less, |(lowest, _)| key.cmp(lowest)) {
                Ordering::Less => {
                    second = lowest.replace((key, at));
                    self.lowest.clear();
                    self.lowest.push(at);
                }
                Ordering::Equal => self.lowest.push(at),
                Ordering::Greater => second = second.filter(|(second, _)| *second <= key).or(Some((key, at))),
            }
        }
        self.second = second.map(|(_, at)| at);
    }
}
