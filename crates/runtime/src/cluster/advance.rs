//! Lets time pass in a test, and waits for all that becomes due.

use crate::{
    clock::{Clock, millis},
    node::Node,
    replica::{
        Registry,
        applied::{AppliedState, Delivery, Outgoing},
    },
};
use quorate_entity::{GroupId, Retry};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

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

pub async fn advance(nodes: &[Arc<Node>], by: Duration) {
    let clocks: Vec<_> = nodes.iter().map(|node| node.clock.machine().clone()).collect();
    assert!(clocks.iter().all(Clock::is_movable), "`advance` needs `Cluster::in_memory` or a `Clock::movable`");
    let now_ms = || nodes.iter().map(|node| node.clock.now_ms()).max().unwrap_or_default();
    let mut reached_ms = now_ms();
    let until_ms = reached_ms.saturating_add(millis(by));
    loop {
        let next_ms = settle(nodes, reached_ms).await.unwrap_or_else(|waits_for| {
            panic!("the cluster has not settled within {SETTLE_TIMEOUT:?}: it waits for {waits_for}")
        });
        if reached_ms == until_ms {
            return;
        }
        reached_ms = next_ms.unwrap_or(u64::MAX).min(until_ms);
        Clock::advance_all(&clocks, reached_ms.saturating_sub(now_ms()));
    }
}

/// Waits until nothing is due at `at_ms`. Returns the time of the next effect. The error names an effect that stays due.
pub async fn settle(nodes: &[Arc<Node>], at_ms: u64) -> Result<Option<u64>, String> {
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
async fn backlogs(nodes: &[Arc<Node>]) -> Option<BTreeMap<u16, Backlog>> {
    let mut found = BTreeMap::new();
    let hosts: Vec<_> = nodes.iter().flat_map(|node| node.roster.hosts()).collect();
    for host in hosts {
        let (group, machine) = (host.group().id(), host.machine());
        if group != GroupId::CATALOG && host.leading().await.is_ok() {
            found.insert(group.0, machine.look(|state| backlog(state, machine.registry())));
        }
    }
    (found.len() == nodes.first()?.status.shards().len()).then_some(found)
}

fn backlog(state: &AppliedState, registry: &Registry) -> Backlog {
    let timer = state.timers.next_at_ms().map(|at_ms| (at_ms, "a timer".to_owned()));
    let effects = state.outbox.values().filter_map(|outgoing| Some((due_ms(outgoing, registry)?, outgoing)));
    let effect = effects.min_by_key(|(at_ms, _)| *at_ms).map(|(at_ms, outgoing)| match &outgoing.delivery {
        Delivery::Tell { to, .. } => (at_ms, format!("a tell from {} to {to}", outgoing.from)),
        Delivery::Ask { to, .. } => (at_ms, format!("an ask from {} to {to}", outgoing.from)),
        Delivery::Gathering(_) => (at_ms, format!("the replies to {}", outgoing.from)),
        Delivery::Task(queued) => (at_ms, format!("the task `{}` of {}", queued.task.handler, outgoing.from)),
    });
    Backlog { added: (state.meta.next_effect, state.meta.next_timer), first: timer.into_iter().chain(effect).min() }
}

/// The time of an effect's next step. `None` for a job that is done outside the cluster, and for replies that wait for
/// their asks, which may be dead letters.
fn due_ms(outgoing: &Outgoing, registry: &Registry) -> Option<u64> {
    let queued = match &outgoing.delivery {
        Delivery::Task(queued) => queued,
        Delivery::Gathering(gathering) if gathering.missing() > 0 => return None,
        Delivery::Tell { .. } | Delivery::Ask { .. } | Delivery::Gathering(_) => return Some(0),
    };
    let handler = &queued.task.handler;
    if registry.handler(handler).is_none() && registry.fallback().is_some() {
        return None;
    }
    let queue = registry.queue(handler).cloned().unwrap_or_default();
    let of_queue = queue.deadline.map(|deadline| queued.queued_at_ms.saturating_add(millis(deadline)));
    let is_too_late = queued.deadline_ms.or(of_queue).is_some_and(|deadline_ms| queued.next_at_ms >= deadline_ms);
    let has_attempts = queued.attempts < queued.task.retry.or(queue.retry).or(Retry::BUILT_IN).attempts_max;
    // A job that is given up only has to tell its entity.
    Some(if has_attempts && !is_too_late { queued.next_at_ms } else { 0 })
}
