//! Runs the jobs in a shard's outbox while this node owns it.
//!
//! ```text
//! outbox ─▶ its time ─▶ a turn in its queue ─▶ attempt ─┬─ done ────────▶ told to its entity
//!              ▲                                        ├─ no more ─────▶ told, and a dead letter
//!              └───────────── backoff ◀─── failed ◀─────┘
//! ```
//!
//! A job leaves the outbox in the same log entry that contains the consequences of its end. So if an owner dies during
//! an attempt, the next owner starts another one with the same idempotency key. A job that is given up always leaves a
//! dead letter, even if its entity does not want to be told.
//!
//! A *postponed* attempt is one that the called service has refused without doing anything. It is repeated, but it is
//! neither counted nor written to the log.

mod attempts;
pub mod queues;
mod throttle;

use super::{drain::InProgress, entities::Entities, session::Session};
use crate::replica::{
    applied::{Delivery, Outgoing, QueuedTask, dead_letters::shorten},
    entry::Item,
};
use attempts::Attempts;
use parking_lot::Mutex;
use queues::Queues;
use quorate_entity::{Retry, codec::Tail};
use quorate_telemetry::Traceparent;
use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;
use tracing::field;

/// Interval at which a wait checks the attempts in progress.
const ATTEMPTS_PAUSE: Duration = Duration::from_millis(10);
/// More jobs than the outbox keeps between their end and its record.
const UNREPORTED_MAX: usize = 4096;

/// The jobs of one session.
pub struct Jobs {
    entities: Arc<Entities>,
    pub queues: Queues,
    /// No attempt begins during a drain of this.
    pub attempts: InProgress,
    running: Mutex<BTreeSet<u64>>,
    /// Jobs from the beginning of an attempt until its result is recorded.
    unrecorded: Mutex<BTreeSet<u64>>,
    /// The latest jobs whose entities want no result. The outbox records their ends later.
    unreported: Mutex<VecDeque<u64>>,
}

impl Jobs {
    pub fn new(entities: Arc<Entities>, queues: Queues) -> Self {
        let (attempts, running, unrecorded, unreported) = Default::default();
        Self { entities, queues, attempts, running, unrecorded, unreported }
    }

    /// Runs the attempts of a job in the background until it ends.
    pub fn start(self: &Arc<Self>, number: u64, outgoing: Outgoing) {
        let Delivery::Task(queued) = outgoing.delivery else { return };
        let queue = self.queues.of(&queued.task.handler);
        let policy = policy(&queued, &queue.options.retry);
        let deadline_ms = deadline_ms(&queued, queue.options.deadline).unwrap_or(u64::MAX);
        let (from, chain) = (outgoing.from, outgoing.chain.after_task());
        let cause = self.entities.outbox.traces.get(number);
        let trace_id = cause.map(|cause| field::display(cause.trace_id));
        let span = tracing::info_span!("task", handler = queued.task.handler, entity = %from, trace_id);
        let mut run = Attempts { jobs: self.clone(), number, from, chain, queued, queue, policy, deadline_ms };
        self.entities.session.spawn(Traceparent::run(cause, span, async move { run.until_done().await }));
    }

    /// Waits until the results of all attempts are recorded. Returns the jobs that are still in progress after `wait`.
    pub async fn wait_for_attempts(&self, wait: Duration, is_over: impl Fn() -> bool) -> Vec<u64> {
        let session = &self.entities.session;
        let began = Instant::now();
        loop {
            let mut jobs = self.unrecorded();
            session.machine.look(|state| jobs.retain(|number| state.outbox.contains_key(number)));
            if jobs.is_empty() || session.stop.is_cancelled() || is_over() || began.elapsed() >= wait {
                return jobs;
            }
            tokio::time::sleep(ATTEMPTS_PAUSE).await;
        }
    }

    pub fn is_running(&self, number: u64) -> bool {
        self.running.lock().contains(&number)
    }

    /// The jobs with an attempt whose result is not in the log, and some that have left the outbox.
    fn unrecorded(&self) -> Vec<u64> {
        let mut numbers = self.unrecorded.lock().clone();
        numbers.extend(self.unreported.lock().iter());
        numbers.into_iter().collect()
    }

    fn note_unreported(&self, number: u64) {
        let mut unreported = self.unreported.lock();
        if unreported.len() == UNREPORTED_MAX {
            unreported.pop_front();
        }
        unreported.push_back(number);
    }
}

/// The retry policy of a job: its own, or its queue's, or the built-in one.
pub fn policy(queued: &QueuedTask, queue: &Retry) -> Retry {
    queued.task.retry.or(*queue).or(Retry::BUILT_IN)
}

/// The deadline of a job: its own, or its queue's.
pub fn deadline_ms(queued: &QueuedTask, of_queue: Option<Duration>) -> Option<u64> {
    let of_queue = of_queue.filter(|_| queued.queued_at_ms > 0);
    let of_queue =
        of_queue.map(|d| queued.queued_at_ms.saturating_add(u64::try_from(d.as_millis()).unwrap_or(u64::MAX)));
    queued.deadline_ms.or(of_queue)
}

/// Moves an effect to the dead letters.
pub async fn give_up(session: &Session, number: u64, error: String) {
    let error = shorten(error);
    tracing::warn!(shard = %session.shard, number, error, "an effect is given up and becomes a dead letter");
    let pool = Tail(session.letter_pool());
    session.submitter.upkeep(&Item::GiveUp { number, at_ms: session.clock.now_ms(), error, pool }).await;
}

pub fn count_given_up(kind: &'static str, handler: &str) {
    let handler = handler.to_owned();
    metrics::counter!("quorate_dead_letters_total", "kind" => kind, "handler" => handler).increment(1);
}
