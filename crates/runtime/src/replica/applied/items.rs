//! Applies the items of a log entry: decides whether an item takes effect, and passes it to the parts that it changes.

use super::{
    Answers, AppliedState, RejectedTell, Timers, changes, dead_letters::Pool, erased, hold::Stage, unreadable_entry,
};
use crate::{
    replica::{
        entry::{self, Change, ChangeRef, EffectRef, Item, Kept, KeyRef, KeyedAnswer, Outcome},
        lists::IndexStep,
        registry::{Events, app_code::hand_off},
        rows::{encode, keys},
        transfer::{
            backup::{Ignored, Restore},
            moving::{Access, Step, tracking},
        },
    },
    request::{AskPlaces, Cause, JobEnd},
};
use quorate_entity::{__private::invariant, EntityKey, GroupId};
use quorate_storage::Error;

impl AppliedState {
    #[cfg(test)]
    pub fn apply(&mut self, item: Item) -> Result<Outcome, Error> {
        self.apply_encoded(&encode(&item)?, None, &mut Vec::new())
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
        let shared_key = |key: KeyRef<'_>| self.entities.shared_key(key);
        let (effect_numbers, outcome) = match ChangeRef::of(item, shared_key).map_err(unreadable)? {
            Some(ref mut change) => {
                change.decoded = decoded;
                (change.effects.len() as u64, self.apply_tracked(change, changed)?)
            }
            None => match ChangeRef::all_of(item, shared_key).map_err(unreadable)? {
                Some(all) => {
                    let effect_numbers = all.iter().map(|change| change.effects.len() as u64).sum();
                    (effect_numbers, changes::apply(self, all, decoded, changed)?)
                }
                None => {
                    let item = entry::decode(item).map_err(unreadable)?;
                    (item.effect_numbers(), self.apply_item(item)?)
                }
            },
        };
        if effect_numbers > 0 {
            self.meta.next_effect = self.meta.next_effect.max(before + effect_numbers);
        }
        Ok(outcome)
    }

    /// Applies a change, and notes its entity if it takes effect.
    pub(super) fn apply_tracked(
        &mut self,
        change: &mut ChangeRef<'_>,
        changed: &mut Vec<EntityKey>,
    ) -> Result<Outcome, Error> {
        if !self.takes_changes() {
            return Ok(Outcome::Refused { actual: 0 });
        }
        let (key, is_new) = (change.key.clone(), change.base_version == 0);
        let outcome = if self.indexes.cover(&key) { self.apply_indexed(change)? } else { self.apply_change(change)? };
        if matches!(outcome, Outcome::Changed { .. }) {
            tracking::track_entity(&mut self.overlay, &self.entities, &key);
            tracking::count_record(&mut self.overlay, &self.entities, &key, is_new);
            if is_new && self.registry.is_plain_value(&key) {
                self.entity_writer().write_through(&key)?;
            }
            changed.push(key);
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
            // A chunk rebuilds many entities. Each would otherwise move the Tokio tasks of this thread to another one.
            Item::Restore { backup, step } => hand_off(|| self.step_restore(backup, step, Ignored::Leases)),
            Item::BeginRestore { backup, cluster, head } => {
                hand_off(|| self.step_restore(backup, Restore::Begin { cluster, head }, Ignored::LeasesAndFeed))
            }
            // Its change is refused like any other if the shard takes none.
            Item::RejectedTell { change, tell } => self.apply_rejected_tell(change, &tell),
            // The owner proposed these before the restore began.
            Item::Rejected { .. } if self.restores.under_way() => Ok(Outcome::Refused { actual: 0 }),
            _ if self.restores.under_way() => Ok(Outcome::Done),
            Item::Move(step @ Step::Chunk(_)) => done(hand_off(|| self.step_move(step))),
            Item::Move(step) => done(self.step_move(step)),
            Item::Index(step) if self.moving.access() == Access::Filling => hand_off(|| self.step_indexes(step)),
            _ if self.moving.access() != Access::Open => Ok(Outcome::Refused { actual: 0 }),
            Item::Hold(step) => done(self.hold.step(&mut self.overlay, &self.outbox, step)),
            _ if self.hold.stage() == Stage::Complete => Ok(Outcome::Refused { actual: 0 }),
            // `ChangeRef` reads every change that has the shortest form of its tag, and no owner writes another form.
            Item::Change(_) | Item::Changes(_) => Ok(Outcome::Refused { actual: 0 }),
            Item::Index(step) => hand_off(|| self.step_indexes(step)),
            Item::EffectsDone(numbers) => {
                for number in numbers {
                    self.outbox.remove(&mut self.overlay, number);
                }
                Ok(Outcome::Done)
            }
            Item::Replies(outcomes) => {
                for (number, outcome) in outcomes {
                    self.outbox.settle_ask(&mut self.overlay, number, outcome);
                }
                Ok(Outcome::Done)
            }
            Item::TellsDone { source, below } => {
                done(self.received.raise_watermark(&mut self.overlay, GroupId(source.0), below))
            }
            Item::TaskFailed { number, attempts, retry_at_ms, error } => {
                done(self.outbox.note_failure(&mut self.overlay, number, attempts, retry_at_ms, error))
            }
            Item::TimerDone { at_ms, number } => done(self.timers.remove(&mut self.overlay, at_ms, number)),
            Item::TimerToOutbox { at_ms, number } => done(self.effect_writer().move_timer(at_ms, number)),
            Item::TimerPostponed { at_ms, number, until_ms } => {
                if let Some(timer) = self.timers.remove(&mut self.overlay, at_ms, number)? {
                    self.timers.set(&mut self.overlay, until_ms, number, &timer)?;
                }
                Ok(Outcome::Done)
            }
            Item::TimerGivenUp { at_ms, number, error, pool } => {
                // No effect gets this number if the timer is gone.
                let tell = self.meta.next_effect + 1;
                self.effect_writer().move_timer(at_ms, number)?;
                done(self.effect_writer().bury(*pool, tell, at_ms, error))
            }
            Item::SetStopped { key, stopped, answer } => done(self.set_stopped(key, stopped, answer)),
            Item::ForgetKeys { before_ms, limit } => {
                done(self.answers.forget(&mut self.overlay, before_ms, limit as usize))
            }
            Item::Feed(step) => done(self.feed.step(&mut self.overlay, self.current_entry.index, step)),
            Item::GiveUp { number, at_ms, error, pool } => done(self.effect_writer().bury(*pool, number, at_ms, error)),
            Item::RetryDeadLetter { number, at_ms, answer } => {
                done(self.effect_writer().retry_letter(number, at_ms, answer))
            }
            Item::DiscardDeadLetter { number, answer, notice } => {
                done(self.effect_writer().discard_letter(number, answer, notice))
            }
            Item::Rejected { key, base_version, answer } => self.apply_rejection(&key, base_version, answer),
        }
    }

    fn step_indexes(&mut self, step: IndexStep) -> Result<Outcome, Error> {
        let (indexes, mut entities) = self.indexes_and_entities();
        done(indexes.step(&mut entities, step))
    }

    /// Applies a change, and updates the entity's rows in the indexes of its scope.
    fn apply_indexed(&mut self, change: &mut ChangeRef<'_>) -> Result<Outcome, Error> {
        let (indexes, mut entities) = self.indexes_and_entities();
        let before = indexes.rows_before(&mut entities, &change.key)?;
        let outcome = self.apply_change(change)?;
        let (indexes, mut entities) = self.indexes_and_entities();
        indexes.replace_rows(&mut entities, &change.key, &before)?;
        Ok(outcome)
    }

    fn apply_change(&mut self, change: &mut ChangeRef<'_>) -> Result<Outcome, Error> {
        if self.has_happened(change)? {
            return Ok(Outcome::Duplicate);
        }
        let actual = self.entity_writer().entity_without_rebuild(&change.key)?.version;
        if actual != change.base_version {
            return Ok(Outcome::Refused { actual });
        }
        invariant!(
            self.takes_changes(),
            "HELD-MEANS-STILL, ONE-LAYOUT-SERVES: {} changes in a closed shard",
            change.key
        );
        let version_floor = self.restores.version_floor();
        let version = self.entity_writer().fold(change, version_floor)?;
        self.feed.note(change, version);
        self.take_cause(&change.cause, change.at_ms)?;
        if let Some(answer) = change.answer {
            self.answers.keep(&mut self.overlay, self.current_entry, &change.key, answer, false)?;
        }
        let (chain, before) = (self.effect_writer().next_link(change.chain), self.meta.next_effect);
        let mut places = AskPlaces::default();
        for (at, effect) in (0..).zip(change.effects.drain(..)) {
            self.meta.next_effect = before + at;
            match effect {
                EffectRef::Retire => {
                    Timers::cancel_all(&mut self.overlay, &change.key)?;
                    erased::note_version(&mut self.overlay, &change.key, version)?;
                }
                EffectRef::Erase => self.entity_writer().erase(&change.key)?,
                EffectRef::ForgetHistory if change.events.is_empty() || change.base_version == 0 => {}
                EffectRef::ForgetHistory => {
                    self.entity_writer().forget_history(&change.key, version - change.events.len() as u64)?
                }
                effect => self.effect_writer().add(&change.key, effect, change.at_ms, chain, &mut places)?,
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
        let version = self.entity_writer().entity_without_rebuild(key)?.version;
        if version != base_version {
            return Ok(Outcome::Refused { actual: version });
        }
        self.answers.keep(&mut self.overlay, self.current_entry, key, (&answer).into(), true)?;
        Ok(Outcome::Changed { version })
    }

    /// Applies the empty change that settles a tell, and records the rejection if that takes effect.
    fn apply_rejected_tell(&mut self, change: Change, tell: &RejectedTell) -> Result<Outcome, Error> {
        let receiver = change.key.clone();
        let outcome = self.apply_encoded(&encode(&Item::Change(change))?, None, &mut Vec::new())?;
        if matches!(outcome, Outcome::Changed { .. }) {
            self.rejected_tells.add(&mut self.overlay, receiver, tell)?;
        }
        Ok(outcome)
    }

    fn set_stopped(&mut self, key: EntityKey, stopped: bool, answer: Option<KeyedAnswer>) -> Result<(), Error> {
        if let Some(answer) = answer
            // Keep the entity's own answers.
            && self.answer(&key, &answer.idempotency_key)?.is_none()
        {
            self.keep_answer(&key, answer)?;
        }
        self.stopped.set(&mut self.overlay, key, stopped);
        Ok(())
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
            Cause::Effect { source, number, .. } | Cause::Ask { source, number, .. }
                if *source == self.overlay.group() =>
            {
                !self.outbox.contains_key(number)
            }
            Cause::Replies { number, remote } => !self.outbox.lacks_only(*number, remote),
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
            Cause::Client | Cause::SameItem { .. } => false,
            Cause::Effect { source, number, .. } | Cause::Ask { source, number, .. } => {
                self.has_received(*source, *number)
            }
            Cause::Replies { number, .. } => self.has_received(self.overlay.group(), *number),
            Cause::Timer { at_ms, number } => self.overlay.get(&keys::timer(*at_ms, *number))?.is_none(),
            Cause::Task { number, .. } => !self.outbox.contains_key(number),
        })
    }

    pub(super) fn take_cause(&mut self, cause: &Cause, now_ms: u64) -> Result<(), Error> {
        match cause {
            Cause::Client | Cause::SameItem { .. } => {}
            Cause::Effect { source, number, .. } if *source == self.overlay.group() => {
                self.outbox.remove(&mut self.overlay, *number)
            }
            Cause::Effect { source, number, done_below } => {
                self.received.add(&mut self.overlay, *source, *number, *done_below, None)?
            }
            Cause::Ask { source, number, outcome, .. } if *source == self.overlay.group() => {
                self.outbox.settle_ask(&mut self.overlay, *number, outcome.clone())
            }
            Cause::Ask { source, number, done_below, outcome } => {
                self.received.add(&mut self.overlay, *source, *number, *done_below, Some(outcome))?
            }
            Cause::Replies { number, remote } => {
                for number in remote.iter().chain([number]) {
                    self.outbox.remove(&mut self.overlay, *number);
                }
            }
            Cause::Timer { at_ms, number } => _ = self.timers.remove(&mut self.overlay, *at_ms, *number)?,
            Cause::Task { number, end: JobEnd::LimitedLetter(error) } => {
                self.effect_writer().bury(Pool::Limited, *number, now_ms, error.clone())?
            }
            Cause::Task { number, end: JobEnd::KeptLetter(error) } => {
                self.effect_writer().bury(Pool::Kept, *number, now_ms, error.clone())?
            }
            Cause::Task { number, end: JobEnd::Done } => self.outbox.remove(&mut self.overlay, *number),
        }
        Ok(())
    }
}

/// The outcome of an item that cannot be refused any more.
fn done<T>(result: Result<T, Error>) -> Result<Outcome, Error> {
    result.map(|_| Outcome::Done)
}
