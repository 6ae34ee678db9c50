//! The attempts of one job, and the report of its end to its entity.

use super::{Jobs, count_given_up, give_up, queues::Queue, throttle::Start};
use crate::{
    owner::{
        retry_limit::{RetryLimit, refusal},
        session::Session,
    },
    replica::{
        TaskContext, TaskError,
        applied::{
            QueuedTask,
            dead_letters::{Pool, shorten},
        },
        entry::Item,
        registry::{TaskFallback, app_code::Code},
    },
    replication::Machine as _,
    request::{CausalChain, Cause, CommandReply, CommandRequest, JobEnd},
};
use metrics::{counter, gauge};
use quorate_entity::{__private::backoff, EntityKey, Retry, TaskOutcome, TimedTask, Versioned, wire};
use quorate_net::__private::supervision::{self, Panicked};
use quorate_telemetry::Traceparent;
use std::{pin::pin, sync::Arc, time::Duration};
use tokio::{sync::OwnedSemaphorePermit, time::Instant};
use tokio_util::task::AbortOnDropHandle;

const RESULT_BACKOFF: Duration = Duration::from_millis(50);
/// The pause of a job that depends on a setting in which this node differs.
const SETTING_PAUSE: Duration = Duration::from_millis(500);
/// The longest pause between two calls of the job fallback.
const FALLBACK_BACKOFF_MAX: Duration = Duration::from_secs(5);
/// The commit of a younger job shows that this node still leads: no election is that fast.
const FRESH_MS: u64 = 300;
/// Maximum time for which an attempt keeps its place in the queue while a quorum confirms the leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Attempts {
    pub jobs: Arc<Jobs>,
    pub number: u64,
    pub from: EntityKey,
    /// The causal chain for the consequences of the job's end.
    pub chain: CausalChain,
    pub queued: QueuedTask,
    pub queue: Arc<Queue>,
    pub policy: Retry,
    pub deadline_ms: u64,
}

/// The result of telling an entity about the end of its job.
enum Report {
    Taken,
    /// The entity does not want to be told, or rejects the command.
    NotWanted,
    /// The entity refuses the command each time.
    Refused(String),
}

impl Attempts {
    fn session(&self) -> &Session {
        &self.jobs.entities.session
    }

    pub async fn until_done(&mut self) {
        let result = self.work().await;
        let error = result.as_ref().err().cloned();
        match (self.report(result).await, error) {
            (Report::Taken, None) => {}
            (Report::Taken, Some(_)) => count_given_up("task", &self.queued.task.handler),
            // The receiver lives as long as the session.
            (Report::NotWanted, None) => {
                _ = self.jobs.entities.outbox.done.send(self.number).await;
                self.jobs.note_unreported(self.number);
            }
            (Report::NotWanted, Some(error)) => self.give_up(error).await,
            (Report::Refused(why), None) => {
                self.give_up(format!("done, but its entity cannot take the result: {why}")).await;
            }
            (Report::Refused(why), Some(error)) => {
                self.give_up(format!("{error}; cannot deliver the failure to its entity: {why}")).await;
            }
        }
        self.note_recorded();
    }

    /// Runs attempts until there is a result or no attempt is left.
    async fn work(&mut self) -> Result<Vec<u8>, String> {
        let registry = self.session().machine.registry();
        if let (None, Some(fallback)) = (registry.handler(&self.queued.task.handler), registry.fallback().cloned()) {
            return Box::pin(self.work_elsewhere(fallback)).await;
        }
        let mut postponed = 0_u32;
        loop {
            if self.queued.attempts >= self.policy.attempts_max {
                return Err(self.queued.last_error.take().unwrap_or_else(|| "no attempts are allowed".into()));
            }
            let waiting = Gauged::new("quorate_task_queue_depth", &self.queued.task.handler);
            let Some((turn, start)) = self.turn(postponed > 0).await else {
                self.session().machine.hold().until_off().await;
                return Err(self.too_late());
            };
            if !self.may_begin().await {
                drop(turn);
                self.note_recorded();
                self.until_may_begin().await;
                continue;
            }
            drop(waiting);
            let attempt = {
                let _running = Gauged::new("quorate_tasks_running", &self.queued.task.handler);
                let _listed = Listed::new(&self.jobs, self.number);
                self.attempt(turn).await
            };
            match attempt {
                Ok(output) => {
                    self.queue.throttles.note_success(&self.queued.task.payload, start);
                    return Ok(output);
                }
                Err(error @ (TaskError::RateLimited { .. } | TaskError::Postponed(_))) => {
                    postponed = postponed.saturating_add(1);
                    self.postpone(&error, start, postponed);
                }
                // The attempt does not count: the hold may have refused the handler's own commands.
                Err(TaskError::Retry(_) | TaskError::RetryAfter { .. }) if self.session().machine.hold().is_set() => {}
                Err(error @ (TaskError::Retry(_) | TaskError::RetryAfter { .. })) => {
                    self.note_failure(shorten(error.to_string()), Some(error.pause_min_ms())).await;
                }
                Err(TaskError::Fatal(error)) => {
                    let error = shorten(error);
                    self.note_failure(error.clone(), None).await;
                    return Err(error);
                }
            }
            self.note_recorded();
        }
    }

    /// HELD-MEANS-STILL: no attempt begins in a held shard, or at a replaced owner, which may not know of the hold.
    async fn may_begin(&self) -> bool {
        let Session { clock, group, machine, .. } = self.session();
        let is_fresh = clock.now_ms().saturating_sub(self.queued.queued_at_ms) < FRESH_MS;
        if !is_fresh
            && !matches!(tokio::time::timeout(CONFIRM_TIMEOUT, Box::pin(group.read_barrier())).await, Ok(Ok(_)))
        {
            return false;
        }
        // Listed before the check: either the hold waits for this attempt, or the attempt sees the hold.
        self.jobs.unrecorded.lock().insert(self.number);
        !machine.hold().is_set() && !self.is_stopped_by_setting() && !self.jobs.attempts.is_draining()
    }

    /// SETTINGS-AGREE: the job waits for another owner, or for a change of the cluster's settings.
    fn is_stopped_by_setting(&self) -> bool {
        let machine = &self.session().machine;
        machine
            .registry()
            .settings
            .stops_jobs(&self.queued.task.handler, &|| machine.look(|state| state.restores.has_past()))
    }

    /// Always pauses: while only one follower knows of a later term, each check depends on who answers first.
    async fn until_may_begin(&self) {
        loop {
            tokio::time::sleep(RESULT_BACKOFF).await;
            self.session().machine.hold().until_off().await;
            self.jobs.attempts.begin_after_drain().await;
            if self.is_stopped_by_setting() {
                tokio::time::sleep(SETTING_PAUSE).await;
            } else if Box::pin(self.session().group.read_barrier()).await.is_ok() {
                return;
            }
        }
    }

    fn note_recorded(&self) {
        self.jobs.unrecorded.lock().remove(&self.number);
    }

    /// Passes the job to a worker outside this program, and waits for its end.
    async fn work_elsewhere(&mut self, fallback: TaskFallback) -> Result<Vec<u8>, String> {
        let QueuedTask { task, next_at_ms, deadline_ms, .. } = self.queued.clone();
        let task = TimedTask { task, run_at_ms: next_at_ms, deadline_ms };
        let ended = async {
            let _listed = Listed::new(&self.jobs, self.number);
            let mut pause = RESULT_BACKOFF;
            loop {
                self.session().machine.hold().until_off().await;
                let run = async { fallback(self.context(), task.clone()).await };
                match supervision::watch("job", &task.task.handler, run).await {
                    Ok(Ok(output)) => return Ok(output),
                    Ok(Err(TaskError::Fatal(error))) => return Err(shorten(error)),
                    Ok(Err(error)) => tracing::debug!(entity = %self.from, %error, "a task is asked for again"),
                    Err(_) => tracing::error!(entity = %self.from, "the task fallback has panicked"),
                }
                tokio::time::sleep(pause).await;
                pause = backoff(pause, FALLBACK_BACKOFF_MAX, 1);
            }
        };
        let ended = tokio::time::timeout(self.time_left(), ended).await;
        match ended {
            Ok(Ok(output)) => Ok(output),
            Ok(Err(error)) => {
                self.note_failure(error.clone(), None).await;
                Err(error)
            }
            Err(_) => {
                self.session().machine.hold().until_off().await;
                Err("not done by its deadline".into())
            }
        }
    }

    /// Waits for the job's start time, then for its queue. `None` if the deadline comes first.
    async fn turn(&self, was_refused: bool) -> Option<(OwnedSemaphorePermit, Start)> {
        if self.queued.next_at_ms.max(self.session().clock.now_ms()) >= self.deadline_ms {
            return None;
        }
        let waiting = async {
            self.session().clock.sleep_until(self.queued.next_at_ms).await;
            self.queue.turn(&*self.session().others, &self.queued.task.payload, was_refused).await
        };
        tokio::time::timeout(self.time_left(), waiting).await.ok().flatten()
    }

    fn time_left(&self) -> Duration {
        Duration::from_millis(self.deadline_ms.saturating_sub(self.session().clock.now_ms()))
    }

    fn too_late(&mut self) -> String {
        match self.queued.last_error.take() {
            Some(error) => format!("not done by its deadline; the last attempt: {error}"),
            None => "its deadline passed before its first attempt".into(),
        }
    }

    async fn attempt(&self, turn: OwnedSemaphorePermit) -> Result<Vec<u8>, TaskError> {
        let task = &self.queued.task;
        let Some(handler) = self.session().machine.registry().handler(&task.handler).cloned() else {
            return Err(TaskError::Retry(format!("no task handler `{}` is registered", task.handler)));
        };
        let (context, payload) = (self.context(), task.payload.clone());
        let limit = Duration::from_millis(self.policy.attempt_timeout_ms).min(self.time_left());
        // The handler runs in its own Tokio task, so that a panic counts as a failed attempt. The attempt keeps its
        // permit until that task has ended.
        let span = tracing::debug_span!("attempt", number = context.attempt);
        let app_code = self.session().threads.app_code.clone();
        let (code, entity) = (Code::Handler(task.handler.as_str().into()), self.from.clone());
        #[expect(clippy::disallowed_methods, reason = "the attempt joins it, and reports its panic")]
        let running = self.session().threads.app.spawn(Traceparent::run(None, span, async move {
            let _turn = turn;
            app_code.drive(&code, &entity, pin!(async move { handler(context, payload).await })).await
        }));
        // The attempt ends with its session. The next owner starts another one.
        let running = AbortOnDropHandle::new(running);
        let outcome = match tokio::time::timeout(limit, running).await {
            Ok(Ok(result)) => result,
            Ok(Err(ended)) => Err(TaskError::Retry(match ended.try_into_panic() {
                Ok(panic) => panicked("the handler", &supervision::report("job", &task.handler, &*panic)),
                Err(_) => "the handler was cancelled".into(),
            })),
            Err(_) => Err(TaskError::Retry(format!("no result within {limit:?}"))),
        };
        let label = match &outcome {
            Ok(_) => "succeeded",
            Err(TaskError::RateLimited { .. } | TaskError::Postponed(_)) => "postponed",
            Err(_) => "failed",
        };
        counter!("quorate_tasks_total", "handler" => task.handler.clone(), "outcome" => label).increment(1);
        outcome
    }

    fn context(&self) -> TaskContext {
        let number = self.queued.first_number.unwrap_or(self.number);
        // A job that was in progress when its shard was backed up keeps its key after the restore.
        let origin = self.session().machine.look(|state| state.restores.origin_of(number));
        let (cluster, shard, number) =
            origin.unwrap_or_else(|| (self.session().others.cluster(), self.session().shard, number));
        TaskContext {
            idempotency_key: wire::text(format_args!("{cluster}-{shard}-{number}")),
            attempt: self.queued.attempts + 1,
            entity_type: self.from.entity_type.to_string(),
            entity_id: self.from.id.to_string(),
        }
    }

    /// Records the failed attempt and the time of the next one. A fatal error has no pause, and no backoff.
    async fn note_failure(&mut self, error: String, pause_min_ms: Option<u64>) {
        self.queued.attempts += 1;
        let (number, attempts, handler) = (self.number, self.queued.attempts, self.queued.task.handler.clone());
        tracing::debug!(entity = %self.from, handler, attempts, error, "a task attempt failed");
        let backoff_ms = self.backoff_ms(attempts);
        let pause_ms = pause_min_ms.map_or(0, |min_ms| backoff_ms.max(min_ms));
        let retry_at_ms = self.session().clock.now_ms().saturating_add(pause_ms);
        (self.queued.next_at_ms, self.queued.last_error) = (retry_at_ms, Some(error.clone()));
        if attempts < self.policy.attempts_max {
            metrics::counter!("quorate_task_retries_total", "handler" => handler).increment(1);
        }
        self.session().submitter.upkeep(&Item::TaskFailed { number, attempts, retry_at_ms, error }).await;
    }

    /// Sets the time of the next attempt after `count` postponed ones. The job has its own backoff, so that a job which
    /// the service always refuses does not use up the rate of the others.
    fn postpone(&mut self, error: &TaskError, start: Start, count: u32) {
        let task = &self.queued.task;
        tracing::debug!(entity = %self.from, handler = task.handler, %error, "a task attempt is postponed");
        if let TaskError::RateLimited { pause } = error
            && self.queue.throttles.note_refusal(&task.payload, start, *pause)
        {
            tracing::warn!(handler = task.handler, "jobs slow down, because their service limits the rate of requests");
        }
        self.queued.next_at_ms = self.session().clock.now_ms().saturating_add(self.backoff_ms(count));
    }

    /// The pause after `count` attempts without a result, with jitter.
    fn backoff_ms(&self, count: u32) -> u64 {
        let jitter = 0.5 + rand::random::<f64>();
        (self.policy.backoff(count.saturating_add(1)).as_millis() as f64 * jitter) as u64
    }

    async fn give_up(&self, error: String) {
        give_up(self.session(), self.number, error).await;
        count_given_up("task", &self.queued.task.handler);
    }

    /// Sends the result to the entity until it has accepted or finally refused it.
    async fn report(&mut self, result: Result<Vec<u8>, String>) -> Report {
        let end = match (&result, self.session().letter_pool()) {
            (Ok(_), _) => JobEnd::Done,
            (Err(error), Pool::Limited) => JobEnd::LimitedLetter(error.clone()),
            (Err(error), Pool::Kept) => JobEnd::KeptLetter(error.clone()),
        };
        let command = match self.command(result) {
            Ok(Some(command)) => Some(command),
            Ok(None) => return Report::NotWanted,
            Err(Some(why)) => return Report::Refused(why),
            Err(None) => None,
        };
        let mut retry_limit = RetryLimit::new(&self.session().options);
        loop {
            let refused = match &command {
                Some(_) if self.session().machine.is_barred() => None,
                Some(command) => match self.tell(command, &end).await {
                    CommandReply::Done { .. } | CommandReply::Duplicate => return Report::Taken,
                    CommandReply::Rejected(_) => return Report::NotWanted,
                    other => refusal(&other).map(|(_, why)| why),
                },
                None => Some(format!("no entity type `{}` is registered", self.from.entity_type)),
            };
            let wait = match refused {
                Some(why) if retry_limit.ends_at(Instant::now()) => return Report::Refused(why),
                Some(_) => retry_limit.pause(),
                None => RESULT_BACKOFF,
            };
            tokio::time::sleep(wait).await;
        }
    }

    /// The command that tells the entity about the end. `Ok(None)` if it wants none, `Err(None)` if its type is unknown
    /// here. It takes the tag out of the job.
    fn command(&mut self, result: Result<Vec<u8>, String>) -> Result<Option<Versioned>, Option<String>> {
        let registry = self.jobs.entities.session.machine.registry();
        let entity_type = registry.entity_type(&self.from.entity_type).cloned().ok_or(None)?;
        let task = &mut self.queued.task;
        // The successful attempt follows the failed ones.
        let attempts = self.queued.attempts + u32::from(result.is_ok());
        let outcome =
            TaskOutcome { handler: task.handler.clone(), tag: std::mem::take(&mut task.tag), attempts, result };
        match supervision::guard("task_finished", &self.from.entity_type, || entity_type.task_finished(outcome)) {
            Ok(command) => command.map_err(|error| Some(error.to_string())),
            Err(panic) => Err(Some(panicked("`task_finished`", &panic))),
        }
    }

    /// The entity of a job is in the same shard.
    fn tell(&self, command: &Versioned, end: &JobEnd) -> impl Future<Output = CommandReply> {
        let cause = Cause::Task { number: self.number, end: end.clone() };
        let request = CommandRequest::new(self.from.clone(), command.clone(), cause, self.chain);
        self.jobs.entities.command(CommandRequest { traceparent: Traceparent::current(), ..request })
    }
}

fn panicked(who: &str, panic: &Panicked) -> String {
    format!("{who} panicked: {}", panic.message)
}

/// Raises a handler's gauge by one as long as it lives.
struct Gauged(metrics::Gauge);

impl Gauged {
    fn new(name: &'static str, handler: &str) -> Self {
        let gauge = gauge!(name, "handler" => handler.to_owned());
        gauge.increment(1.0);
        Self(gauge)
    }
}

impl Drop for Gauged {
    fn drop(&mut self) {
        self.0.decrement(1.0);
    }
}

/// Lists a job as running as long as it lives.
struct Listed<'a>(&'a Jobs, u64);

impl<'a> Listed<'a> {
    fn new(jobs: &'a Jobs, number: u64) -> Self {
        jobs.running.lock().insert(number);
        Self(jobs, number)
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.0.running.lock().remove(&self.1);
    }
}
