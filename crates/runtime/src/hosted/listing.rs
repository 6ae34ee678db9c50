//! One shard's part of the operators' list of actors.

use super::{
    HostedActors,
    slot::{Phase, Slot, State},
};
use crate::{
    clock::millis,
    inspection::{
        actors::{ActorLine, ActorQuery, ActorState},
        consumers::Consumers,
    },
    owner::{
        Owner, Session,
        failures::{ActorKind, Failure, KEPT_MS},
    },
    routing::{Receiver, Refusal, Request, Tags},
};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;

/// An actor hangs if it handles one message for this long, and no caller waits for that message.
const HANGS_AFTER: Duration = Duration::from_secs(10);

#[derive(Clone, Serialize, Deserialize)]
pub struct ListActors(pub ActorQuery);

impl Request for ListActors {
    type Response = Vec<ActorLine>;
    const TAGS: Tags = Tags::new(&[21, 3], &[22, 2]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = at.leading().await?;
        let mut lines = actor_lines(&owner, &self.0);
        lines.extend(Consumers::of(&owner).lines(&owner.session));
        self.0.cut(&mut lines);
        Ok(lines)
    }
}

fn actor_lines(owner: &Owner, query: &ActorQuery) -> Vec<ActorLine> {
    let session = &owner.session;
    let now_ms = session.clock.now_ms();
    let mut lines = Vec::new();
    for (key, failure) in owner.entities.scheduler.recent_failures(now_ms) {
        let is_stopped = session.machine.is_stopped(&key);
        let mut line = ActorLine::new(session, key, ActorKind::Entity, Some(failure));
        line.status.state = if is_stopped { ActorState::Stopped } else { ActorState::Running };
        lines.push(line);
    }
    let Some(hosted) = HostedActors::of(owner) else { return lines };
    for (name, actors) in &hosted.by_type {
        let mut failures = actors.failures.lock().recent(now_ms);
        let slots = actors.slots.lock();
        let later = slots.values().filter(|slot| query.includes(name, &slot.key.id));
        let of_slots = later.map(|slot| hosted_line(session, slot, failures.remove(&slot.key), now_ms));
        let listed = of_slots.filter(|line| !query.only_failed || line.status.failure.is_some());
        lines.extend(listed.take(query.limit + 1));
        for (key, failure) in failures.into_iter().filter(|(key, _)| !slots.contains_key(&key.id)) {
            let mut line = ActorLine::new(session, key, ActorKind::Hosted, Some(failure));
            line.status.state = ActorState::Stopped;
            lines.push(line);
        }
    }
    lines
}

fn hosted_line(session: &Session, slot: &Slot, failure: Option<Failure>, now_ms: u64) -> ActorLine {
    let state = slot.lock();
    let failure = Failure::latest(Failure::latest(failure, blocking(&state, now_ms)), hang(&state, now_ms));
    let mut line = ActorLine::new(session, slot.key.clone(), ActorKind::Hosted, failure);
    (line.status.state, line.status.fence) = match state.phase {
        Phase::Waiting | Phase::Starting => (ActorState::Starting, None),
        Phase::Running { fence, .. } => (ActorState::Running, (fence > 0).then_some(fence)),
        Phase::Restarting { .. } => (ActorState::Restarting, None),
        Phase::Stopping => (ActorState::Stopped, None),
    };
    line.oldest_request_ms = state.mailbox.times().map(|times| millis(times.arrived.elapsed())).max();
    line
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
