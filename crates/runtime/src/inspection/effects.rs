//! Lists of jobs and dead letters, and the changes that operators make to dead letters and to entities.

use crate::{
    owner::{Owner, Session, jobs},
    replica::{
        EffectId,
        applied::{
            Delivery, Outgoing, QueuedTask,
            dead_letters::{DeadLetter, shorten},
        },
        entry::{Item, KeyedAnswer},
    },
    request::{Idempotency, Unavailable},
    routing::{Receiver, Refusal, Request, Tags},
};
use quorate_entity::{EntityKey, ShardId, Versioned};
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// Maximum number of entries on a page. An answer contains one more, to show that there is another page.
pub const PAGE_MAX: usize = 100;

/// A job in the outbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskStatus {
    /// The job's shard, and its number in the outbox.
    pub id: EffectId,
    /// The name of the handler that runs the job.
    pub handler: String,
    /// The entity's own label for the job.
    pub tag: String,
    /// The entity that requested the job.
    pub entity: EntityKey,
    /// The job's state, as the shard's owner sees it.
    pub state: TaskState,
    /// Number of failed attempts.
    pub attempts: u32,
    /// Maximum number of attempts under the job's retry policy.
    pub attempts_max: u32,
    /// Earliest time of the next attempt; `None` if it may start at once.
    pub next_attempt_at_ms: Option<u64>,
    /// The time at which the job is given up.
    pub deadline_at_ms: Option<u64>,
    /// The time of the request, or of the operator's retry.
    pub queued_at_ms: u64,
    /// The error of the last failed attempt; `None` if none has failed.
    pub last_error: Option<String>,
}

/// The state of a job that has not ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub enum TaskState {
    /// The requested start time has not come.
    Scheduled,
    /// Waits for a free place in its queue, or its result waits for delivery to the entity.
    Queued,
    /// An attempt is in progress.
    Running,
    /// Failed, and waits for its next attempt.
    Retrying,
}

/// An effect that was given up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetterStatus {
    /// The effect's shard, and the number that it had in the outbox.
    pub id: EffectId,
    /// The entity whose decision had this effect.
    pub entity: EntityKey,
    /// The job or the tell that was given up.
    pub what: DeadEffect,
    /// The reason why it was given up.
    pub error: String,
    /// The time at which it was given up.
    pub at_ms: u64,
}

/// The effect in a dead letter, without its payload or command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeadEffect {
    /// A job for a handler.
    Task {
        /// The name of the handler.
        handler: String,
        /// The entity's own label for the job.
        tag: String,
        /// Number of failed attempts.
        attempts: u32,
        /// Size of the encoded payload.
        payload_bytes: usize,
    },
    /// A command to an entity.
    Tell {
        /// The receiver.
        to: EntityKey,
        /// Size of the encoded command.
        command_bytes: usize,
    },
}

/// An operator's action on a dead letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resolution {
    /// Puts it back into the outbox, with the full number of attempts.
    Retry,
    /// Deletes it.
    Discard,
}

/// Asks for the jobs with numbers above `after`, at most `limit`.
#[derive(Clone, Serialize, Deserialize)]
pub struct ListJobs {
    pub after: u64,
    pub limit: u32,
}

impl Request for ListJobs {
    type Response = Vec<TaskStatus>;
    const TAGS: Tags = Tags::new(&[0], &[0]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        Ok(waiting_tasks(&*at.leading().await?, self.after, page_size(self.limit)))
    }
}

/// Asks for the dead letters with numbers above `after`, at most `limit`.
#[derive(Clone, Serialize, Deserialize)]
pub struct ListLetters {
    pub after: u64,
    pub limit: u32,
}

impl Request for ListLetters {
    type Response = Vec<DeadLetterStatus>;
    const TAGS: Tags = Tags::new(&[1], &[1]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = at.leading().await?;
        let letters = owner
            .session
            .machine
            .look(|state| state.letters.after(&state.overlay, self.after, page_size(self.limit)))
            .map_err(|error| at.unreadable(&error))?;
        Ok(letters.into_iter().map(|(number, letter)| letter_status(at.group.shard(), number, letter).0).collect())
    }
}

/// Asks for a dead letter, with its payload or command.
#[derive(Clone, Serialize, Deserialize)]
pub struct ReadLetter {
    pub number: u64,
}

impl Request for ReadLetter {
    type Response = Option<(DeadLetterStatus, Vec<u8>)>;
    const TAGS: Tags = Tags::new(&[2], &[2]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let letter = at.leading().await?.session.machine.look(|state| state.letters.read(&state.overlay, self.number));
        Ok(letter
            .map_err(|error| at.unreadable(&error))?
            .map(|letter| letter_status(at.group.shard(), self.number, letter)))
    }
}

/// Retries or discards a dead letter.
#[derive(Clone, Serialize, Deserialize)]
pub struct ResolveLetter {
    pub number: u64,
    pub resolution: Resolution,
    pub idempotency: Option<Idempotency>,
}

impl Request for ResolveLetter {
    type Response = Changed;
    const TAGS: Tags = Tags::new(&[3], &[]).numbered_from(3);
    const IS_CHANGE: bool = true;

    fn may_repeat(&self) -> bool {
        self.idempotency.is_some()
    }

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = at.leading().await?;
        let session = &owner.session;
        let number = self.number;
        let item = |answer| {
            if session.machine.look(|state| state.letters.read(&state.overlay, number))?.is_none() {
                return Ok(None);
            }
            Ok(Some(match self.resolution {
                Resolution::Retry => Item::RetryDeadLetter { number, at_ms: session.clock.now_ms(), answer },
                Resolution::Discard => {
                    Item::DiscardDeadLetter { number, answer, notice: discard_notice(session, number)? }
                }
            }))
        };
        let id = EffectId { shard: session.shard, number };
        change(at, &owner, &id.answers_at(), self.idempotency.clone(), item).await
    }
}

/// Stops an entity, or resumes it.
#[derive(Clone, Serialize, Deserialize)]
pub struct SetStopped {
    pub key: EntityKey,
    pub stopped: bool,
    pub idempotency: Option<Idempotency>,
}

impl Request for SetStopped {
    type Response = Changed;
    const TAGS: Tags = Tags::new(&[7], &[]).numbered_from(3);
    const IS_CHANGE: bool = true;

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let item = |answer| Ok(Some(Item::SetStopped { key: self.key.clone(), stopped: self.stopped, answer }));
        change(at, &*at.leading().await?, &self.key, self.idempotency.clone(), item).await
    }
}

/// The result of an operator's change.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum Changed {
    Done { replayed: bool },
    NoSuchLetter,
    IdempotencyKeyReused,
}

/// Held during an operator's change, so that a session has only one at a time.
#[derive(Default)]
struct OperatorLock(tokio::sync::Mutex<()>);

/// The number of entries in an answer to a request for `limit` of them.
pub(super) fn page_size(limit: u32) -> usize {
    (PAGE_MAX + 1).min(limit as usize)
}

fn waiting_tasks(owner: &Owner, after: u64, limit: usize) -> Vec<TaskStatus> {
    let session = &owner.session;
    let now_ms = session.clock.now_ms();
    let status = |number: &u64, outgoing: &Outgoing| match &outgoing.delivery {
        Delivery::Task(queued) => Some(task_status(owner, *number, &outgoing.from, queued, now_ms)),
        Delivery::Tell { .. } | Delivery::Ask { .. } | Delivery::Gathering(_) => None,
    };
    let after = after.saturating_add(1);
    session.machine.look(|state| {
        state.outbox.range(after..).filter_map(|(number, outgoing)| status(number, outgoing)).take(limit).collect()
    })
}

/// `None` if the effect with this number has left the outbox, or is a tell.
pub(super) fn job_status(owner: &Owner, number: u64) -> Option<TaskStatus> {
    let Outgoing { from, delivery: Delivery::Task(queued), .. } = owner.session.machine.outgoing(number)? else {
        return None;
    };
    Some(task_status(owner, number, &from, &queued, owner.session.clock.now_ms()))
}

fn task_status(owner: &Owner, number: u64, from: &EntityKey, queued: &QueuedTask, now_ms: u64) -> TaskStatus {
    let queue = owner.jobs.queues.options(&queued.task.handler);
    let later = queued.next_at_ms > now_ms;
    let state = match (owner.jobs.is_running(number), queued.attempts) {
        (true, _) => TaskState::Running,
        (false, 0) if later => TaskState::Scheduled,
        (false, 0) => TaskState::Queued,
        (false, _) => TaskState::Retrying,
    };
    TaskStatus {
        id: EffectId { shard: owner.session.shard, number },
        // Names of handlers have no limit, but a page must fit into one answer.
        handler: shorten(queued.task.handler.clone()),
        tag: shown_tag(&queued.task.tag),
        entity: from.clone(),
        state,
        attempts: queued.attempts,
        attempts_max: jobs::policy(queued, &queue.retry).attempts_max,
        next_attempt_at_ms: later.then_some(queued.next_at_ms),
        deadline_at_ms: jobs::deadline_ms(queued, queue.deadline),
        queued_at_ms: queued.queued_at_ms,
        last_error: queued.last_error.clone(),
    }
}

/// The part of a tag that operators see. Text after a NUL character is only for the entity and the job fallback.
fn shown_tag(tag: &str) -> String {
    shorten(tag.split('\0').next().unwrap_or_default().to_owned())
}

fn letter_status(shard: ShardId, number: u64, letter: DeadLetter) -> (DeadLetterStatus, Vec<u8>) {
    let (what, bytes) = match letter.outgoing.delivery {
        Delivery::Tell { to, command } | Delivery::Ask { to, command, .. } => {
            (DeadEffect::Tell { to, command_bytes: command.bytes.len() }, command.bytes)
        }
        // Replies become a command only when their entity decides.
        Delivery::Gathering(_) => (DeadEffect::Tell { to: letter.outgoing.from.clone(), command_bytes: 0 }, Vec::new()),
        Delivery::Task(QueuedTask { task, attempts, .. }) => {
            let (handler, tag, payload_bytes) = (shorten(task.handler), shown_tag(&task.tag), task.payload.len());
            (DeadEffect::Task { handler, tag, attempts, payload_bytes }, task.payload)
        }
    };
    let id = EffectId { shard, number };
    (DeadLetterStatus { id, entity: letter.outgoing.from, what, error: letter.error, at_ms: letter.at_ms }, bytes)
}

/// Makes an operator's change, once for each idempotency key. `item` creates the change. It gets the answer to store at
/// `answers_at`, and returns `None` if there is nothing to change.
async fn change(
    at: &Receiver<'_>,
    owner: &Owner,
    answers_at: &EntityKey,
    idempotency: Option<Idempotency>,
    item: impl FnOnce(Option<KeyedAnswer>) -> Result<Option<Item>, Error>,
) -> Result<Changed, Refusal> {
    let session = &owner.session;
    let lock = owner.parts.get_or(OperatorLock::default);
    let _one_at_a_time = lock.0.lock().await;
    if let Some(given) = &idempotency
        && let Some(first) = session.machine.answer(answers_at, &given.key).map_err(|error| at.unreadable(&error))?
    {
        let same = first.answer.fingerprint == given.fingerprint;
        return Ok(if same { Changed::Done { replayed: true } } else { Changed::IdempotencyKeyReused });
    }
    if session.machine.hold().is_set() {
        return Err(Unavailable::Held.into());
    }
    let retention = u64::try_from(session.options.idempotency_retention.as_millis()).unwrap_or(u64::MAX);
    let answer = idempotency.map(|given| KeyedAnswer {
        idempotency_key: given.key,
        fingerprint: given.fingerprint,
        reply: Vec::new(),
        version: 0,
        expires_at_ms: session.clock.now_ms().saturating_add(retention),
    });
    let Some(item) = item(answer).map_err(|error| at.unreadable(&error))? else { return Ok(Changed::NoSuchLetter) };
    if session.submitter.upkeep(&item).await { Ok(Changed::Done { replayed: false }) } else { Err(Refusal::Unknown) }
}

/// Discards dead letters together, so that they share log entries. A letter that is gone changes nothing.
pub async fn discard_letters(owner: &Owner, numbers: &[u64]) -> Result<Result<(), Unavailable>, Error> {
    let session = &owner.session;
    let lock = owner.parts.get_or(OperatorLock::default);
    let _one_at_a_time = lock.0.lock().await;
    if session.machine.hold().is_set() {
        return Ok(Err(Unavailable::Held));
    }
    let mut items = Vec::with_capacity(numbers.len());
    for &number in numbers {
        items.push(Item::DiscardDeadLetter { number, answer: None, notice: discard_notice(session, number)? });
    }
    let applied = futures::future::join_all(items.iter().map(|item| session.submitter.upkeep(item))).await;
    Ok(if applied.contains(&false) { Err(Unavailable::OutcomeUnknown { shard: session.shard }) } else { Ok(()) })
}

/// The command that tells an entity that its job was discarded, if it wants one.
fn discard_notice(session: &Session, number: u64) -> Result<Option<Versioned>, Error> {
    let Some(letter) = session.machine.look(|state| state.letters.read(&state.overlay, number))? else {
        return Ok(None);
    };
    let (from, delivery) = (letter.outgoing.from, letter.outgoing.delivery);
    let Delivery::Task(QueuedTask { task, .. }) = delivery else { return Ok(None) };
    let Some(entity_type) = session.machine.registry().entity_type(&from.entity_type) else { return Ok(None) };
    // An operator must be able to discard it, even if the entity's code panics.
    let asked = guard("task_discarded", &from.entity_type, || entity_type.task_discarded(&task.handler, &task.tag));
    Ok(asked.unwrap_or(Ok(None)).unwrap_or_else(|error| {
        tracing::error!(entity = %from, %error, "the entity cannot be told that its task is discarded");
        None
    }))
}
