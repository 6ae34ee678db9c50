//! Requests from operators to the owner of a shard, in this process or over a node link: lists of tasks and dead
//! letters, and changes of them.

use super::{
    comparison::{CompareAnswer, CompareAsk, ReplicaStatus},
    cut::{CutAnswer, CutAsk},
    feed::messages::{FeedAnswer, FeedAsk},
    hold::{HoldAnswer, HoldAsk},
    host::ShardHost,
    hosted::{ActorAsk, Awaited, HostedAnswer, HostedAsk},
    inspector::{self, InspectorAnswer, InspectorAsk},
    jobs,
    moving::{MoveAnswer, MoveAsk, Resources},
    rollout::{self, Unreadable},
    services::NoReply,
    session::Session,
};
use crate::{
    replica::{
        EffectId, StateHash,
        applied::{
            Delivery, Outgoing, QueuedTask,
            dead_letters::{DeadLetter, shorten},
        },
        entry::{Item, KeyedAnswer},
        transfer::backup::{BackupId, Restore, RestoreAnswer, ShardHead},
    },
    replication::Machine as _,
    request::{Idempotency, Unavailable},
};
use bytes::Bytes;
use quorate_entity::{ClusterId, EntityKey, GroupId, NodeId, ShardId, Versioned};
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Maximum number of entries on a page. An answer contains one more, to show that there is another page.
pub const PAGE_MAX: usize = 100;

/// A task in the outbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskStatus {
    /// The job's shard, and its number in the outbox.
    pub id: EffectId,
    /// The name of the handler that runs the job.
    pub handler: String,
    /// The entity's own label for the job.
    pub tag: String,
    /// The entity that requested the task.
    pub entity: EntityKey,
    /// The job's state, as the shard's owner sees it.
    pub state: TaskState,
    /// Number of failed attempts.
    pub attempts: u32,
    /// Maximum number of attempts under the job's retry policy.
    pub attempts_max: u32,
    /// Earliest time of the next attempt; `None` if it may start at once.
    pub next_attempt_at_ms: Option<u64>,
    /// The time at which the task is given up.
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

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ShardRequest {
    pub group: GroupId,
    pub ask: Ask,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Ask {
    /// Tasks with numbers above `after`, at most `limit`.
    Tasks {
        after: u64,
        limit: u32,
    },
    DeadLetters {
        after: u64,
        limit: u32,
    },
    DeadLetter {
        number: u64,
    },
    Resolve {
        number: u64,
        resolution: Resolution,
        idempotency: Option<Idempotency>,
    },
    /// The hash of the receiver's own replica. It need not be the owner.
    StateHash,
    /// A step of a backup.
    Cut {
        backup: BackupId,
        ask: CutAsk,
    },
    Restore {
        backup: BackupId,
        step: Restore,
    },
    /// Stops an entity, or resumes it.
    SetStopped {
        key: EntityKey,
        stopped: bool,
        idempotency: Option<Idempotency>,
    },
    /// A request to a service of an app.
    Service {
        name: String,
        request: Bytes,
    },
    /// A step of an operator's hold.
    Hold(HoldAsk),
    /// Chunks of a restore with their numbers, for one log entry.
    RestoreChunks {
        backup: BackupId,
        chunks: Vec<(u64, Bytes)>,
    },
    /// A request about the feed of changes.
    Feed(FeedAsk),
    /// Asks the owner to hand the shard to another replica.
    HandOver {
        to: NodeId,
    },
    /// A step of a comparison of the replicas.
    Compare(CompareAsk),
    /// The status of all replicas on the receiver's node, whatever the group.
    Replicas,
    /// A step of a move to more shards.
    Move(MoveAsk),
    /// The room on the receiver's node, whatever the group.
    Resources,
    /// The number below which the shard has settled all its tells.
    TellsDoneBelow,
    /// A request to a hosted actor.
    Actor(ActorAsk),
    /// No node sends this. It keeps the numbers of the later variants.
    Unused,
    /// Like [`Restore::Begin`], for the log item of format 6.
    BeginRestore {
        backup: BackupId,
        cluster: ClusterId,
        head: ShardHead,
    },
    /// Another question about hosted actors.
    Hosted(HostedAsk),
    /// A question of the inspector.
    Inspector(InspectorAsk),
    /// The receiver, which need not be the owner yet, keeps the shard for a while.
    KeepForLaterBuild,
    /// The stored things that the owner cannot read.
    Unreadable,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Answer {
    Tasks(Vec<TaskStatus>),
    DeadLetters(Vec<DeadLetterStatus>),
    /// The dead letter, with its payload or command.
    DeadLetter(Option<(DeadLetterStatus, Vec<u8>)>),
    Resolved {
        replayed: bool,
    },
    NoSuchLetter,
    IdempotencyKeyReused,
    NotOwner {
        hint: Option<NodeId>,
    },
    /// The change may have happened, or may still happen.
    Unknown,
    StateHash(StateHash),
    Cut(CutAnswer),
    Restore(RestoreAnswer),
    Service(Bytes),
    /// The owner has no such service, or one of another version.
    NoSuchService(String),
    Hold(HoldAnswer),
    /// Nothing happened, unless [`Unavailable::is_outcome_unknown`] is true.
    Unavailable(Unavailable),
    Feed(FeedAnswer),
    Compare(CompareAnswer),
    Replicas(Vec<ReplicaStatus>),
    Move(MoveAnswer),
    Resources(Option<Resources>),
    TellsDoneBelow(u64),
    /// No node sends this. It keeps the numbers of the later variants.
    Unused,
    Hosted(HostedAnswer),
    Inspector(InspectorAnswer),
    Unreadable(Vec<Unreadable>),
}

/// Handles a request as the owner.
async fn answer(session: &Arc<Session>, ask: Ask) -> Result<Answer, Error> {
    let page = |limit: u32| (PAGE_MAX + 1).min(limit as usize);
    let machine = &session.machine;
    match ask {
        Ask::Tasks { after, limit } => Ok(Answer::Tasks(waiting_tasks(session, after, page(limit)))),
        Ask::DeadLetters { after, limit } => {
            let letters = machine.look(|state| state.letters.after(&state.overlay, after, page(limit)))?;
            let letters = letters.into_iter().map(|(number, letter)| letter_status(session.shard, number, letter).0);
            Ok(Answer::DeadLetters(letters.collect()))
        }
        Ask::DeadLetter { number } => {
            let letter = machine.look(|state| state.letters.read(&state.overlay, number))?;
            Ok(Answer::DeadLetter(letter.map(|letter| letter_status(session.shard, number, letter))))
        }
        Ask::Resolve { number, resolution, idempotency } => resolve(session, number, resolution, idempotency).await,
        Ask::SetStopped { key, stopped, idempotency } => {
            change(session, &key.clone(), idempotency, |answer| Ok(Some(Item::SetStopped { key, stopped, answer })))
                .await
        }
        Ask::Inspector(ask) => inspector::answer(session, ask).map(Answer::Inspector),
        Ask::Unreadable => Ok(Answer::Unreadable(rollout::unreadable(session))),
        Ask::TellsDoneBelow => Ok(Answer::TellsDoneBelow(machine.look(|state| state.first_waiting_tell()))),
        Ask::Unused => Ok(Answer::Unavailable(Unavailable::Invalid { detail: "an unknown request".into() })),
        // The host handles these.
        Ask::StateHash
        | Ask::Actor(_)
        | Ask::Cut { .. }
        | Ask::Restore { .. }
        | Ask::BeginRestore { .. }
        | Ask::Service { .. }
        | Ask::Hold(_)
        | Ask::Hosted(_)
        | Ask::Feed(_)
        | Ask::HandOver { .. }
        | Ask::KeepForLaterBuild
        | Ask::Compare(_)
        | Ask::Replicas
        | Ask::Move(_)
        | Ask::Resources
        | Ask::RestoreChunks { .. } => Ok(Answer::NotOwner { hint: None }),
    }
}

fn waiting_tasks(session: &Session, after: u64, limit: usize) -> Vec<TaskStatus> {
    let now_ms = session.clock.now_ms();
    let status = |number: &u64, outgoing: &Outgoing| match &outgoing.delivery {
        Delivery::Task(queued) => Some(task_status(session, *number, &outgoing.from, queued, now_ms)),
        Delivery::Tell { .. } => None,
    };
    let after = after.saturating_add(1);
    session.machine.look(|state| {
        state.outbox.range(after..).filter_map(|(number, outgoing)| status(number, outgoing)).take(limit).collect()
    })
}

/// `None` if the effect with this number has left the outbox, or is a tell.
pub(super) fn job_status(session: &Session, number: u64) -> Option<TaskStatus> {
    let Outgoing { from, delivery: Delivery::Task(queued), .. } = session.machine.outgoing(number)? else {
        return None;
    };
    Some(task_status(session, number, &from, &queued, session.clock.now_ms()))
}

fn task_status(session: &Session, number: u64, from: &EntityKey, queued: &QueuedTask, now_ms: u64) -> TaskStatus {
    let queue = session.queues.options(&queued.task.handler);
    let later = queued.next_at_ms > now_ms;
    let state = match (session.tasks.is_running(number), queued.attempts) {
        (true, _) => TaskState::Running,
        (false, 0) if later => TaskState::Scheduled,
        (false, 0) => TaskState::Queued,
        (false, _) => TaskState::Retrying,
    };
    TaskStatus {
        id: EffectId { shard: session.shard, number },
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

/// The part of a tag that operators see. Text after a NUL character is only for the entity and the task fallback.
fn shown_tag(tag: &str) -> String {
    shorten(tag.split('\0').next().unwrap_or_default().to_owned())
}

fn letter_status(shard: ShardId, number: u64, letter: DeadLetter) -> (DeadLetterStatus, Vec<u8>) {
    let (what, bytes) = match letter.outgoing.delivery {
        Delivery::Tell { to, command } => (DeadEffect::Tell { to, command_bytes: command.bytes.len() }, command.bytes),
        Delivery::Task(QueuedTask { task, attempts, .. }) => {
            let (handler, tag, payload_bytes) = (shorten(task.handler), shown_tag(&task.tag), task.payload.len());
            (DeadEffect::Task { handler, tag, attempts, payload_bytes }, task.payload)
        }
    };
    let id = EffectId { shard, number };
    (DeadLetterStatus { id, entity: letter.outgoing.from, what, error: letter.error, at_ms: letter.at_ms }, bytes)
}

async fn resolve(
    session: &Arc<Session>,
    number: u64,
    resolution: Resolution,
    idempotency: Option<Idempotency>,
) -> Result<Answer, Error> {
    let id = EffectId { shard: session.shard, number };
    let item = |answer| {
        if !session.machine.look(|state| state.letters.contains(&number)) {
            return Ok(None);
        }
        Ok(Some(match resolution {
            Resolution::Retry => Item::RetryDeadLetter { number, at_ms: session.clock.now_ms(), answer },
            Resolution::Discard => Item::DiscardDeadLetter { number, answer, notice: discard_notice(session, number)? },
        }))
    };
    change(session, &id.answers_at(), idempotency, item).await
}

/// Makes an operator's change, once for each idempotency key. `item` creates the change. It gets the answer to store at
/// `answers_at`, and returns `None` if there is nothing to change.
async fn change(
    session: &Arc<Session>,
    answers_at: &EntityKey,
    idempotency: Option<Idempotency>,
    item: impl FnOnce(Option<KeyedAnswer>) -> Result<Option<Item>, Error>,
) -> Result<Answer, Error> {
    let _one_at_a_time = session.by_operator.lock().await;
    if let Some(given) = &idempotency
        && let Some(first) = session.machine.answer(answers_at, &given.key)?
    {
        let same = first.answer.fingerprint == given.fingerprint;
        return Ok(if same { Answer::Resolved { replayed: true } } else { Answer::IdempotencyKeyReused });
    }
    if session.machine.hold().is_set() {
        return Ok(Answer::Unavailable(Unavailable::Held));
    }
    let retention = u64::try_from(session.options.idempotency_retention.as_millis()).unwrap_or(u64::MAX);
    let answer = idempotency.map(|given| KeyedAnswer {
        idempotency_key: given.key,
        fingerprint: given.fingerprint,
        reply: Vec::new(),
        version: 0,
        expires_at_ms: session.clock.now_ms().saturating_add(retention),
    });
    let Some(item) = item(answer)? else { return Ok(Answer::NoSuchLetter) };
    Ok(match session.submitter.upkeep(&item).await {
        true => Answer::Resolved { replayed: false },
        false => Answer::Unknown,
    })
}

/// Discards dead letters together, so that they share log entries. A letter that is gone changes nothing.
pub(super) async fn discard_letters(session: &Session, numbers: &[u64]) -> Result<Answer, Error> {
    let _one_at_a_time = session.by_operator.lock().await;
    if session.machine.hold().is_set() {
        return Ok(Answer::Unavailable(Unavailable::Held));
    }
    let mut items = Vec::with_capacity(numbers.len());
    for &number in numbers {
        items.push(Item::DiscardDeadLetter { number, answer: None, notice: discard_notice(session, number)? });
    }
    let applied = futures::future::join_all(items.iter().map(|item| session.submitter.upkeep(item))).await;
    Ok(if applied.contains(&false) { Answer::Unknown } else { Answer::Resolved { replayed: false } })
}

/// The command that tells an entity that its task was discarded, if it wants one.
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

impl ShardHost {
    /// Passes a request to a service of an app.
    async fn ask_service(&self, name: &str, request: Bytes) -> Answer {
        let Some(session) = self.session_with_quorum() else { return Answer::NotOwner { hint: self.not_owner() } };
        let Some(service) = session.services.lock().get(name).cloned() else {
            // A session that has just ended has no services any more.
            return match session.stop.is_cancelled() {
                true => Answer::NotOwner { hint: self.not_owner() },
                false => Answer::NoSuchService(format!("the owner has no service `{name}`")),
            };
        };
        // The caller asks again while a service restarts.
        let Some((service, run)) = service else { return Answer::NotOwner { hint: self.not_owner() } };
        let Some(_busy) = session.service_requests.begin() else { return Answer::NotOwner { hint: None } };
        tokio::select! {
            biased;
            () = run.cancelled() => Answer::NotOwner { hint: self.not_owner() },
            answer = session.threads.on_app(service.answer(request)) => match answer.unwrap_or(Err(NoReply::Panicked)) {
                Ok(reply) => Answer::Service(reply.into()),
                Err(NoReply::BadRequest(error)) => Answer::NoSuchService(error.to_string()),
                Err(NoReply::BadReply(error)) => {
                    tracing::error!(service = name, %error, "a service has acted, but its reply cannot be sent");
                    Answer::Unavailable(Unavailable::OutcomeUnknown { shard: session.shard })
                }
                Err(NoReply::Panicked) => Answer::Unavailable(Unavailable::EntityFailed { key: format!("service/{name}") }),
            },
        }
    }

    /// Handles a request if this node is the owner. Requests for a replica's own hash need no owner.
    pub async fn ask(self: &Arc<Self>, ask: Ask) -> Answer {
        let ask = match ask {
            Ask::Compare(ask) => return Box::pin(self.ask_compare(ask)).await,
            // WRONG-REPLICA-NEVER-SERVES
            _ if self.machine().is_barred() => return Answer::NotOwner { hint: self.not_owner() },
            Ask::StateHash => return Answer::StateHash(self.evidence().hash),
            Ask::Cut { backup, ask } => return Box::pin(self.cut(backup, ask)).await,
            Ask::Restore { backup, step } => return Box::pin(self.restore(backup, step)).await,
            Ask::BeginRestore { backup, cluster, head } => {
                return Box::pin(self.begin_restore(backup, cluster, head)).await;
            }
            Ask::Service { name, request } => return self.ask_service(&name, request).await,
            Ask::Actor(ask) => return Box::pin(self.ask_actor(&ask, Awaited::Reply)).await,
            Ask::Hosted(ask) => return Box::pin(self.ask_hosted(ask)).await,
            Ask::Hold(ask) => return Box::pin(self.ask_hold(ask)).await,
            Ask::RestoreChunks { backup, chunks } => return Box::pin(self.restore_chunks(backup, chunks)).await,
            Ask::Feed(ask) => return Box::pin(self.ask_feed(ask)).await,
            Ask::Move(ask) => return Box::pin(self.ask_move(ask)).await,
            Ask::HandOver { to } => {
                self.hand_over(to).await;
                return Answer::NotOwner { hint: Some(to) };
            }
            Ask::KeepForLaterBuild => {
                self.keep_for(rollout::KEPT_FOR_LATER_BUILD);
                return Answer::NotOwner { hint: self.not_owner() };
            }
            ask => ask,
        };
        let session = match self.leading().await {
            Ok(session) => session,
            Err(hint) => return Answer::NotOwner { hint },
        };
        answer(&session, ask).await.unwrap_or_else(|error| {
            tracing::error!(shard = %session.shard, %error, "cannot read the tasks of a shard");
            Answer::NotOwner { hint: None }
        })
    }
}
