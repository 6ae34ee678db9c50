//! One shard's part of the operators' list of actors.

use super::slot::{Phase, Slot, State};
use crate::{
    clock::millis,
    owner::{
        failures::{ActorKind, ActorLine, ActorQuery, ActorState, ActorStatus, Failure, KEPT_MS},
        session::Session,
    },
};
use quorate_entity::EntityKey;
use std::time::Duration;
use tokio::time::Instant;

/// An actor hangs if it handles one message for this long, and no caller waits for that message.
const HANGS_AFTER: Duration = Duration::from_secs(10);

impl Session {
    pub(super) fn supervised(&self, query: &ActorQuery) -> Vec<ActorLine> {
        let mut lines = self.actor_lines(query);
        lines.extend(self.consumer_lines());
        query.cut(&mut lines);
        lines
    }

    /// The line of a running actor of this shard.
    pub(in crate::owner) fn line(&self, key: EntityKey, kind: ActorKind, failure: Option<Failure>) -> ActorLine {
        let node = self.group.me();
        ActorStatus { key, kind, state: ActorState::Running, node, shard: self.shard, fence: None, failure }.into()
    }

    fn actor_lines(&self, query: &ActorQuery) -> Vec<ActorLine> {
        let now_ms = self.clock.now_ms();
        let mut lines = Vec::new();
        for (key, failure) in self.scheduler.recent_failures(now_ms) {
            let is_stopped = self.machine.is_stopped(&key);
            let mut line = self.line(key, ActorKind::Entity, Some(failure));
            line.status.state = if is_stopped { ActorState::Stopped } else { ActorState::Running };
            lines.push(line);
        }
        for (name, actors) in &self.actors.by_type {
            let mut failures = actors.failures.lock().recent(now_ms);
            let slots = actors.slots.lock();
            let later = slots.values().filter(|slot| query.includes(name, &slot.key.id));
            let of_slots = later.map(|slot| self.hosted_line(slot, failures.remove(&slot.key), now_ms));
            let listed = of_slots.filter(|line| !query.only_failed || line.status.failure.is_some());
            lines.extend(listed.take(query.limit + 1));
            for (key, failure) in failures.into_iter().filter(|(key, _)| !slots.contains_key(&key.id)) {
                let mut line = self.line(key, ActorKind::Hosted, Some(failure));
                line.status.state = ActorState::Stopped;
                lines.push(line);
            }
        }
        lines
    }

    fn hosted_line(&self, slot: &Slot, failure: Option<Failure>, now_ms: u64) -> ActorLine {
        let state = slot.lock();
        let failure = Failure::latest(Failure::latest(failure, blocking(&state, now_ms)), hang(&state, now_ms));
        let mut line = self.line(slot.key.clone(), ActorKind::Hosted, failure);
        (line.status.state, line.status.fence) = match state.phase {
            Phase::Waiting | Phase::Starting => (ActorState::Starting, None),
            Phase::Running { fence, .. } => (ActorState::Running, (fence > 0).then_some(fence)),
            Phase::Restarting { .. } => (ActorState::Restarting, None),
            Phase::Stopping => (ActorState::Stopped, None),
        };
        line.oldest_request_ms = state.mailbox.times().map(|times| millis(times.arrived.elapsed())).max();
        line
    }
}

fn hang(state: &State, now_ms: u64) -> Option<(String, u64)> {
    let took = state.mailbox.handling_since()?.elapsed();
    let is_in_time = state.mailbox.handled().is_some_and(|times| Instant::now() < times.deadline);
    let error = || format!("it hangs: it has been handling one message for {} s", took.as_secs());
    (took >= HANGS_AFTER && !is_in_time).then(|| (error(), now_ms))
}

fn blocking(state: &State, now_ms: u64) -> Option<(String, u64)> {
    let (at, took) = state.blocked?;
    let ago_ms = millis(at.elapsed());
    let error = format!("it has blocked its thread for {took:.1?}; use `tokio::task::spawn_blocking`");
    (ago_ms < KEPT_MS).then(|| (error, now_ms.saturating_sub(ago_ms)))
}
