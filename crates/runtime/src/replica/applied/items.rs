//! Applies the items of a log entry to the parts of the state.

use super::{
    Answers, AppliedState, Delivery, QueuedTask, Timer, Timers,
    dead_letters::{Pool, shorten},
    hold::Stage,
    unreadable_entry,
};
use crate::{
    replica::{
        entry::{self, ChangeRef, EffectRef, Item, Kept, KeyRef, KeyedAnswer, Outcome},
        registry::{Events, app_code::hand_off},
        rows::keys,
        transfer::moving::{Access, Step},
    },
    request::{CausalChain, Cause},
};
use quorate_entity::{EntityKey, GroupId, TimedTask, Versioned};
use quorate_storage::Error;

impl AppliedState {
    #[cfg(test)]
    pub fn apply(&mut self, item: Item) -> Result<Outcome, Error> {
        self.apply_encoded(&crate::replica::rows::encode(&item)?, None, &mut Vec::new())
    }

    /// Applies an item of the present entry. Adds the entity that it changes to `changed`.
    pub(in crate::replica) fn apply_encoded(
        &mut self,
        item: &[u8],
        decoded: Option<Events>,
        changed: &mut Vec<EntityKey>,
    ) -> Result<Outcome, Error> {
        let (index, group, before) = (self.current_entry.index, self.overlay.group(), self.meta.next_effect);
        let unreadable = |error| unreadable_entry(index, group, &error);
        let (effect_numbers, outcome) = match ChangeRef::of(item, |key| self.shared_key(key)).map_err(unreadable)? {
            Some(ref change) if !self.takes_changes() => (change.effects.len() as u64, Outcome::Refused { actual: 0 }),
            Some(ref mut change) => {
                change.decoded = decoded;
                let (key, effect_numbers) = (change.key.clone(), change.effects.len() as u64);
                let is_new = change.base_version == 0;
                let outcome = self.apply_indexed(change, Self::apply_change)?;
                if matches!(outcome, Outcome::Changed { .. }) {
                    self.track_entity(&key);
                    self.count_record(&key, is_new);
                    if is_new && self.registry.is_plain_value(&key) {
                        self.write_through(&key)?;
                    }
                    changed.push(key);
                }
                (effect_numbers, outcome)
            }
            None => {
                let item = entry::decode(item).map_err(unreadable)?;
                (item.effect_numbers(), self.apply_item(item)?)
            }
        };
        if effect_numbers > 0 {
            self.meta.next_effect = self.meta.next_effect.max(before + effect_numbers);
        }
        Ok(outcome)
    }

    pub(super) fn takes_changes(&self) -> bool {
        !self.restores.under_way() && self.hold.stage() != Stage::Complete && self.moving.access() == Access::Open
    }

    fn apply_item(&mut self, item: Item) -> Result<Outcome, Error> {
        // These steps read and replace rows of all kinds.
        if matches!(item, Item::Restore { .. } | Item::BeginRestore { .. } | Item::Move(_)) {
            self.received.write(&mut self.overlay);
        }
        match item {
            // A chunk rebuilds many entities. Each would otherwise move the tasks of this thread to another one.
            Item::Restore { backup, step } => hand_off(|| self.restore(backup, step)),
            Item::BeginRestore { backup, cluster, head } => hand_off(|| self.begin_restore(backup, cluster, head)),
            // Its change is refused like any other if the shard takes none.
            Item::RejectedTell { change, tell } => self.apply_rejected_tell(change, &tell),
            // The owner proposed these before the restore began.
            Item::Rejected { .. } if self.restores.under_way() => Ok(Outcome::Refused { actual: 0 }),
            _ if self.restores.under_way() => Ok(Outcome::Done),
            Item::Move(step @ Step::Chunk(_)) => hand_off(|| self.step_move(step)).map(|()| Outcome::Done),
            Item::Move(step) => self.step_move(step).map(|()| Outcome::Done),
            Item::Index(step) if self.moving.access() == Access::Filling => hand_off(|| self.step_indexes(step)),
            _ if self.moving.access() != Access::Open => Ok(Outcome::Refused { actual: 0 }),
            Item::Hold(step) => {
                self.hold.step(&mut self.overlay, &self.outbox, step)?;
                Ok(Outcome::Done)
            }
            _ if self.hold.stage() == Stage::Complete => Ok(Outcome::Refused { actual: 0 }),
            // `ChangeRef` reads every change that has the shortest form of its tag, and no owner writes another form.
            Item::Change(_) => Ok(Outcome::Refused { actual: 0 }),
            Item::Index(step) => hand_off(|| self.step_indexes(step)),
            Item::EffectsDone(numbers) => {
                for number in numbers {
                    self.drop_outgoing(number);
                }
                Ok(Outcome::Done)
            }
            Item::TellsDone { source, below } => {
                self.received.raise_watermark(&mut self.overlay, GroupId(source.0), below)?;
                Ok(Outcome::Done)
            }
            Item::TaskFailed { number, attempts, retry_at_ms, error } => {
                self.note_failure(number, attempts, retry_at_ms, error)?;
                Ok(Outcome::Done)
            }
            Item::TimerDone { at_ms, number } => {
                self.timers.remove(&mut self.overlay, at_ms, number)?;
                Ok(Outcome::Done)
            }
            Item::TimerToOutbox { at_ms, number } => {
                self.move_timer(at_ms, number)?;
                Ok(Outcome::Done)
            }
            Item::TimerPostponed { at_ms, number, until_ms } => {
                if let Some(timer) = self.timers.remove(&mut self.overlay, at_ms, number)? {
                    self.timers.set(&mut self.overlay, until_ms, number, &timer)?;
                }
                Ok(Outcome::Done)
            }
            Item::TimerGivenUp { at_ms, number, error } => {
                // No effect gets this number if the timer is gone.
                let tell = self.meta.next_effect + 1;
                self.move_timer(at_ms, number)?;
                self.bury(tell, at_ms, error)?;
                Ok(Outcome::Done)
            }
            Item::SetStopped { key, stopped, answer } => {
                self.set_stopped(key, stopped, answer)?;
                Ok(Outcome::Done)
            }
            Item::ForgetKeys { before_ms, limit } => {
                self.answers.forget(&mut self.overlay, before_ms, limit as usize)?;
                Ok(Outcome::Done)
            }
            Item::Feed(step) => {
                self.step_feed(step)?;
                Ok(Outcome::Done)
            }
            Item::GiveUp { number, at_ms, error } => {
                self.bury(number, at_ms, error)?;
                Ok(Outcome::Done)
            }
            Item::RetryDeadLetter { number, at_ms, answer } => {
                self.retry_letter(number, at_ms, answer)?;
                Ok(Outcome::Done)
            }
            Item::DiscardDeadLetter { number, answer, notice } => {
                self.discard_letter(number, answer, notice)?;
                Ok(Outcome::Done)
            }
            Item::Rejected { key, base_version, answer } => self.apply_rejection(&key, base_version, answer),
        }
    }

    /// Replaces a timer by a tell from its entity to itself.
    fn move_timer(&mut self, at_ms: u64, number: u64) -> Result<(), Error> {
        let Some(timer) = self.timers.remove(&mut self.overlay, at_ms, number)? else { return Ok(()) };
        let tell = Delivery::Tell { to: timer.entity.clone(), command: timer.command };
        self.add_outgoing(&timer.entity, tell, self.next_link(timer.chain))
    }

    fn apply_change(&mut self, change: &mut ChangeRef<'_>) -> Result<Outcome, Error> {
        if self.has_happened(change)? {
            return Ok(Outcome::Duplicate);
        }
        let actual = self.entity_without_rebuild(&change.key)?.version;
        if actual != change.base_version {
            return Ok(Outcome::Refused { actual });
        }
        let version = self.fold(change)?;
        self.note_in_feed(change, version);
        self.take_cause(&change.cause, change.at_ms)?;
        if let Some(answer) = change.answer {
            self.answers.keep(&mut self.overlay, self.current_entry, &change.key, answer, false)?;
        }
        let (chain, before) = (self.next_link(change.chain), self.meta.next_effect);
        for (at, effect) in (0..).zip(change.effects.drain(..)) {
            self.meta.next_effect = before + at;
            match effect {
                EffectRef::Retire => self.retire(&change.key, version)?,
                EffectRef::Erase => self.erase(&change.key)?,
                EffectRef::ForgetHistory if change.events.is_empty() || change.base_version == 0 => {}
                EffectRef::ForgetHistory => self.forget_history(&change.key, version - change.events.len() as u64)?,
                effect => self.add_effect(&change.key, effect, change.at_ms, chain)?,
            }
        }
        Ok(Outcome::Changed { version })
    }

    /// Stores the rejection as the answer of its idempotency key, and changes nothing else. Like a change, it is
    /// refused if the entity has another version than the one it was decided on.
    fn apply_rejection(&mut self, key: &EntityKey, base_version: u64, answer: KeyedAnswer) -> Result<Outcome, Error> {
        if self.answer(key, &answer.idempotency_key)?.is_some() {
            return Ok(Outcome::Duplicate);
        }
        let version = self.entity_without_rebuild(key)?.version;
        if version != base_version {
            return Ok(Outcome::Refused { actual: version });
        }
        self.answers.keep(&mut self.overlay, self.current_entry, key, (&answer).into(), true)?;
        Ok(Outcome::Changed { version })
    }

    pub fn keep_answer(&mut self, entity: &EntityKey, answer: KeyedAnswer) -> Result<(), Error> {
        self.answers.keep(&mut self.overlay, self.current_entry, entity, (&answer).into(), false)
    }

    pub fn answer(&self, entity: &EntityKey, idempotency_key: &str) -> Result<Option<Kept>, Error> {
        Answers::get(&self.overlay, entity, idempotency_key)
    }

    /// True if an effect has taken effect here or was given up. An effect of this shard itself waits in the outbox until
    /// then.
    pub fn has_received(&self, source: GroupId, number: u64) -> bool {
        if source == self.overlay.group() {
            return number <= self.meta.next_effect && !self.outbox.contains_key(&number);
        }
        self.received.has(source, number)
    }

    fn has_happened(&self, change: &ChangeRef<'_>) -> Result<bool, Error> {
        let is_settled = match &change.cause {
            // An effect that was never added: its own cause was refused.
            Cause::Effect { source, number, .. } if *source == self.overlay.group() => {
                !self.outbox.contains_key(number)
            }
            cause => self.is_settled(cause)?,
        };
        Ok(is_settled
            || match &change.answer {
                Some(answer) => self.answer(&change.key, answer.idempotency_key)?.is_some(),
                None => false,
            })
    }

    /// True if a command with this cause has taken effect, or if the cause was given up.
    pub fn is_settled(&self, cause: &Cause) -> Result<bool, Error> {
        Ok(match cause {
            Cause::Client => false,
            Cause::Effect { source, number, .. } => self.has_received(*source, *number),
            Cause::Timer { at_ms, number } => self.overlay.get(&keys::timer(*at_ms, *number))?.is_none(),
            Cause::Task { number, .. } => !self.outbox.contains_key(number),
        })
    }

    pub(super) fn take_cause(&mut self, cause: &Cause, now_ms: u64) -> Result<(), Error> {
        match cause {
            Cause::Client => {}
            Cause::Effect { source, number, .. } if *source == self.overlay.group() => self.drop_outgoing(*number),
            Cause::Effect { source, number, done_below } => {
                self.received.add(&mut self.overlay, *source, *number, *done_below)?
            }
            Cause::Timer { at_ms, number } => _ = self.timers.remove(&mut self.overlay, *at_ms, *number)?,
            Cause::Task { number, dead: Some(error) } => self.bury(*number, now_ms, error.clone())?,
            Cause::Task { number, dead: None } => self.drop_outgoing(*number),
        }
        Ok(())
    }

    pub(super) fn add_effect(
        &mut self,
        from: &EntityKey,
        effect: EffectRef<'_>,
        now_ms: u64,
        chain: CausalChain,
    ) -> Result<(), Error> {
        match effect {
            EffectRef::Tell { entity_type, id, command } => match EntityKey::check_id(id) {
                Ok(()) => {
                    let to = self.shared_key(KeyRef { entity_type, id });
                    let command = Versioned { version: command.version, bytes: command.bytes.to_vec() };
                    self.add_outgoing(from, Delivery::Tell { to, command }, chain)?;
                }
                // Owners refuse such decisions before they are proposed: see `Registry::check_effect`.
                Err(error) => tracing::error!(entity = %from, %error, "an effect names no entity and is dropped"),
            },
            EffectRef::Task(task) => {
                self.add_outgoing(from, Delivery::Task(QueuedTask::new(task, now_ms)), chain)?;
            }
            EffectRef::TimedTask(TimedTask { task, run_at_ms, deadline_ms }) => {
                let queued = QueuedTask { next_at_ms: run_at_ms, deadline_ms, ..QueuedTask::new(task, now_ms) };
                self.add_outgoing(from, Delivery::Task(queued), chain.until(run_at_ms, now_ms))?;
            }
            EffectRef::Schedule { name, at_ms, command } => {
                self.meta.next_timer += 1;
                let chain = chain.until(at_ms, now_ms);
                let timer = Timer { entity: from.clone(), name, command, chain };
                self.timers.set(&mut self.overlay, at_ms, self.meta.next_timer, &timer)?;
            }
            EffectRef::CancelSchedule { name } => Timers::cancel(&mut self.overlay, from, name)?,
            EffectRef::DeadLetter { task, attempts, error } => {
                let queued = QueuedTask { attempts, ..QueuedTask::new(task, now_ms) };
                self.add_outgoing(from, Delivery::Task(queued), chain)?;
                self.bury(self.meta.next_effect, now_ms, shorten(error))?;
            }
            EffectRef::TaskLetter { task, attempts, error } => {
                let queued = QueuedTask { attempts, ..QueuedTask::new(task, now_ms) };
                self.add_outgoing(from, Delivery::Task(queued), chain)?;
                self.bury_in(Pool::Tasks, self.meta.next_effect, now_ms, shorten(error))?;
            }
            // They change the entity itself: see `apply_change`.
            EffectRef::Erase | EffectRef::ForgetHistory | EffectRef::StartVersion(_) | EffectRef::Retire => {}
        }
        Ok(())
    }
}
