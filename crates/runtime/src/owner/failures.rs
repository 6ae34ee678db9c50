//! The recent failures of a session's entities and hosted actors.

use crate::replica::applied::dead_letters::shorten;
use quorate_entity::EntityKey;
use quorate_net::__private::supervision::Backoff;
use quorate_telemetry::names;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of actors whose failures are kept. The one that has not failed for longest makes room.
const ACTORS_MAX: usize = 256;
/// Maximum number of commands of one entity that have a pause.
const COMMANDS_MAX: usize = 16;
/// An actor's failures are forgotten this long after the last one.
pub(crate) const KEPT_MS: u64 = 3_600_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[doc(hidden)]
pub enum ActorKind {
    Entity,
    Hosted,
    Consumer,
}

/// The last failure of an actor.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Failure {
    /// Number of failures, with this one.
    pub count: u64,
    pub error: String,
    pub at_ms: u64,
}

#[derive(Default)]
pub struct Failures(BTreeMap<EntityKey, Record>);

#[derive(Default)]
struct Record {
    last: Failure,
    /// By the hash of a command. `None` stands for all commands.
    pauses: VecDeque<(Option<blake3::Hash>, Backoff)>,
}

impl ActorKind {
    pub(crate) fn restarts(self, name: &str) -> metrics::Counter {
        let kind = match self {
            Self::Entity => "entity",
            Self::Hosted => "hosted",
            Self::Consumer => "consumer",
        };
        metrics::counter!(names::ACTOR_RESTARTS, "kind" => kind, "name" => name.to_owned())
    }
}

impl Failure {
    /// Shows a problem, with its time, unless the last failure is later. A problem causes no restart, so it is not counted.
    pub(crate) fn latest(last: Option<Self>, problem: Option<(String, u64)>) -> Option<Self> {
        let Some((error, at_ms)) = problem else { return last };
        match last {
            Some(last) if last.at_ms > at_ms => Some(last),
            last => Some(Self { count: last.map_or(0, |last| last.count), error, at_ms }),
        }
    }
}

impl Failures {
    /// Returns the number of the actor's failures.
    pub fn note(&mut self, kind: ActorKind, key: &EntityKey, error: &str, at_ms: u64) -> u64 {
        kind.restarts(&key.entity_type).increment(1);
        if self.0.len() >= ACTORS_MAX && !self.0.contains_key(key) {
            let oldest = self.0.iter().min_by_key(|(_, record)| record.last.at_ms).map(|(key, _)| key.clone());
            self.0.retain(|key, _| Some(key) != oldest.as_ref());
        }
        let last = &mut self.0.entry(key.clone()).or_default().last;
        *last = Failure { count: last.count + 1, error: shorten(error.to_owned()), at_ms };
        last.count
    }

    /// Begins the next pause of a command, or of all commands, of an entity whose failure is noted.
    pub fn pause(&mut self, key: &EntityKey, command: Option<&[u8]>, first: Backoff) {
        let Some(Record { pauses, .. }) = self.0.get_mut(key) else { return };
        let hash = command.map(blake3::hash);
        let known = pauses.iter().position(|(paused, _)| *paused == hash).and_then(|at| pauses.remove(at));
        let mut backoff = known.map_or(first, |(_, backoff)| backoff);
        backoff.begin();
        pauses.push_front((hash, backoff));
        pauses.truncate(COMMANDS_MAX);
    }

    pub fn is_paused(&self, key: &EntityKey, command: &[u8]) -> bool {
        let Some(record) = self.0.get(key) else { return false };
        let hash = blake3::hash(command);
        record.pauses.iter().any(|(paused, backoff)| paused.is_none_or(|paused| paused == hash) && backoff.is_pausing())
    }

    /// True if the entity has failed recently.
    pub fn has(&self, key: &EntityKey) -> bool {
        self.0.contains_key(key)
    }

    pub fn recent(&mut self, now_ms: u64) -> BTreeMap<EntityKey, Failure> {
        self.0.retain(|_, record| now_ms.saturating_sub(record.last.at_ms) < KEPT_MS);
        self.0.iter().map(|(key, record)| (key.clone(), record.last.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn oldest_failures_and_pauses_make_room() {
        let key = |number: usize| EntityKey::new("cart", number.to_string()).unwrap();
        let mut failures = Failures::default();
        for number in 0..=ACTORS_MAX {
            failures.note(ActorKind::Entity, &key(number), "no", number as u64);
        }
        assert!(!failures.recent(0).contains_key(&key(0)));
        for command in 0..=COMMANDS_MAX as u8 {
            failures.pause(&key(1), Some(&[command]), Backoff::between(Duration::MAX, Duration::MAX));
        }
        assert_eq!([0, 1, 99].map(|command| failures.is_paused(&key(1), &[command])), [false, true, false]);
        assert_eq!(failures.recent(KEPT_MS + 6).len(), ACTORS_MAX - 6);
    }
}
