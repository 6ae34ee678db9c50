//! The progress and the failures of an app's consumers at the owner of one shard, for the operators' list.

use super::actors::{ActorLine, ActorState};
use crate::{
    owner::{
        Owner, Session,
        failures::{ActorKind, Failure, Failures},
    },
    replica::{applied::dead_letters::shorten, registry::app_code::Code},
};
use parking_lot::Mutex;
use quorate_entity::EntityKey;
use quorate_net::__private::supervision;
use std::{collections::BTreeMap, sync::Arc};

/// A consumer hangs if its handler has one batch for this long.
const HANGS_AFTER_MS: u64 = 60_000;

#[derive(Default)]
pub struct Consumers {
    progress: Mutex<BTreeMap<EntityKey, Progress>>,
    failures: Mutex<Failures>,
}

#[derive(Default)]
struct Progress {
    /// The time of the oldest change that the consumer has read, and has not handled.
    behind_since_ms: Option<u64>,
    handling_since_ms: Option<u64>,
    /// The error after which the consumer pauses, and its time.
    waits_after: Option<(String, u64)>,
}

/// Takes the reports of one consumer. Its key is its name and its shard.
pub struct ConsumerReport {
    session: Arc<Session>,
    consumers: Arc<Consumers>,
    key: EntityKey,
}

impl ConsumerReport {
    pub fn new(owner: &Owner, name: &str) -> Self {
        ActorKind::Consumer.restarts(name).increment(0);
        let key = EntityKey::unchecked(name, owner.session.shard.0.to_string());
        let report = Self { key, session: owner.session.clone(), consumers: Consumers::of(owner) };
        report.reads();
        report
    }

    /// The consumer waits for changes.
    pub fn reads(&self) {
        self.change(|progress, _| progress.waits_after = None);
    }

    /// Runs the handler on a batch. `oldest_ms` is the time of its first change, unless it is a part of a snapshot.
    pub async fn handle(
        &self,
        oldest_ms: Option<u64>,
        handler: impl Future<Output = Result<(), String>>,
    ) -> Result<(), String> {
        self.change(|progress, now_ms| {
            progress.behind_since_ms = oldest_ms.or(progress.behind_since_ms).or(Some(now_ms));
            progress.handling_since_ms = Some(now_ms);
        });
        let code = Code::Consumer(self.key.entity_type.clone());
        let handler = self.session.threads.app_code.drive(&code, &self.key, handler);
        let handled = supervision::watch("consumer", &self.key.entity_type, handler).await;
        let handled = handled.unwrap_or_else(|panicked| Err(panicked.message));
        self.change(|progress, _| progress.handling_since_ms = None);
        if let Err(error) = &handled {
            let now_ms = self.session.clock.now_ms();
            self.consumers.failures.lock().note(ActorKind::Consumer, &self.key, error, now_ms);
        }
        handled
    }

    pub fn has_caught_up(&self) {
        self.change(|progress, _| progress.behind_since_ms = None);
    }

    /// The consumer pauses after an error of its handler or of the feed.
    pub fn waits_after(&self, error: String) {
        self.change(|progress, now_ms| progress.waits_after = Some((shorten(error), now_ms)));
    }

    fn change(&self, change: impl FnOnce(&mut Progress, u64)) {
        let mut progress = self.consumers.progress.lock();
        change(progress.entry(self.key.clone()).or_default(), self.session.clock.now_ms());
    }
}

impl Consumers {
    pub fn of(owner: &Owner) -> Arc<Self> {
        owner.parts.get_or(Self::default)
    }

    pub fn lines(&self, session: &Session) -> Vec<ActorLine> {
        let now_ms = session.clock.now_ms();
        let mut failures = self.failures.lock().recent(now_ms);
        let mut lines = Vec::new();
        for (key, progress) in self.progress.lock().iter() {
            let problem = progress.hang(now_ms).or_else(|| progress.waits_after.clone());
            let mut line = ActorLine::new(
                session,
                key.clone(),
                ActorKind::Consumer,
                Failure::latest(failures.remove(key), problem),
            );
            if progress.waits_after.is_some() {
                line.status.state = ActorState::Restarting;
            }
            line.lag_ms = Some(progress.behind_since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms)));
            lines.push(line);
        }
        lines
    }
}

impl Progress {
    fn hang(&self, now_ms: u64) -> Option<(String, u64)> {
        let took_ms = now_ms.saturating_sub(self.handling_since_ms?);
        let error = || format!("it hangs: it has been handling one batch for {} s", took_ms / 1000);
        (took_ms >= HANGS_AFTER_MS).then(|| (error(), now_ms))
    }
}
