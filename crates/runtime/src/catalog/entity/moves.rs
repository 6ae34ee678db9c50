//! The catalog's decisions about a resharding.

use super::{Catalog, Event, Rejection, Reply, State};
use crate::catalog::{Layout, Move, MoveStep, Placement};
use quorate_entity::{Decision, Entity};

pub(super) fn begin(state: &State, shards: u16, began_at_ms: u64) -> Decision<Catalog> {
    let from = state.layout();
    if state.later.layouts.next.map_or(from.shards, |next| next.to.shards) == shards {
        return Decision::accept(Vec::new(), Reply::Done);
    }
    let is_possible = state.later.layouts.next.is_none() && from.can_grow_to(shards);
    let Some(number) = state.later.layouts.unused_number().filter(|_| is_possible) else {
        return Decision::Reject(Rejection::CannotGrow);
    };
    let next = Move { from, to: Layout { number, shards }, began_at_ms, attempts: 0, is_sealing: false };
    let placements = next.to.plan(&state.holders(None, None), state.replication_factor);
    Decision::accept(vec![Event::MoveBegan { next, placements }], Reply::Done)
}

/// `layout` is the number of the layout to which the resharding leads.
pub(super) fn step(state: &State, layout: u16, step: MoveStep) -> Decision<Catalog> {
    if !state.later.layouts.next.is_some_and(|next| next.to.number == layout && next.accepts(&step)) {
        return Decision::accept(Vec::new(), Reply::Done);
    }
    let (mut after, stepped) = (state.clone(), Event::MoveStepped(step));
    Catalog::evolve(&mut after, &stepped);
    Decision::accept([stepped].into_iter().chain(after.departures()).collect(), Reply::Done)
}

impl State {
    /// The layout that serves.
    pub fn layout(&self) -> Layout {
        Layout { number: self.later.layouts.serving, shards: self.shards }
    }

    pub(super) fn begin_move(&mut self, next: Move, placements: &[Placement]) {
        (self.later.layouts.next, self.later.layouts.cancelled) = (Some(next), None);
        self.placements.extend_from_slice(placements);
        self.founding.extend_from_slice(placements);
    }

    pub(super) fn step_move(&mut self, step: &MoveStep) {
        let Some(next) = self.later.layouts.next else { return };
        let Some(retired) = self.later.layouts.take(step) else { return };
        if retired == next.from {
            self.shards = next.to.shards;
        }
        self.placements.retain(|placement| !retired.has(placement.group));
        self.founding.retain(|placement| !retired.has(placement.group));
        self.moving.retain(|group, _| !retired.has(*group));
    }
}
