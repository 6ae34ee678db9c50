//! Queues the effects of decisions, delivers their commands, and gives up those that are refused for too long.

use super::{World, millis};
use crate::{
    entities::{Handled, Input, Problem},
    message::{AskId, Content, DeadLetter, Message},
};
use quorate_entity::{AskOutcome, Asks, Effect, EntityKey, TimedTask, Versioned};
use quorate_runtime::cluster::Unavailable;
use rand::RngExt;

/// A timer that is due within this time continues the chain of its cause.
const PAUSE_MIN_MS: u64 = 100;
/// Wait before a refused command is sent again. It doubles with each refusal.
const REFUSED_WAIT_MIN_MS: u64 = 5;
const REFUSED_WAIT_MAX_MS: u64 = 2000;

impl World {
    /// The tells, asks, replies, jobs and job outcomes that wait, oldest first.
    pub fn messages(&self) -> &[Message] {
        &self.messages
    }

    /// Like [`World::messages`], for a test that holds back, reorders, repeats or loses messages.
    ///
    /// The receiver decides each copy of a tell. It decides an ask, or the command with the replies, only once.
    pub fn messages_mut(&mut self) -> &mut Vec<Message> {
        &mut self.messages
    }

    /// The timers that have not fired.
    pub fn timers(&self) -> &[Message] {
        &self.timers
    }

    /// Like [`World::timers`], for a test that holds back timers or fires them by itself.
    pub fn timers_mut(&mut self) -> &mut Vec<Message> {
        &mut self.timers
    }

    /// Carries out a message that the test has taken from the world, even if it is not due or not the next of its pair.
    pub fn deliver(&mut self, message: Message) {
        self.carry_out(message, self.messages.len());
    }

    /// The tells, asks, replies and jobs that were given up, oldest first.
    pub fn dead_letters(&self) -> &[DeadLetter] {
        &self.dead_letters
    }

    /// Queues all dead letters again, as an operator can. A job keeps its idempotency key.
    pub fn retry_dead_letters(&mut self) {
        for DeadLetter { mut message, .. } in std::mem::take(&mut self.dead_letters) {
            self.begin(format!("retry the dead {}", message.label()));
            if let Content::Task(queued) = &mut message.content {
                queued.restart(self.now_ms);
            }
            self.messages.push(Message::new(&message.sender, message.content, self.now_ms, 1));
        }
    }

    /// Deletes all dead letters, as an operator can. The entity of a job learns of it through `task_discarded`.
    /// The outcome of an ask is `NoReply::Lost`.
    pub fn discard_dead_letters(&mut self) {
        for DeadLetter { message, .. } in std::mem::take(&mut self.dead_letters) {
            self.begin(format!("discard the dead {}", message.label()));
            if let Content::Ask { id, .. } = message.content {
                self.end_ask(id, AskOutcome::Lost);
            }
            if let Content::Replies { gathering, .. } = message.content {
                self.gatherings.end(gathering);
            }
            let entity_type = self.registry.entity_type(&message.sender.entity_type);
            let (Some(task), Some(entity_type)) = (message.task(), entity_type) else { continue };
            if let Some(command) = self.require(entity_type.task_discarded(&task.handler, &task.tag)) {
                let tell = Content::Tell { to: message.sender.clone(), command };
                self.messages.push(Message::new(&message.sender, tell, self.now_ms, 1));
            }
        }
    }

    /// With `false`, entities decide as in a cluster with a member that cannot store asks. An ask then fails the test.
    #[doc(hidden)]
    pub fn store_asks(&mut self, stores_asks: bool) {
        self.stores_asks = stores_asks;
    }

    /// `place` is the position among the messages to which a refused one returns.
    pub(super) fn carry_out(&mut self, message: Message, place: usize) {
        let Some(command) = message.encoded_command() else { return self.attempt(message) };
        if self.gatherings.is_repeat(&message.content) {
            return self.begin(format!("{}: a repeat, which is not decided again", message.label()));
        }
        if message.chain > self.options.chain_max {
            let limit = self.options.chain_max;
            let why = format!("it follows {limit} effects in a row that one command has led to (`shard.chain_max`)");
            self.begin(message.label());
            return self.give_up(message, why);
        }
        let is_ask = matches!(message.content, Content::Ask { .. });
        match self.command(message.label(), message.receiver(), command, message.chain, is_ask) {
            Ok(handled) => self.end_delivery(message, handled),
            Err(refusal) => self.retry_later(message, place, &refusal),
        }
    }

    /// Lets an entity decide a command, and queues the effects. `chain` is the number of effects that have led to it.
    pub(super) fn command(
        &mut self,
        label: String,
        key: &EntityKey,
        command: &Versioned,
        chain: u32,
        is_ask: bool,
    ) -> Result<Handled, Unavailable> {
        let (elapsed, now_ms) = (self.elapsed(), self.now_ms.saturating_add(self.skew_ms(key)));
        let Some(entities) = self.entities.get_mut(&*key.entity_type) else {
            let unknown = Unavailable::UnknownType { entity_type: key.entity_type.to_string() };
            self.begin(format!("{label}: {unknown}"));
            return Err(unknown);
        };
        let (describe, shown) = (entities.describer(), command.clone());
        self.steps.begin(elapsed, move || format!("{label}: {}", (describe.command)(&shown)));
        let (registry, effect_types) = (&self.registry, &self.effect_types);
        let random = self.random.random();
        let input =
            Input { key, command, now_ms, random, is_ask, stores_asks: self.stores_asks, registry, effect_types };
        let handled = match entities.handle(&input) {
            Ok(handled) => handled,
            Err(Problem::Defect(defect)) => self.fail(defect),
            Err(Problem::Refused(refusal)) => {
                self.note(format!("refused: {refusal}"));
                return Err(refusal);
            }
        };
        match &handled {
            Handled::Rejected { reason, .. } => self.note(format!("rejected: {reason}")),
            Handled::Accepted { events, effects, at_ms, .. } => {
                for event in events {
                    let event = event.clone();
                    self.steps.note(move || format!("event {}", (describe.event)(&event)));
                }
                effects.iter().for_each(|effect| self.queue(key, effect.clone(), *at_ms, chain + 1));
            }
        }
        Ok(handled)
    }

    /// Makes a dead letter.
    pub(super) fn give_up(&mut self, message: Message, error: String) {
        self.note(format!("dead letter: {error}"));
        let content = match message.content {
            Content::Timer { command, .. } => Content::Tell { to: message.sender.clone(), command },
            Content::Outcome { task, .. } => Content::Task(task),
            other => other,
        };
        self.dead_letters.push(DeadLetter { message: Message { content, ..message }, error });
    }

    /// The time at which a message arrives that is sent now.
    pub(super) fn arrival_ms(&mut self) -> u64 {
        self.now_ms.saturating_add(self.random.random_range(0..=self.tell_delay_max_ms))
    }

    /// Records that the receiver has decided the command of a message.
    fn end_delivery(&mut self, message: Message, handled: Handled) {
        if let Content::Ask { id, .. } = message.content {
            let outcome = match handled {
                Handled::Accepted { reply, .. } => AskOutcome::Replied(reply),
                Handled::Rejected { rejection, .. } => AskOutcome::Rejected(rejection),
            };
            return self.end_ask(id, outcome);
        }
        if let Handled::Rejected { reason, .. } = handled {
            self.rejections.push(format!("{}: {reason}", message.label()));
        }
        if let Content::Replies { gathering, .. } = message.content {
            self.gatherings.end(gathering);
        }
        if let Content::Outcome { error: Some(error), .. } = &message.content {
            let error = error.clone();
            self.give_up(message, error);
        }
    }

    fn queue(&mut self, from: &EntityKey, effect: Effect, at_ms: u64, chain: u32) {
        match effect {
            Effect::Tell { entity_type, id, command } => {
                let to = self.require(EntityKey::new(entity_type, id));
                let due_ms = self.arrival_ms();
                self.messages.push(Message::new(from, Content::Tell { to, command }, due_ms, chain));
            }
            Effect::Ask(asks) => self.queue_asks(from, asks, chain),
            Effect::Gather { .. } => unreachable!("`check_effect` refuses it"),
            Effect::Schedule { name, at_ms: due_ms, command } => {
                self.cancel_timers(|timer| timer.is_timer(from, &name));
                let chain = if due_ms >= at_ms.saturating_add(PAUSE_MIN_MS) { 0 } else { chain };
                self.timers.push(Message::new(from, Content::Timer { name, command }, due_ms, chain));
            }
            Effect::CancelSchedule { name } => self.cancel_timers(|timer| timer.is_timer(from, &name)),
            Effect::Retire => {
                self.cancel_timers(|timer| timer.sender == *from && matches!(timer.content, Content::Timer { .. }));
            }
            Effect::Task(task) => self.queue(from, TimedTask { task, run_at_ms: 0, deadline_ms: None }.into(), 0, 0),
            Effect::TimedTask(TimedTask { task, run_at_ms, deadline_ms }) => {
                let task = Content::Task(self.new_task(task, deadline_ms));
                self.messages.push(Message::new(from, task, run_at_ms.max(self.now_ms), 0));
            }
            Effect::DeadLetter { task, error, .. } | Effect::KeptLetter { task, error, .. } => {
                let task = Content::Task(self.new_task(task, None));
                self.give_up(Message::new(from, task, self.now_ms, 0), error);
            }
            // They change the entity itself.
            Effect::Erase | Effect::ForgetHistory | Effect::StartVersion(_) | Effect::JoinEvents => {}
        }
    }

    fn queue_asks(&mut self, sender: &EntityKey, asks: Asks, chain: u32) {
        let gathering = self.gatherings.begin(sender, &asks, chain);
        for (index, (id, command)) in asks.commands.into_iter().enumerate() {
            let to = self.require(EntityKey::new(asks.entity_type.as_str(), id));
            let ask = Content::Ask { to, command, tag: asks.tag.clone(), id: AskId { gathering, index } };
            let due_ms = self.arrival_ms();
            self.messages.push(Message::new(sender, ask, due_ms, chain));
        }
        self.queue_replies_if_complete(gathering);
    }

    fn end_ask(&mut self, id: AskId, outcome: AskOutcome) {
        if self.gatherings.fill(id, outcome) {
            self.queue_replies_if_complete(id.gathering);
        }
    }

    fn queue_replies_if_complete(&mut self, gathering: u64) {
        let Some((sender, replies, chain)) = self.gatherings.replies(gathering) else { return };
        let entity_type = self.registry.entity_type(&sender.entity_type).expect("the sender has decided a command");
        // As in a cluster, a new chain begins for a built-in type, and after asks whose chain has made them dead letters.
        let were_dead = chain > self.options.chain_max && !replies.outcomes.is_empty();
        let (tag, chain) = (replies.tag.clone(), if entity_type.is_built_in() || were_dead { 0 } else { chain });
        match self.require(entity_type.replied(replies)) {
            Some(command) => {
                let due_ms = self.arrival_ms();
                self.messages.push(Message::new(&sender, Content::Replies { tag, command, gathering }, due_ms, chain));
            }
            None => {
                self.gatherings.end(gathering);
                self.note(format!("`replied` of {sender} drops the replies to `{tag}`"));
            }
        }
    }

    /// A timer that its entity has refused waits among the messages.
    fn cancel_timers(&mut self, is_cancelled: impl Fn(&Message) -> bool) {
        self.timers.retain(|timer| !is_cancelled(timer));
        self.messages.retain(|message| !is_cancelled(message));
    }

    /// Queues a refused command again, until both the number and the time of its refusals reach their limits.
    fn retry_later(&mut self, mut message: Message, place: usize, refusal: &Unavailable) {
        let (count, since_ms) = message.refused.map_or((1, self.now_ms), |(count, since_ms)| (count + 1, since_ms));
        if count >= self.options.refusals_max && self.now_ms - since_ms >= millis(self.options.refusals_for) {
            let why = match &message.content {
                Content::Outcome { error: None, .. } => {
                    format!("done, but its entity cannot take the result: {refusal}")
                }
                Content::Outcome { error: Some(error), .. } => {
                    format!("{error}; cannot deliver the failure to its entity: {refusal}")
                }
                _ => refusal.to_string(),
            };
            return self.give_up(message, why);
        }
        message.refused = Some((count, since_ms));
        message.due_ms = self.now_ms.saturating_add((REFUSED_WAIT_MIN_MS << count.min(10)).min(REFUSED_WAIT_MAX_MS));
        self.messages.insert(place, message);
    }

    /// The time by which the clock of an entity is ahead.
    fn skew_ms(&self, key: &EntityKey) -> u64 {
        let of_id = key.id.bytes().map(u64::from).fold(self.seed, u64::wrapping_add);
        of_id.checked_rem(self.clock_skew_max_ms).unwrap_or(0)
    }
}
