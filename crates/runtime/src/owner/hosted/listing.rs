//! One shard's part of the operators' list of actors.

use crate::owner::{
    failures::{ActorKind, ActorQuery, ActorState, ActorStatus},
    session::Session,
};
use quorate_entity::EntityKey;

impl Session {
    pub(in crate::owner) fn list_actors(&self, query: &ActorQuery) -> Vec<ActorStatus> {
        let now_ms = self.clock.now_ms();
        let node = self.group.me();
        let line = |key, kind, (state, fence), failure| ActorStatus {
            key,
            kind,
            state,
            node,
            shard: self.shard,
            fence,
            failure,
        };
        let mut lines = Vec::new();
        for (key, failure) in self.scheduler.recent_failures(now_ms) {
            let state = if self.machine.is_stopped(&key) { ActorState::Stopped } else { ActorState::Running };
            lines.push(line(key, ActorKind::Entity, (state, None), Some(failure)));
        }
        for (name, actors) in &self.actors.0 {
            let mut failures = actors.failures.lock().recent(now_ms);
            let slots = actors.slots.lock();
            if !query.only_failed {
                for (id, slot) in slots.iter().filter(|(id, _)| query.includes(name, id)).take(query.limit + 1) {
                    let key = EntityKey::unchecked(name, &**id);
                    let failure = failures.remove(&key);
                    lines.push(line(key, ActorKind::Hosted, slot.state(), failure));
                }
            }
            for (key, failure) in failures {
                let state = slots.get(&*key.id).map_or((ActorState::Stopped, None), |slot| slot.state());
                lines.push(line(key, ActorKind::Hosted, state, Some(failure)));
            }
        }
        lines.retain(|line| query.includes(&line.key.entity_type, &line.key.id));
        query.cut(&mut lines);
        lines
    }
}
