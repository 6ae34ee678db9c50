//! The causes and idempotency keys of a session's uncommitted changes. A repeated command must wait for their commit,
//! because the applied state does not know them yet. So must a timer that such a change replaces or cancels.

use crate::{
    owner::outbox::Claim,
    request::{Cause, CommandRequest},
};
use foldhash::HashMap;
use parking_lot::Mutex;
use quorate_entity::{Effect, EntityKey, GroupId};
use smallvec::SmallVec;
use std::{
    collections::hash_map::Entry,
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

/// All entities of a session share it, because most of them get too few commands to be worth a set of their own.
#[derive(Default)]
pub struct InFlight {
    /// The number of changes with each mark.
    all: Arc<Mutex<HashMap<Mark, usize>>>,
    hasher: RandomState,
}

/// A cause has only one receiver. An idempotency key counts for one entity.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Mark {
    Effect(GroupId, u64),
    Timer(u64),
    /// A job or a gathering of this shard.
    Own(u64),
    /// The hash of an entity and its idempotency key. If two hashes collide, a command is only repeated a little later.
    Key(u64),
    /// The hash of an entity, and of the name of a timer that it sets or cancels.
    TimerName(u64),
    /// The hash of an entity that cancels all its timers.
    AllTimers(u64),
}

/// The marks of one change. They are removed when the change is committed or has failed.
pub struct Marks {
    all: Arc<Mutex<HashMap<Mark, usize>>>,
    own: SmallVec<Mark, 2>,
    _effects: Option<Claim>,
}

impl InFlight {
    /// True if an uncommitted change has the cause or the idempotency key of this command.
    pub fn has(&self, request: &CommandRequest) -> bool {
        marks_of(request, &self.hasher).iter().flatten().any(|mark| self.all.lock().contains_key(mark))
    }

    /// True if an uncommitted change replaces or cancels this timer.
    pub fn changes_timer(&self, entity: &EntityKey, name: &str) -> bool {
        let marks = [self.timer_name(entity, name), self.all_timers(entity)];
        marks.iter().any(|mark| self.all.lock().contains_key(mark))
    }

    /// Marks the change of this command. The result also holds the claim of its effects.
    pub fn add(&self, request: &CommandRequest, effects: &[Effect], claim: Option<Claim>) -> Marks {
        let mut own: SmallVec<_, _> = marks_of(request, &self.hasher).into_iter().flatten().collect();
        for effect in effects {
            match effect {
                Effect::Schedule { name, .. } | Effect::CancelSchedule { name } => {
                    own.push(self.timer_name(&request.key, name));
                }
                Effect::Retire => own.push(self.all_timers(&request.key)),
                _ => {}
            }
        }
        for mark in &own {
            *self.all.lock().entry(*mark).or_default() += 1;
        }
        Marks { all: self.all.clone(), own, _effects: claim }
    }

    fn timer_name(&self, entity: &EntityKey, name: &str) -> Mark {
        Mark::TimerName(self.hasher.hash_one((entity, name)))
    }

    fn all_timers(&self, entity: &EntityKey) -> Mark {
        Mark::AllTimers(self.hasher.hash_one(entity))
    }
}

impl Drop for Marks {
    fn drop(&mut self) {
        for mark in &self.own {
            if let Entry::Occupied(mut count) = self.all.lock().entry(*mark) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
    }
}

fn marks_of(request: &CommandRequest, hasher: &RandomState) -> [Option<Mark>; 2] {
    let cause = match request.cause {
        Cause::Client | Cause::SameItem { .. } => None,
        Cause::Effect { source, number, .. } | Cause::Ask { source, number, .. } => Some(Mark::Effect(source, number)),
        Cause::Timer { number, .. } => Some(Mark::Timer(number)),
        Cause::Task { number, .. } | Cause::Replies { number, .. } => Some(Mark::Own(number)),
    };
    [cause, request.idempotency.as_ref().map(|given| Mark::Key(hasher.hash_one((&request.key, &given.key))))]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::{CausalChain, Idempotency};
    use quorate_entity::Versioned;

    fn request(id: &str, cause: Cause, key: Option<&str>) -> CommandRequest {
        let (entity, command) = (EntityKey::new("order", id).unwrap(), Versioned { version: 1, bytes: Vec::new() });
        let idempotency = key.map(|key| Idempotency { key: key.into(), fingerprint: [0; 16] });
        CommandRequest { idempotency, ..CommandRequest::new(entity, command, cause, CausalChain::default()) }
    }

    #[test]
    fn timers_of_an_entity_wait_for_its_erasure() {
        let in_flight = InFlight::default();
        let [erasure, other] = ["a", "b"].map(|id| request(id, Cause::Client, None));
        let marks = in_flight.add(&erasure, &[Effect::Retire, Effect::Erase], None);
        assert!(in_flight.changes_timer(&erasure.key, "due") && !in_flight.changes_timer(&other.key, "due"));
        drop(marks);
        assert!(!in_flight.changes_timer(&erasure.key, "due"));
    }

    #[test]
    fn only_the_same_command_waits_and_only_until_the_first_has_ended() {
        let effect = |source, number| Cause::Effect { source: GroupId(source), number, done_below: 0 };
        let requests = [
            request("a", Cause::Client, Some("k1")),
            request("a", Cause::Client, Some("k2")),
            request("b", Cause::Client, Some("k1")),
            request("a", effect(1, 7), None),
            request("a", effect(2, 7), None),
            request("a", effect(1, 8), None),
            request("a", Cause::Timer { at_ms: 5, number: 7 }, None),
            request("a", Cause::Task { number: 7, end: crate::request::JobEnd::Done }, None),
        ];
        let in_flight = InFlight::default();
        for first in &requests {
            let _marks = in_flight.add(first, &[], None);
            assert!(requests.iter().all(|later| in_flight.has(later) == std::ptr::eq(later, first)), "{first:?}");
        }
        assert!(in_flight.all.lock().is_empty());
    }
}
