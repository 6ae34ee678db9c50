//! The faults that are in force. Each has its own beginning and end, so they overlap in any order.

use crate::{
    disk::{Speed, Speeds},
    requests::Shares,
    world::{World, address},
};
use std::{sync::Arc, time::Duration};

/// A fault that lasts. The numbers are nodes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Condition {
    Down(usize),
    Isolated(usize),
    Cut { from: usize, to: usize },
    ResetsNewLinks(usize),
    Loss(usize, f64),
    Delay { from: usize, to: usize, by: Duration },
    RoundTrip(Duration),
    Disk(usize, Speeds),
    Requests(usize, Shares),
    GossipLoss(f64),
    Clock { node: usize, off_ms: i64 },
}

/// Ends its condition when it is dropped.
pub struct InForce {
    world: Arc<World>,
    condition: Condition,
}

impl World {
    pub fn impose(self: &Arc<Self>, condition: Condition) -> InForce {
        tracing::info!(?condition, "begins");
        self.conditions.lock().push(condition);
        self.follow_conditions();
        InForce { world: self.clone(), condition }
    }

    /// Sets the whole environment anew, so that the end of one condition does not end another.
    fn follow_conditions(&self) {
        let (conditions, nodes) = (self.conditions.lock().clone(), 0..self.size());
        let cut = |from: usize, to: usize| self.network.cut(&address(from), &address(to));
        self.network.heal_all();
        self.gossip.set_loss(0.0);
        let round_trip = conditions.iter().find_map(|condition| match condition {
            Condition::RoundTrip(time) => Some(*time),
            _ => None,
        });
        let one_way = round_trip.unwrap_or_default() / 2;
        for node in nodes.clone() {
            let (mut speeds, mut shares, mut clock_ms, mut is_down) = (Speeds::USUAL, Shares::default(), 0, false);
            let others = || nodes.clone().filter(move |other| *other != node);
            self.gossip.reconnect(&address(node));
            if !one_way.is_zero() {
                others().for_each(|other| self.network.delay(&address(node), &address(other), one_way));
            }
            for condition in conditions.iter().copied() {
                match condition {
                    Condition::Down(at) if at == node => is_down = true,
                    Condition::Isolated(at) if at == node => {
                        others().for_each(|other| _ = (cut(node, other), cut(other, node)));
                        self.gossip.cut_off(&address(node));
                    }
                    Condition::Cut { from, to } if from == node => cut(from, to),
                    Condition::ResetsNewLinks(at) if at == node => others().for_each(|other| {
                        self.network.reset_new_links(&address(node), &address(other));
                        self.network.reset_new_links(&address(other), &address(node));
                        self.network.disconnect(&address(node), &address(other));
                    }),
                    Condition::Loss(at, share) if at == node => others().for_each(|other| {
                        self.network.drop_probability(&address(node), &address(other), share);
                        self.network.drop_probability(&address(other), &address(node), share);
                    }),
                    Condition::Delay { from, to, by } if from == node => {
                        self.network.delay(&address(from), &address(to), one_way + by);
                    }
                    Condition::Disk(at, Speeds { journal, state }) if at == node => {
                        speeds = Speeds { journal: journal.max(speeds.journal), state: state.max(speeds.state) };
                    }
                    Condition::Requests(at, Shares { repeated, unanswered }) if at == node => {
                        shares.repeated = shares.repeated.max(repeated);
                        shares.unanswered = shares.unanswered.max(unanswered);
                    }
                    Condition::GossipLoss(share) => self.gossip.set_loss(share),
                    Condition::Clock { node: at, off_ms } if at == node => clock_ms = off_ms,
                    _ => {}
                }
            }
            self.requests.set(address(node), shares);
            self.set_machine(node, speeds, clock_ms, is_down);
        }
    }
}

impl Condition {
    pub fn disk(node: usize, journal: Speed, state: Speed) -> Self {
        Self::Disk(node, Speeds { journal, state })
    }
}

impl Drop for InForce {
    fn drop(&mut self) {
        tracing::info!(condition = ?self.condition, "ends");
        let mut conditions = self.world.conditions.lock();
        let at = conditions.iter().position(|condition| *condition == self.condition);
        conditions.remove(at.expect("a condition ends once"));
        drop(conditions);
        self.world.follow_conditions();
    }
}
