//! [`Turns`]: the keys of a queue take turns.
//!
//! ```text
//! priority 9:  key a ─▶ key b ─▶ … ─▶ tasks without a key ─▶ key a …     one task each
//! priority 8:  the same, when no task of priority 9 can be leased
//! ```
//!
//! A *lane* is the list of the ready tasks with one priority and one key. A round goes through the lanes that the shard
//! has counted, in the order of their keys. So the memory in use depends neither on the tasks nor on the keys.

use crate::tasks::{
    rows::{READY_WITH_KEY, lane},
    state::{PRIORITY_MAX, rank_of},
};
use quorate_entity::{Entity, Place};
use quorate_runtime::cluster::{OwnedShard, Unavailable};
use std::{collections::HashMap, sync::Arc};

const RANKS: usize = PRIORITY_MAX as usize + 1;
/// Maximum number of lanes whose positions are kept. Others are read from their beginning.
const POSITIONS_MAX: usize = 4096;
/// Maximum number of lanes that are read at once.
const READ_STEP_MAX: usize = 256;

#[derive(Default)]
pub struct Turns {
    /// The highest priority first.
    rounds: [Round; RANKS],
    /// By lane: no task up to this position is left to take.
    positions: HashMap<String, Place>,
}

#[derive(Default)]
struct Round {
    /// The lane that had the last turn; `None` at the beginning.
    last: Option<String>,
    /// True if there is known to be no lane.
    is_empty: bool,
}

impl Turns {
    /// Notes that a task with a key is ready at this place of its queue.
    pub fn add(&mut self, queue: &str, key: &str, place: u64) {
        let rank = rank_of(place);
        self.rounds[rank].is_empty = false;
        if let Some(position) = self.positions.get_mut(&lane(queue, rank, key)).filter(|at| at.order >= place) {
            *position = Place { order: place, id: String::new() };
        }
    }

    /// Forgets the positions of the lanes if there are more than `lanes_max`.
    pub fn limit_positions(&mut self, lanes_max: usize) {
        if self.positions.len() > lanes_max {
            self.positions = HashMap::new();
        }
    }

    /// Takes the next task with a key for which `has_room` holds. `None` if there is none, or if it is the turn of the
    /// first task without a key. That one has the rank `without_key`.
    pub fn next<E: Entity>(
        &mut self,
        shard: &OwnedShard,
        queue: &str,
        without_key: Option<usize>,
        has_room: &impl Fn(&str) -> bool,
    ) -> Result<Option<Arc<str>>, Unavailable> {
        for rank in 0..without_key.map_or(RANKS, |rank| rank + 1) {
            if let Some(id) = self.rest_of_round::<E>(shard, queue, rank, has_room)? {
                return Ok(Some(id));
            }
            let had_begun = self.rounds[rank].last.take().is_some();
            if had_begun
                && without_key != Some(rank)
                && let Some(id) = self.rest_of_round::<E>(shard, queue, rank, has_room)?
            {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    fn rest_of_round<E: Entity>(
        &mut self,
        shard: &OwnedShard,
        queue: &str,
        rank: usize,
        has_room: &impl Fn(&str) -> bool,
    ) -> Result<Option<Arc<str>>, Unavailable> {
        if self.rounds[rank].is_empty {
            return Ok(None);
        }
        let (prefix, mut after, mut step) = (lane(queue, rank, ""), self.rounds[rank].last.clone(), 1);
        loop {
            let lanes = shard.counts::<E>((READY_WITH_KEY, &prefix), after.as_deref(), step)?;
            self.rounds[rank].is_empty = lanes.is_empty() && after.is_none();
            for (lane, _) in lanes.iter().filter(|(lane, _)| has_room(&lane[prefix.len()..])) {
                if let Some(id) = self.take_first::<E>(shard, lane)? {
                    self.rounds[rank].last = Some(lane.clone());
                    return Ok(Some(id));
                }
            }
            if lanes.len() < step {
                return Ok(None);
            }
            after = lanes.last().map(|(lane, _)| lane.clone());
            step = (step * 4).min(READ_STEP_MAX);
        }
    }

    fn take_first<E: Entity>(&mut self, shard: &OwnedShard, lane: &str) -> Result<Option<Arc<str>>, Unavailable> {
        let first = shard.places::<E>((READY_WITH_KEY, lane), self.positions.get(lane), 1)?.pop();
        let Some(first) = first else { return Ok(None) };
        if self.positions.len() >= POSITIONS_MAX && !self.positions.contains_key(lane) {
            self.positions.clear();
        }
        let id = first.id.as_str().into();
        self.positions.insert(lane.to_owned(), first);
        Ok(Some(id))
    }
}
