//! Visits the entities of one type in one shard as they reach an age.

use super::progress::Progress;
use futures::future::BoxFuture;
use quorate_entity::{Place, newest_first};
use quorate_runtime::cluster::Unavailable;
use std::collections::BTreeSet;

/// Number of entities that are visited at the same time.
pub const PAGE: usize = 64;
/// Maximum number of entities that are remembered for another visit. The next return finds the others.
const LEFT_MAX: usize = 5000;
/// After so many passes, a walk returns to the oldest entity that it may have missed.
const RETURN_EVERY: u32 = 1000;
/// An entity is in its list at most this long after its time of creation.
const LISTED_AFTER_MS: u64 = 60_000;
/// Minimum number of visits for which it is worth storing the progress.
const STORE_AFTER_VISITS: usize = 256;

/// The list that is walked. It has the newest entities first.
pub struct List<'a> {
    pub read: &'a Read<'a>,
    pub visit: &'a Visit<'a>,
}

/// Returns up to [`PAGE`] positions after a position, and up to an order.
type Read<'a> = dyn Fn(&Place, u64) -> Result<Vec<Place>, Unavailable> + Sync + 'a;
/// Handles entities, and returns those that must be visited again.
type Visit<'a> = dyn Fn(Vec<Place>) -> BoxFuture<'a, Vec<Place>> + Sync + 'a;

/// The progress of one owner.
#[derive(Default)]
pub struct Walk {
    /// Entities that were created before this time have been visited, if they were in the list by then.
    visited_before_ms: u64,
    /// No entity that was created before this time has come too late for its visit.
    complete_before_ms: u64,
    left: BTreeSet<Place>,
    /// The time of creation of the oldest entity for which `left` had no room.
    dropped_from_ms: Option<u64>,
    passes: u32,
    stored_before_ms: u64,
    /// Visits since the progress was stored, without those of `left`.
    visits: usize,
}

impl Walk {
    /// Continues the walk of an earlier owner.
    pub fn resume(Progress { done_before_ms, left }: Progress) -> Self {
        Self {
            visited_before_ms: done_before_ms,
            complete_before_ms: done_before_ms,
            stored_before_ms: done_before_ms,
            left: left.into_iter().collect(),
            ..Self::default()
        }
    }

    /// Visits the entities that were left, and those created up to `up_to_ms` that have had no visit.
    pub async fn advance(&mut self, list: List<'_>, up_to_ms: u64, now_ms: u64) -> Result<(), Unavailable> {
        self.begin_pass(up_to_ms);
        let left = Vec::from_iter(std::mem::take(&mut self.left));
        for places in left.chunks(PAGE) {
            self.leave((list.visit)(places.to_vec()).await);
        }
        let end = newest_first(self.visited_before_ms);
        let mut after = Place { order: newest_first(up_to_ms), id: String::new() };
        loop {
            let places = (list.read)(&after, end)?;
            let Some(last) = places.last().cloned() else { break };
            self.visits += places.len();
            self.leave((list.visit)(places).await);
            after = last;
        }
        if self.complete_before_ms == self.visited_before_ms {
            let listed_before_ms = now_ms.saturating_sub(LISTED_AFTER_MS);
            self.complete_before_ms = self.complete_before_ms.max(listed_before_ms.min(up_to_ms + 1));
        }
        self.visited_before_ms = up_to_ms + 1;
        Ok(())
    }

    /// The progress, if it saves the next owner more than it costs, or if the stored one is ahead of it.
    pub fn progress_to_store(&self) -> Option<Progress> {
        let done_before_ms = self.done_before_ms();
        let is_worth_it = done_before_ms > self.stored_before_ms && self.visits >= STORE_AFTER_VISITS + self.left.len();
        let is_due = is_worth_it || done_before_ms < self.stored_before_ms;
        is_due.then(|| Progress { done_before_ms, left: self.left.iter().cloned().collect() })
    }

    /// Notes that the result of [`Walk::progress_to_store`] is stored.
    pub fn mark_stored(&mut self) {
        self.stored_before_ms = self.done_before_ms();
        self.visits = 0;
    }

    fn begin_pass(&mut self, up_to_ms: u64) {
        self.passes = (self.passes + 1) % RETURN_EVERY;
        if self.passes == 0 {
            self.complete_before_ms = self.done_before_ms();
            self.visited_before_ms = self.complete_before_ms;
            self.dropped_from_ms = None;
        }
        // After the correction of a clock that was far ahead, new entities are created before these times.
        self.visited_before_ms = self.visited_before_ms.min(up_to_ms + 1);
        self.complete_before_ms = self.complete_before_ms.min(up_to_ms + 1);
    }

    fn done_before_ms(&self) -> u64 {
        self.complete_before_ms.min(self.dropped_from_ms.unwrap_or(u64::MAX))
    }

    /// Remembers the oldest ones, so that a return is as short as possible.
    fn leave(&mut self, places: Vec<Place>) {
        self.left.extend(places);
        while self.left.len() > LEFT_MAX
            && let Some(newest) = self.left.pop_first()
        {
            // `newest_first` is its own inverse.
            let created_at_ms = newest_first(newest.order);
            self.dropped_from_ms = Some(created_at_ms.min(self.dropped_from_ms.unwrap_or(u64::MAX)));
        }
    }
}

#[cfg(test)]
mod tests;
