//! [`Cluster::advance`]: lets time pass in a test, and waits for all that becomes due.

use super::handle::Cluster;
use crate::{
    clock::{Clock, millis},
    replica::{
        Registry,
        applied::{AppliedState, Delivery, Outgoing},
    },
    request::Unavailable,
};
use quorate_entity::{GroupId, Retry};
use std::{collections::BTreeMap, time::Duration};

/// Maximum real time for the effects that are due at one point in time.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The effects that wait in one shard.
#[derive(PartialEq, Eq)]
struct Backlog {
    /// The numbers of the last effect and the last timer. They show if the shard has added any.
    added: (u64, u64),
    /// The time of the earliest effect, and its description.
    first: Option<(u64, String)>,
}

impl Cluster {
    /// Lets time pass in a [`Cluster::in_memory`], and returns when all that was due has settled: timers, tells,
    /// attempts of tasks, and the effects that they lead to. The clock stops at each timer on its way, so a timer that
    /// sets the next one fires for each period. It does not wait for tasks that workers outside the cluster do.
    ///
    /// Real time passes as well. With [`Duration::ZERO`], it only waits, for example after
    /// [`ClockHand::advance`](super::ClockHand::advance).
    ///
    /// # Panics
    /// If the clock cannot be moved: other kinds of cluster need a [`Clock::movable`], and all nodes in this process.
    /// Also if an effect is still due after 30 seconds, such as a tell that its receiver refuses.
    pub async fn advance(&self, by: Duration) {
        let nodes: Vec<_> = (0..self.members_in_process()).map(|index| self.on_node(index)).collect();
        let clocks: Vec<_> = nodes.iter().map(|node| node.node().clock.machine().clone()).collect();
        assert!(clocks.iter().all(Clock::is_movable), "`advance` needs `Cluster::in_memory` or a `Clock::movable`");
        let now_ms = || nodes.iter().map(Self::now_ms).max().unwrap_or_default();
        let mut reached_ms = now_ms();
        let until_ms = reached_ms.saturating_add(millis(by));
        loop {
            let next_ms = settle(&nodes, reached_ms).await.unwrap_or_else(|waits_for| {
                panic!("the cluster has not settled within {SETTLE_TIMEOUT:?}: it waits for {waits_for}")
            });
            if reached_ms == until_ms {
                return;
            }
            reached_ms = next_ms.unwrap_or(u64::MAX).min(until_ms);
            Clock::advance_all(&clocks, reached_ms.saturating_sub(now_ms()));
        }
    }

    /// Waits as [`Cluster::advance`] does, but moves no clock. Returns the time of the next timer or attempt, in
    /// milliseconds since the epoch. All nodes must be in this process.
    ///
    /// # Errors
    /// An effect is still due after 30 seconds.
    pub async fn settle(&self) -> Result<Option<u64>, Unavailable> {
        let nodes: Vec<_> = (0..self.members_in_process()).map(|index| self.on_node(index)).collect();
        let settled = settle(&nodes, self.now_ms()).await;
        settled.map_err(|waits_for| Unavailable::Overloaded { limit: format!("the time to wait for {waits_for}") })
    }
}

/// Waits until nothing is due at `at_ms`. Returns the time of the next effect. The error names an effect that stays due.
async fn settle(nodes: &[Cluster], at_ms: u64) -> Result<Option<u64>, String> {
    let mut waits_for = String::from("a shard without an owner");
    let settled = async {
        let mut before = None;
        loop {
            let found = backlogs(nodes).await;
            let first = found.iter().flat_map(BTreeMap::values).filter_map(|backlog| backlog.first.clone()).min();
            match first {
                Some((due_ms, what)) if due_ms <= at_ms => waits_for = what,
                // Shards are read in turn, so one pass can miss a tell from a later shard to an earlier one.
                first if found.is_some() && found == before => return first.map(|(due_ms, _)| due_ms),
                _ => {}
            }
            before = found;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let settled = tokio::time::timeout(SETTLE_TIMEOUT, Box::pin(settled)).await;
    settled.map_err(|_| waits_for)
}

/// The backlog of each shard, as its owner has applied it. `None` if a shard has no owner.
async fn backlogs(nodes: &[Cluster]) -> Option<BTreeMap<u16, Backlog>> {
    let mut found = BTreeMap::new();
    let hosts: Vec<_> = nodes.iter().flat_map(|node| node.node().hosts()).collect();
    for host in hosts {
        let (group, machine) = (host.group().id(), host.machine());
        if group != GroupId::CATALOG && host.leading().await.is_ok() {
            found.insert(group.0, machine.look(|state| backlog(state, machine.registry())));
        }
    }
    (found.len() == nodes.first()?.shards().len()).then_some(found)
}

fn backlog(state: &AppliedState, registry: &Registry) -> Backlog {
    let timer = state.timers.next_at_ms().map(|at_ms| (at_ms, "a timer".to_owned()));
    let effects = state.outbox.values().filter_map(|outgoing| Some((due_ms(outgoing, registry)?, outgoing)));
    let effect = effects.min_by_key(|(at_ms, _)| *at_ms).map(|(at_ms, outgoing)| match &outgoing.delivery {
        Delivery::Tell { to, .. } => (at_ms, format!("a tell from {} to {to}", outgoing.from)),
        Delivery::Task(queued) => (at_ms, format!("the task `{}` of {}", queued.task.handler, outgoing.from)),
    });
    Backlog { added: (state.meta.next_effect, state.meta.next_timer), first: timer.into_iter().chain(effect).min() }
}

/// The time of an effect's next step. `None` for a task that is done outside the cluster.
fn due_ms(outgoing: &Outgoing, registry: &Registry) -> Option<u64> {
    let Delivery::Task(queued) = &outgoing.delivery else { return Some(0) };
    let handler = &queued.task.handler;
    if registry.handler(handler).is_none() && registry.fallback().is_some() {
        return None;
    }
    let queue = registry.queue(handler).cloned().unwrap_or_default();
    let of_queue = queue.deadline.map(|deadline| queued.queued_at_ms.saturating_add(millis(deadline)));
    let is_too_late = queued.deadline_ms.or(of_queue).is_some_and(|deadline_ms| queued.next_at_ms >= deadline_ms);
    let has_attempts = queued.attempts < queued.task.retry.or(queue.retry).or(Retry::BUILT_IN).attempts_max;
    // A task that is given up only has to tell its entity.
    Some(if has_attempts && !is_too_late { queued.next_at_ms } else { 0 })
}
