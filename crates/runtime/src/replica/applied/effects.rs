//! Numbers new effects, and moves effects between the timers, the outbox and the dead letters.
//!
//! ```text
//! effect ─▶ outbox ─ bury ─▶ dead letters ─ retry ─▶ outbox
//!    └─▶ timers ─ move ─▶ outbox
//! ```

use super::{
    Answers, Delivery, EntityCache, Gathering, Meta, Outgoing, QueuedTask, Timer, Timers,
    dead_letters::{DeadLetter, DeadLetters, EffectId, Pool, shorten},
    outbox::Outbox,
};
use crate::{
    replica::{
        applied_entries::LogPlace,
        entry::{EffectRef, KeyRef, KeyedAnswer},
        rows::overlay::Overlay,
    },
    request::{AskPlaces, CausalChain},
};
use quorate_entity::{AskOutcome, EntityKey, TimedTask, Versioned, codec::Tail};
use quorate_storage::Error;

pub(super) struct EffectWriter<'a> {
    pub overlay: &'a mut Overlay,
    /// Has the last numbers of effects and timers.
    pub meta: &'a mut Meta,
    pub outbox: &'a mut Outbox,
    pub letters: &'a mut DeadLetters,
    pub timers: &'a mut Timers,
    /// Gets the answers to requests about dead letters.
    pub answers: &'a mut Answers,
    pub entities: &'a EntityCache,
    pub current_entry: &'a LogPlace,
}

impl EffectWriter<'_> {
    /// The causal chain for the effects of a command whose own chain is `chain`.
    pub fn next_link(&self, chain: CausalChain) -> CausalChain {
        chain.next(self.overlay.group(), self.meta.next_effect)
    }

    /// Moves an effect from the outbox to the dead letters.
    pub fn bury(&mut self, pool: Pool, number: u64, at_ms: u64, error: String) -> Result<(), Error> {
        let Some(outgoing) = self.outbox.get(&number).cloned() else { return Ok(()) };
        self.outbox.remove(self.overlay, number);
        let letter = DeadLetter { outgoing, error, at_ms, pool: Tail(pool) };
        self.letters.add(self.overlay, number, &letter)
    }

    /// `places` goes with the effects of one change.
    pub fn add(
        &mut self,
        from: &EntityKey,
        effect: EffectRef<'_>,
        now_ms: u64,
        chain: CausalChain,
        places: &mut AskPlaces,
    ) -> Result<(), Error> {
        match effect {
            EffectRef::Gather { tag, entity_type, count } => {
                self.add_outgoing(from, Delivery::Gathering(Gathering::new(tag, entity_type, count)), chain);
                places.begin(self.meta.next_effect, count);
            }
            EffectRef::Decided => {}
            EffectRef::Tell { entity_type, id, command } => match EntityKey::check_id(id) {
                Ok(()) => {
                    let to = self.entities.shared_key(KeyRef { entity_type, id });
                    let command = Versioned { version: command.version, bytes: command.bytes.to_vec() };
                    let delivery = match places.of(self.meta.next_effect + 1) {
                        Some(place) => Delivery::Ask { to, command, place },
                        None => Delivery::Tell { to, command },
                    };
                    self.add_outgoing(from, delivery, chain);
                }
                // Owners refuse such decisions before they are proposed: see `Registry::check_effect`.
                Err(error) => tracing::error!(entity = %from, %error, "an effect names no entity and is dropped"),
            },
            EffectRef::Task(task) => {
                self.add_outgoing(from, Delivery::Task(QueuedTask::new(task, now_ms)), chain);
            }
            EffectRef::TimedTask(TimedTask { task, run_at_ms, deadline_ms }) => {
                let queued = QueuedTask { next_at_ms: run_at_ms, deadline_ms, ..QueuedTask::new(task, now_ms) };
                self.add_outgoing(from, Delivery::Task(queued), chain.until(run_at_ms, now_ms));
            }
            EffectRef::Schedule { name, at_ms, command } => {
                self.meta.next_timer += 1;
                let chain = chain.until(at_ms, now_ms);
                let timer = Timer { entity: from.clone(), name, command, chain };
                self.timers.set(self.overlay, at_ms, self.meta.next_timer, &timer)?;
            }
            EffectRef::CancelSchedule { name } => Timers::cancel(self.overlay, from, name)?,
            EffectRef::DeadLetter { task, attempts, error } => {
                let queued = QueuedTask { attempts, ..QueuedTask::new(task, now_ms) };
                self.add_outgoing(from, Delivery::Task(queued), chain);
                self.bury(Pool::Limited, self.meta.next_effect, now_ms, shorten(error))?;
            }
            EffectRef::KeptLetter { task, attempts, error } => {
                let queued = QueuedTask { attempts, ..QueuedTask::new(task, now_ms) };
                self.add_outgoing(from, Delivery::Task(queued), chain);
                self.bury(Pool::Kept, self.meta.next_effect, now_ms, shorten(error))?;
            }
            // They change the entity itself: see `AppliedState::apply_change`.
            EffectRef::Erase | EffectRef::ForgetHistory | EffectRef::StartVersion(_) | EffectRef::Retire => {}
            EffectRef::JoinEvents => {}
        }
        Ok(())
    }

    /// Replaces a timer by a tell from its entity to itself.
    pub fn move_timer(&mut self, at_ms: u64, number: u64) -> Result<(), Error> {
        let Some(timer) = self.timers.remove(self.overlay, at_ms, number)? else { return Ok(()) };
        let tell = Delivery::Tell { to: timer.entity.clone(), command: timer.command };
        self.add_outgoing(&timer.entity, tell, self.next_link(timer.chain));
        Ok(())
    }

    /// Puts a dead letter back into the outbox, as a new effect with a new causal chain. Does nothing if the dead
    /// letter is gone.
    pub fn retry_letter(&mut self, number: u64, at_ms: u64, answer: Option<KeyedAnswer>) -> Result<(), Error> {
        let Some(mut letter) = self.take_letter(number, answer)? else { return Ok(()) };
        if let Delivery::Task(task) = &mut letter.outgoing.delivery {
            task.first_number.get_or_insert(number);
            // The new deadline allows as much time as the old one.
            let lived = |deadline: u64| at_ms.saturating_add(deadline.saturating_sub(task.queued_at_ms));
            task.deadline_ms = task.deadline_ms.map(lived);
            task.queued_at_ms = at_ms;
            (task.attempts, task.next_at_ms) = (0, 0);
        }
        let chain = self.next_link(CausalChain::default());
        self.add_outgoing(&letter.outgoing.from, letter.outgoing.delivery, chain);
        Ok(())
    }

    /// Deletes a dead letter. `notice` is a command that tells its entity about it. Does nothing if the dead letter is
    /// gone.
    pub fn discard_letter(
        &mut self,
        number: u64,
        answer: Option<KeyedAnswer>,
        notice: Option<Versioned>,
    ) -> Result<(), Error> {
        let Some(letter) = self.take_letter(number, answer)? else { return Ok(()) };
        if let Some(place) = letter.outgoing.delivery.ask_place() {
            // The sender of an ask must not wait for ever for a dead letter that is deleted.
            self.outbox.store_outcome(place, AskOutcome::Lost);
        }
        if let Some(command) = notice {
            let from = letter.outgoing.from;
            let chain = self.next_link(CausalChain::default());
            self.add_outgoing(&from, Delivery::Tell { to: from.clone(), command }, chain);
        }
        Ok(())
    }

    fn take_letter(&mut self, number: u64, answer: Option<KeyedAnswer>) -> Result<Option<DeadLetter>, Error> {
        let Some(letter) = self.letters.read(self.overlay, number)? else { return Ok(None) };
        self.letters.delete(self.overlay, number);
        if let Some(answer) = answer {
            let id = EffectId { shard: self.overlay.group().shard(), number };
            self.answers.keep(self.overlay, *self.current_entry, &id.answers_at(), (&answer).into(), false)?;
        }
        Ok(Some(letter))
    }

    fn add_outgoing(&mut self, from: &EntityKey, delivery: Delivery, chain: CausalChain) {
        self.meta.next_effect += 1;
        self.outbox.insert(self.meta.next_effect, Outgoing { from: from.clone(), delivery, chain });
    }
}
