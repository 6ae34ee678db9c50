//! The actor of one active entity. It decides commands one after the other, on a state that includes changes which are
//! not committed yet.
//!
//! Pipelining: the actor decides the next command while the quorum has not yet stored earlier changes. No caller sees
//! an uncommitted result: the proposer sends a reply, also a rejection, only after everything that it was decided on is
//! committed.

mod consequences;
mod next_state;

pub use consequences::Proposed;

use super::{Entities, answer_ask, local_tells, rollout};
use crate::{
    features::Feature,
    owner::{
        proposer::{Answer, Encoded, ITEM_BYTES_MAX, Marks, PendingReply, Sender, Ticket},
        session::Session,
    },
    replica::{
        applied::{RejectedTell, Timers, dead_letters::shorten},
        entry::{self, Change, Item, Kept, KeyedAnswer},
        options::{ENTITY_BYTES, LARGE_BYTES},
        registry::{
            Accepted, Decided, EntityType, State,
            app_code::{Call, Code},
            json::variant_name,
        },
    },
    replication::Capacity,
    request::{CausalChain, Cause, CommandReply, CommandRequest, Idempotency, Unavailable},
};
use consequences::{CHANGE_BYTES_MAX, Consequences};
use next_state::StateSize;
use quorate_entity::{
    AskOutcome, Asks, Condition, Context, Effect, EntityKey, codec, version_floor_after_erasure, wire,
};
use quorate_net::__private::supervision::guard;
use quorate_telemetry::Traceparent;
use std::sync::Arc;
use tracing::{Span, field};

/// The setting that gives a stored reply its expiry.
pub const RETENTION_KEY: &str = "shard.idempotency_retention";

/// The decoded events of a larger item are not kept until its commit, because no limit counts their memory.
const DECODED_BYTES_MAX: usize = 4 << 10;

/// A command for the actor.
pub struct Delivery {
    pub request: CommandRequest,
    pub sender: Sender,
    /// Dropped when the command is answered.
    pub ticket: Ticket,
}

/// The failure of an actor.
pub struct Crash {
    pub error: String,
    /// The command that has caused it; `None` if the actor could not start.
    pub command: Option<Vec<u8>>,
    /// The caller sends it, so that the failure is recorded before the sender can repeat the command.
    pub answer: Box<Answer>,
}

pub struct EntityActor {
    key: EntityKey,
    entity_type: Arc<dyn EntityType>,
    entities: Arc<Entities>,
    state: State,
    version: u64,
    /// The shard's version floor; 0 unless it was restored.
    version_floor: u64,
    /// No earlier entity with this key has had a higher version. It counts only while this one has no events.
    erased_version: u64,
    at_ms: u64,
    size: StateSize,
    /// True if the initial state violates its invariants.
    broken: bool,
    /// True if this build cannot decode one of the entity's events. The actor then decides nothing.
    has_unknown_event: bool,
    /// True once the log reports that commands of this entity are held back.
    held_back: bool,
}

/// The next step for a command.
enum Step {
    /// Answer at once: the answer is a committed fact, or nothing happened.
    Now(CommandReply),
    /// Answer when all earlier changes are committed.
    AfterPending(CommandReply),
    Propose(Proposal),
}

struct Proposal {
    item: Encoded,
    /// The effects of the item.
    effects: Vec<Effect>,
    pending_reply: PendingReply,
    marks: Marks,
    /// The outcome, if the command is an ask.
    outcome: Option<AskOutcome>,
}

impl Step {
    /// Size of the item and the reply that wait for a commit.
    fn bytes(&self) -> usize {
        match self {
            Self::Propose(Proposal {
                item,
                pending_reply: PendingReply::Done(reply) | PendingReply::Rejected(reply),
                ..
            }) => item.item.len() + reply.len(),
            Self::AfterPending(CommandReply::Done { reply, .. }) => reply.len(),
            Self::AfterPending(_) | Self::Now(_) => 0,
        }
    }
}

impl EntityActor {
    /// Handles one command. Starts the actor first if there is none. After an error the actor is gone, because a panic
    /// may have left its state half changed. It is also gone if it has failed on a consequence of the command.
    /// `may_have_woken` is false if the caller has woken no Tokio task since it last waited.
    pub async fn run(
        actor: Option<Box<Self>>,
        entities: &Arc<Entities>,
        delivery: Delivery,
        may_have_woken: bool,
    ) -> Result<Option<Box<Self>>, Crash> {
        let session = &*entities.session;
        let Delivery { mut request, sender, ticket } = delivery;
        let (key, chain, cause) = (request.key.clone(), request.chain, request.traceparent);
        let trace_id = cause.map(|cause| field::display(cause.trace_id));
        let is_quick = actor.is_none() && is_quick_creation(session, &key);
        let span = match is_quick && cause.is_none() || !needs_span(session, &key) {
            true => Span::none(),
            // Not a part of the worker's own span, which lasts as long as the session.
            false => tracing::info_span!(parent: None, "command", entity = %key, trace_id),
        };
        let trace = Traceparent::join(cause, &span);
        let code = Code::Decide(key.entity_type.clone());
        let call = match is_quick {
            true => Call::unwatched(),
            false => session.machine.app_code().begin(&code, &key).await,
        };
        if may_have_woken {
            call.release_woken_task();
        }
        let mut has_started = false;
        let decided = call.run(|| {
            guard("decide", &key.entity_type, || {
                let _entered = span.enter();
                let mut actor = actor.map_or_else(|| Self::start(entities, &key), Ok)?;
                has_started = true;
                let step =
                    if sender.is_gone() { Step::Now(CommandReply::TryAgain) } else { actor.decide(&mut request) };
                Ok((actor, step))
            })
        });
        drop(call);
        let mut answer =
            Answer { sender, commit: Span::none(), _ticket: ticket, room: None, consequences: Default::default() };
        let (actor, step) = match decided.unwrap_or_else(|panic| Err(format!("panic: {}", panic.message))) {
            Ok(decided) => decided,
            Err(error) => {
                let command = has_started.then_some(request.command.bytes);
                return Err(Crash { error, command, answer: Box::new(answer) });
            }
        };
        drop(request);
        if step.bytes() >= LARGE_BYTES {
            answer.room = Box::pin(entities.large_decisions.room(session, step.bytes())).await;
        }
        match step {
            Step::Now(now) => answer.send(now),
            Step::AfterPending(then) => session.submitter.barrier(answer, then).await,
            Step::Propose(proposal) => {
                answer.commit = tracing::debug_span!(parent: &span, "commit");
                return Ok(actor.propose(entities, proposal, answer, chain, trace).await);
            }
        }
        Ok(Some(actor))
    }

    /// Proposes a change with its consequences, and passes on the other effects within the shard.
    async fn propose(
        self: Box<Self>,
        entities: &Arc<Entities>,
        Proposal { item, effects, pending_reply, marks, outcome }: Proposal,
        mut answer: Answer,
        chain: CausalChain,
        trace: Option<Traceparent>,
    ) -> Option<Box<Self>> {
        let session = &entities.session;
        let local_ask = if let Sender::Outbox(tell) = &answer.sender { tell.ask.zip(outcome) } else { None };
        // Each command of a recorded trace has its own span.
        let is_traced = trace.is_some_and(|trace| trace.sampled) && tracing::span_enabled!(tracing::Level::DEBUG);
        let may_join = !effects.is_empty() && !is_traced && session.others.supports(Feature::Asks);
        let first = Proposed { from: self.key.clone(), chain, effects };
        let mut all = Consequences::new(entities, self, first, item);
        if may_join {
            all.decide().await;
        }
        let (item, tickets, more_marks) = all.take_item();
        answer.consequences = (tickets, more_marks);
        let effect_numbers = item.effect_numbers as usize;
        if let Some(last_effect) = session.submitter.propose(item, answer, pending_reply, marks).await {
            if let Some(trace) = trace {
                entities.outbox.traces.add(last_effect, effect_numbers, trace);
            }
            local_tells::deliver(entities, last_effect, all.changes.drain(..), &all.decided, trace);
            if let Some((place, outcome)) = local_ask {
                answer_ask(entities, place, outcome, None);
            }
        }
        all.finish()
    }

    pub fn has_events(&self) -> bool {
        self.version > 0
    }

    fn session(&self) -> &Session {
        &self.entities.session
    }

    fn start(entities: &Arc<Entities>, key: &EntityKey) -> Result<Box<Self>, String> {
        let session = &entities.session;
        let entity_type = session.machine.registry().entity_type(&key.entity_type).ok_or("its type is unknown")?;
        let (version, at_ms, state) = session.machine.entity(key).map_err(|error| error.to_string())?;
        let has_unknown_event = state.is_none() && session.machine.has_unknown_event(key);
        let state =
            state.or_else(|| has_unknown_event.then(|| entity_type.empty())).ok_or("its state cannot be read")?;
        let erased_version = if version == 0 && !entity_type.handles_erasure() {
            session.machine.look(|state| state.erased_version(&key.entity_type)).map_err(|error| error.to_string())?
        } else {
            0
        };
        let broken = !session.machine.auditor().examine(&session.machine, key, version, &state);
        if version > 0
            && let Some(bytes) = session.machine.large_state_bytes(key)
        {
            entities.scheduler.add_large_state(bytes, session.options.entities_cached.saturating_mul(ENTITY_BYTES));
        }
        Ok(Box::new(Self {
            key: key.clone(),
            entity_type: entity_type.clone(),
            entities: entities.clone(),
            state,
            version,
            version_floor: session.machine.look(|state| state.restores.version_floor()),
            erased_version,
            at_ms,
            size: StateSize::of_version(version),
            broken,
            has_unknown_event,
            held_back: false,
        }))
    }

    fn decide(&mut self, request: &mut CommandRequest) -> Step {
        let _span = tracing::debug_span!("decide").entered();
        let step = self.step(request).unwrap_or_else(|refused| {
            if let Unavailable::InvalidDecision { key, detail } = &refused {
                tracing::error!(entity = key, detail, "a decision cannot be committed; nothing happened");
            }
            Step::Now(CommandReply::Unavailable(refused))
        });
        tracing::debug!(version = self.version, "decided");
        step
    }

    fn step(&mut self, request: &mut CommandRequest) -> Result<Step, Unavailable> {
        match self.known_before(request) {
            Ok(Some(reply)) => return Ok(Step::Now(reply)),
            Ok(None) => {}
            Err(error) => return Ok(Step::Now(storage_failed(&error))),
        }
        match self.session().group.capacity() {
            Capacity::Enough => {}
            Capacity::Elsewhere => return Ok(Step::Now(CommandReply::TryAgain)),
            Capacity::None => return Err(Unavailable::DiskFull { shard: self.session().shard }),
        }
        // SETTINGS-AGREE. An operator must be able to remove the node, so the catalog is exempt.
        if request.idempotency.is_some()
            && self.session().group_id.layout().is_some()
            && let Some(key) = self.session().machine.registry().settings.difference(&[RETENTION_KEY])
        {
            return Err(Unavailable::SettingDiffers { key: key.to_string() });
        }
        if self.has_unknown_event {
            return Err(Unavailable::owner_too_old(&self.key, "it cannot read one of the entity's events"));
        }
        if self.broken || self.session().machine.auditor().is_frozen(&self.key) {
            return Err(Unavailable::Frozen { key: self.key.to_string() });
        }
        if self.session().machine.is_stopped(&self.key) {
            return Err(Unavailable::Stopped { key: self.key.to_string() });
        }
        if matches!(request.cause, Cause::Replies { .. }) {
            let replies = wire::decode("replies", &request.command.bytes);
            let command = replies.and_then(|replies| self.entity_type.replied(replies));
            let Some(command) = command.map_err(|error| self.invalid_decision(error.to_string()))? else {
                return self.settle(request, None);
            };
            request.command = command;
        }
        if !self.entity_type.is_built_in()
            && let Some(reply) = rollout::objection(self.session(), self.entities.began, &*self.entity_type, request)
        {
            return Ok(Step::Now(reply));
        }
        // A clock may have been set back since a timer fired. The timer would then come too early, and only once.
        let fired_at_ms = if let Cause::Timer { at_ms, .. } = request.cause { at_ms } else { 0 };
        let now_ms = self.session().clock.now_ms().max(self.at_ms).max(fired_at_ms);
        if let Some(actual) = request.if_version.and_then(|expected| self.mismatch(expected, now_ms)) {
            tracing::debug!(entity = %self.key, expected = request.if_version, actual, "version mismatch");
            return Ok(Step::AfterPending(CommandReply::VersionMismatch { actual }));
        }
        let version = if self.entity_type.skips_undone_versions() { self.next_base() } else { self.version };
        let context = Context { id: &self.key.id, version, now_ms, random: rand::random() };
        let may_ask = self.session().others.supports(Feature::Asks);
        match self.entity_type.decide(&self.state, &request.command, &context, may_ask)? {
            Decided::Accept(Accepted { effects, .. }) if !may_ask && effects.iter().any(is_ask) => {
                Err(Unavailable::owner_too_old(
                    &self.key,
                    "it asks other entities, which needs the new version on all nodes",
                ))
            }
            Decided::Reject(reason) => self.reject(request, now_ms, reason),
            Decided::Accept(Accepted { events, effects, reply, .. })
                if events.is_empty()
                    && effects.is_empty()
                    && request.idempotency.is_none()
                    && request.cause == Cause::Client =>
            {
                let (reply, version) = (reply.to_vec(), self.version);
                Ok(Step::AfterPending(CommandReply::Done { reply, version, replayed: false, receipt: None }))
            }
            Decided::Accept(accepted) => self.change(request, now_ms, accepted),
        }
    }

    /// The version that conditions see, if it is not the expected one. It is 0 for an entity that counts as absent.
    fn mismatch(&self, expected: u64, now_ms: u64) -> Option<u64> {
        let actual = if self.entity_type.exists(&self.state, now_ms) { self.version } else { 0 };
        let is_met = if expected == Condition::EXISTS { actual > 0 } else { actual == expected };
        (!is_met).then_some(actual)
    }

    /// VERSIONS-NEVER-REPEAT: the version from which the next events are numbered.
    fn next_base(&self) -> u64 {
        let used = if self.version == 0 { version_floor_after_erasure(self.erased_version) } else { self.version };
        used.max(self.version_floor)
    }

    /// BOUNDED-CAUSES: refuses the command for now. It is sent again until enough of the effects with its root are
    /// delivered.
    fn hold_back(&mut self) -> Unavailable {
        metrics::counter!("quorate_commands_held_back_total").increment(1);
        self.entities.outbox.room_wanted.notify_one();
        if !std::mem::replace(&mut self.held_back, true) {
            tracing::warn!(
                entity = %self.key, limit = self.session().options.outbox_per_cause,
                "one command has led to more effects than `shard.outbox_per_cause`: those that lead to more of them \
                 wait. If it is a defect, stop the entity: `{} entity TYPE ID --stop`",
                quorate_telemetry::__private::program::name()
            );
        }
        Unavailable::Overloaded { limit: "shard.outbox_per_cause".into() }
    }

    /// Looks up the command's cause and key. Returns the first answer again, or `TryAgain` while the first command is
    /// in progress.
    fn known_before(&self, request: &CommandRequest) -> Result<Option<CommandReply>, quorate_storage::Error> {
        if self.entities.in_flight.has(request) {
            return Ok(Some(CommandReply::TryAgain));
        }
        // The check after this one finds a replacement that is committed in between.
        if let Cause::Timer { at_ms, number } = request.cause
            && let Some(timer) = self.session().machine.look(|state| Timers::get(&state.overlay, at_ms, number))?
            && self.entities.in_flight.changes_timer(&self.key, &timer.name)
        {
            return Ok(Some(CommandReply::TryAgain));
        }
        if !matches!(request.cause, Cause::Client | Cause::SameItem { .. })
            && let Some(repeated) = self.entities.reply_if_settled(&request.cause)?
        {
            return Ok(Some(repeated));
        }
        let Some(idempotency) = &request.idempotency else { return Ok(None) };
        let Some(first) = self.session().machine.answer(&self.key, &idempotency.key)? else { return Ok(None) };
        let Kept { answer, rejected } = first;
        if answer.fingerprint != idempotency.fingerprint {
            return Ok(Some(CommandReply::IdempotencyKeyReused));
        }
        if rejected {
            return Ok(Some(CommandReply::RejectedBefore(answer.reply)));
        }
        let receipt = self.session().machine.receipt_of(&self.key, &answer)?;
        let KeyedAnswer { reply, version, .. } = answer;
        Ok(Some(CommandReply::Done { reply, version, replayed: true, receipt }))
    }

    /// Turns a decision into a proposal. The entity's state changes only after it is certain that the decision can be
    /// proposed.
    fn change(&mut self, request: &mut CommandRequest, at_ms: u64, accepted: Accepted) -> Result<Step, Unavailable> {
        let Accepted { events, read_back, mut effects, reply } = accepted;
        // The skip is part of the entry, so that it does not depend on the types that a replica knows.
        if !events.is_empty() && self.next_base() > self.version {
            effects.push(Effect::StartVersion(self.next_base()));
        }
        for effect in &mut effects {
            if let Effect::DeadLetter { task, attempts, error } = effect
                && self.session().others.supports(Feature::KeptLetters)
            {
                *effect = Effect::KeptLetter { task: task.clone(), attempts: *attempts, error: std::mem::take(error) };
            }
        }
        let (key, registry) = (self.key.clone(), self.session().machine.registry());
        let checked = effects.iter().try_for_each(|effect| registry.check_effect(&key, effect));
        checked.map_err(|detail| self.invalid_decision(detail))?;
        if effects.iter().any(is_ask) {
            effects = with_gatherings(effects);
        }
        let outcome = self.set_outcome(&mut request.cause, || AskOutcome::Replied(reply.to_vec()))?;
        if !self.entities.outbox.has_room(
            &self.session().machine,
            &self.session().options,
            request.chain,
            sent(&effects),
        ) {
            return Err(self.hold_back());
        }
        let is_erased = effects.contains(&Effect::Erase);
        if !self.entity_type.is_built_in() && !is_erased && effects.contains(&Effect::ForgetHistory) {
            rollout::check_forgetting(self.session(), &key)?;
        }
        registry.note_stored(&*self.entity_type, !events.is_empty(), &effects);
        let is_retired =
            is_erased && !self.entity_type.handles_erasure() && self.session().others.supports(Feature::Retirement);
        if is_retired {
            // It comes first, so that it leaves the timers of this decision.
            effects.insert(0, Effect::Retire);
        }
        if events.len() > 1 && self.session().others.supports(Feature::JoinedEvents) {
            effects.push(Effect::JoinEvents);
        }
        let marks = self.mark(request, &effects);
        let base_version = self.version;
        let start =
            entry::start_version(base_version, self.version_floor, events.len(), Effect::start_version(&effects));
        let version = start + events.len() as u64;
        let answer = request.idempotency.take().map(|given| self.keyed(given, reply.to_vec(), version, at_ms));
        let (cause, chain) = (request.cause.clone(), request.chain);
        let change = Change { key, base_version, at_ms, events, effects, cause, chain, answer };
        let limit = if matches!(change.cause, Cause::SameItem { .. }) { CHANGE_BYTES_MAX } else { ITEM_BYTES_MAX };
        let item = self.check_size(entry::encode_change(&change).map(|item| item.to_vec()), limit)?;
        self.evolve(&change, &read_back, item.len())?;
        let encoded = Encoded {
            effect_numbers: change.effect_numbers(),
            is_empty: change.events.is_empty() && change.effects.is_empty(),
            events: (item.len() <= DECODED_BYTES_MAX).then_some(read_back),
            item,
        };
        (self.version, self.at_ms) = (version, at_ms);
        if is_retired {
            self.erased_version = self.erased_version.max(version);
        }
        if is_erased {
            self.version = 0;
            // An entity that is created again must not get the versions of the one before: see `Effect::versions_from`.
            self.at_ms = at_ms + 1;
        }
        let reply = match change.cause {
            Cause::Client => change.answer.map_or_else(|| reply.to_vec(), |answer| answer.reply),
            Cause::Ask { outcome: AskOutcome::Replied(reply), .. } => reply,
            // Nobody else reads the reply.
            _ => Vec::new(),
        };
        let pending_reply = PendingReply::Done(reply);
        Ok(Step::Propose(Proposal { item: encoded, effects: change.effects, pending_reply, marks, outcome }))
    }

    /// Gives the cause its outcome, and returns that, if the command is an ask.
    fn set_outcome(
        &self,
        cause: &mut Cause,
        outcome: impl FnOnce() -> AskOutcome,
    ) -> Result<Option<AskOutcome>, Unavailable> {
        let Some(stored) = cause.outcome_mut() else { return Ok(None) };
        *stored = outcome();
        stored.check().map_err(|detail| self.invalid_decision(detail))?;
        Ok(Some(stored.clone()))
    }

    fn invalid_decision(&self, detail: String) -> Unavailable {
        Unavailable::InvalidDecision { key: self.key.to_string(), detail }
    }

    /// Answers a rejection. With an idempotency key, the rejection is stored like any other answer: a repeated command
    /// must not take effect after the client was told that it was refused.
    fn reject(&mut self, request: &mut CommandRequest, at_ms: u64, reason: Vec<u8>) -> Result<Step, Unavailable> {
        if matches!(request.cause, Cause::Effect { .. } | Cause::Ask { .. } | Cause::Replies { .. }) {
            return self.settle(request, Some(reason));
        }
        let Some(given) = request.idempotency.clone() else {
            return Ok(Step::AfterPending(CommandReply::Rejected(reason)));
        };
        let marks = self.mark(request, &[]);
        let answer = self.keyed(given, reason.clone(), self.version, at_ms);
        let item = Item::Rejected { key: self.key.clone(), base_version: self.version, answer };
        let (item, pending_reply) = (self.encode(&item)?, PendingReply::Rejected(reason));
        Ok(Step::Propose(Proposal { item, effects: Vec::new(), pending_reply, marks, outcome: None }))
    }

    /// TELLS-IN-ORDER: records a rejected tell as an empty change. Otherwise a repetition could be accepted after later
    /// tells of its sender. Without a reason, this records replies that the entity does not want.
    fn settle(&mut self, request: &mut CommandRequest, reason: Option<Vec<u8>>) -> Result<Step, Unavailable> {
        let outcome =
            self.set_outcome(&mut request.cause, || AskOutcome::Rejected(reason.clone().unwrap_or_default()))?;
        let marks = self.mark(request, &[]);
        let change = Change {
            key: self.key.clone(),
            base_version: self.version,
            at_ms: self.at_ms,
            events: Vec::new(),
            effects: Vec::new(),
            cause: request.cause.clone(),
            chain: request.chain,
            answer: None,
        };
        // The sender of an ask learns of the rejection itself.
        let item = if let (Some(reason), None) = (&reason, &outcome)
            && self.session().others.supports(Feature::Inspector)
        {
            let json = self.entity_type.json();
            let tell = RejectedTell {
                at_ms: self.session().clock.now_ms(),
                command: json.command(&request.command).ok().as_ref().and_then(variant_name),
                reason: shorten(json.reason(reason)),
            };
            Item::RejectedTell { change, tell }
        } else {
            Item::Change(change)
        };
        let (item, pending_reply) = (self.encode(&item)?, PendingReply::Rejected(reason.unwrap_or_default()));
        Ok(Step::Propose(Proposal { item, effects: Vec::new(), pending_reply, marks, outcome }))
    }

    fn keyed(&self, given: Idempotency, reply: Vec<u8>, version: u64, at_ms: u64) -> KeyedAnswer {
        let retention = self.session().options.idempotency_retention;
        KeyedAnswer {
            idempotency_key: given.key,
            fingerprint: given.fingerprint,
            reply,
            version,
            expires_at_ms: at_ms.saturating_add(u64::try_from(retention.as_millis()).unwrap_or(u64::MAX)),
        }
    }

    fn encode(&self, item: &Item) -> Result<Encoded, Unavailable> {
        let (effect_numbers, is_empty) = (item.effect_numbers(), item.is_empty());
        Ok(Encoded {
            item: self.check_size(entry::encode(item), ITEM_BYTES_MAX)?,
            effect_numbers,
            is_empty,
            events: None,
        })
    }

    fn check_size(&self, encoded: Result<Vec<u8>, codec::Error>, limit: usize) -> Result<Vec<u8>, Unavailable> {
        let bytes = match encoded {
            Ok(item) if item.len() <= limit => return Ok(item),
            Ok(item) => item.len(),
            Err(codec::Error::TooLarge { bytes, .. }) => bytes,
            Err(error) => return Err(Unavailable::Invalid { detail: error.to_string() }),
        };
        Err(Unavailable::DecisionTooLarge { key: self.key.to_string(), bytes, limit })
    }

    fn mark(&self, request: &CommandRequest, effects: &[Effect]) -> Marks {
        self.entities.in_flight.add(request, effects, self.entities.outbox.room.claim(request.chain, sent(effects)))
    }
}

/// True if the entity has no events, and its type then decides every command at once.
fn is_quick_creation(session: &Session, key: &EntityKey) -> bool {
    let entity_type = session.machine.registry().entity_type(&key.entity_type);
    // A tap is an app's code, which may block.
    entity_type.is_some_and(|known| known.is_plain_value() && !known.has_tap())
        && session.machine.version(key).is_ok_and(|version| version == 0)
}

/// False if the entity's code logs nothing, and no trace is recorded.
fn needs_span(session: &Session, key: &EntityKey) -> bool {
    let entity_type = session.machine.registry().entity_type(&key.entity_type);
    !entity_type.is_some_and(|known| known.is_predictable()) || tracing::span_enabled!(tracing::Level::DEBUG)
}

fn is_ask(effect: &Effect) -> bool {
    matches!(effect, Effect::Ask(_))
}

/// Replaces each [`Effect::Ask`] by a gathering and its tells, so that each of them has an effect number.
fn with_gatherings(effects: Vec<Effect>) -> Vec<Effect> {
    let mut logged = Vec::with_capacity(effects.len() + 1);
    for effect in effects {
        let Effect::Ask(Asks { tag, entity_type, commands }) = effect else {
            logged.push(effect);
            continue;
        };
        // `Registry::check_effect` has checked the count.
        logged.push(Effect::Gather { tag, entity_type: entity_type.clone(), count: commands.len() as u16 });
        let tell = |(id, command)| Effect::Tell { entity_type: entity_type.clone(), id, command };
        logged.extend(commands.into_iter().map(tell));
    }
    logged
}

/// Number of effects for the outbox.
fn sent(effects: &[Effect]) -> usize {
    let is_sent = |effect: &&Effect| matches!(effect, Effect::Tell { .. } | Effect::Task(_) | Effect::TimedTask(_));
    effects.iter().filter(is_sent).count()
}

fn storage_failed(error: &quorate_storage::Error) -> CommandReply {
    tracing::error!(%error, "storage failed while deciding");
    CommandReply::Unknown
}
