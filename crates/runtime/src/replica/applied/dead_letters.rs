//! Dead letters: effects that were given up. They are part of the applied state. An operator can put them back into the
//! outbox.
//!
//! A retry gets a new number, because receivers treat all numbers below the lowest waiting one as received. A task
//! keeps the idempotency key of its handler. A tell cannot take effect twice: it is given up only while its receiver
//! reports that it has not accepted it.
//!
//! Each letter is in a [`Pool`], and pushes out only letters of that pool. The log entry names the pool, so all replicas
//! drop the same letters, whichever release they run.

use super::{AppliedState, Delivery, Outgoing};
use crate::{
    replica::{
        entry::KeyedAnswer,
        rows::{RowKind, decode, encode, keys},
    },
    request::CausalChain,
};
use quorate_entity::{EntityKey, ShardId, Versioned, codec::Tail};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// Maximum number of dead letters per shard and pool. One more removes the oldest. This is a constant and not an option,
/// because all replicas must use the same value.
pub const LETTERS_MAX: usize = 10_000;
/// Number of keys read at once when a replica opens.
const LOAD_STEP: usize = 64;
/// Maximum length of a stored error text, in bytes.
const ERROR_BYTES_MAX: usize = 2048;
/// Entity type for the answers to requests about dead letters. Real entity types contain no hyphen.
pub const KEY_TYPE: &str = "dead-letter";

/// An effect that was given up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetter {
    /// The effect as it was in the outbox.
    pub outgoing: Outgoing,
    /// The reason why it was given up.
    pub error: String,
    /// When it was given up, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The letters with which it shares a limit. Must stay the last field.
    #[serde(default)]
    pub pool: Tail<Pool>,
}

/// The dead letters that share a limit. The names are stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pool {
    /// Jobs, tells and timers, and the tasks that failed before all members had the feature `TaskLetters`.
    #[default]
    Common,
    /// The tasks of queues, which can fail in great numbers.
    Tasks,
}

/// Identifies an effect in the whole cluster. Written `3_17`, after a prefix for its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EffectId {
    /// The shard whose outbox got the effect.
    pub shard: ShardId,
    /// The effect's number in that shard.
    pub number: u64,
}

impl fmt::Display for EffectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.shard, self.number)
    }
}

/// The text is not a valid effect id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an effect is named by its shard and its number, as in 3_17")]
pub struct InvalidEffectId;

impl FromStr for EffectId {
    type Err = InvalidEffectId;

    fn from_str(text: &str) -> Result<Self, InvalidEffectId> {
        let (shard, number) = text.split_once('_').ok_or(InvalidEffectId)?;
        let (shard, number) = (shard.parse(), number.parse());
        let id =
            Self { shard: ShardId(shard.map_err(|_| InvalidEffectId)?), number: number.map_err(|_| InvalidEffectId)? };
        // Each id has one form: no signs, no leading zeros.
        if id.to_string() == text { Ok(id) } else { Err(InvalidEffectId) }
    }
}

impl EffectId {
    /// The key that stores the answers to requests about this dead letter.
    pub fn answers_at(self) -> EntityKey {
        EntityKey { entity_type: KEY_TYPE.into(), id: self.to_string().into() }
    }
}

impl AppliedState {
    pub fn load_letters(&mut self) -> Result<(), Error> {
        let mut start = keys::dead_letter(0);
        loop {
            let page = self.overlay.scan(&start, RowKind::DeadLetter.end(), LOAD_STEP)?;
            let Some((last, _)) = page.last() else { return Ok(()) };
            start = keys::join(&[last, &[0]]);
            for (key, value) in &page {
                let Some(number) = keys::parse_number(key) else { continue };
                self.letters.insert(number);
                // A damaged letter is reported when it is read. It must not keep the shard from opening.
                if decode::<DeadLetter>(value).is_ok_and(|letter| *letter.pool == Pool::Tasks) {
                    self.task_letters.insert(number);
                }
            }
        }
    }

    pub fn letter(&self, number: u64) -> Result<Option<DeadLetter>, Error> {
        self.overlay.value(&keys::dead_letter(number))
    }

    /// Dead letters with numbers above `after`, oldest first.
    pub fn letters_after(&self, after: u64, limit: usize) -> Result<Vec<(u64, DeadLetter)>, Error> {
        let numbers = self.letters.range(after.saturating_add(1)..).take(limit);
        let read = numbers.map(|number| Ok(self.letter(*number)?.map(|letter| (*number, letter))));
        read.filter_map(Result::transpose).collect()
    }

    /// Moves an effect from the outbox to the dead letters.
    pub fn bury(&mut self, number: u64, at_ms: u64, error: String) -> Result<(), Error> {
        self.bury_in(Pool::Common, number, at_ms, error)
    }

    /// Like [`Self::bury`], into this pool.
    pub fn bury_in(&mut self, pool: Pool, number: u64, at_ms: u64, error: String) -> Result<(), Error> {
        let Some(outgoing) = self.outbox.get(&number).cloned() else { return Ok(()) };
        self.drop_outgoing(number);
        let letter = DeadLetter { outgoing, error, at_ms, pool: Tail(pool) };
        self.overlay.replicated().put(keys::dead_letter(number), encode(&letter)?);
        self.letters.insert(number);
        if pool == Pool::Tasks {
            self.task_letters.insert(number);
        }
        while let Some(oldest) = self.excess_letter(pool) {
            tracing::error!(oldest, ?pool, "there are more than {LETTERS_MAX} dead letters; the oldest is dropped");
            self.delete_letter(oldest);
        }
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
        self.add_outgoing(&letter.outgoing.from, letter.outgoing.delivery, chain)
    }

    /// Deletes a dead letter. `notice` is a command that tells its entity about it. Does nothing if the dead letter is
    /// gone.
    pub fn discard_letter(
        &mut self,
        number: u64,
        answer: Option<KeyedAnswer>,
        notice: Option<Versioned>,
    ) -> Result<(), Error> {
        match (self.take_letter(number, answer)?, notice) {
            (Some(letter), Some(command)) => {
                let from = letter.outgoing.from;
                let chain = self.next_link(CausalChain::default());
                self.add_outgoing(&from, Delivery::Tell { to: from.clone(), command }, chain)
            }
            _ => Ok(()),
        }
    }

    fn take_letter(&mut self, number: u64, answer: Option<KeyedAnswer>) -> Result<Option<DeadLetter>, Error> {
        let Some(letter) = self.letter(number)? else { return Ok(None) };
        self.delete_letter(number);
        if let Some(answer) = answer {
            let id = EffectId { shard: self.overlay.group().shard(), number };
            self.keep_answer(&id.answers_at(), answer)?;
        }
        Ok(Some(letter))
    }

    /// The oldest letter of a pool that has too many.
    fn excess_letter(&self, pool: Pool) -> Option<u64> {
        let tasks = self.task_letters.len();
        match pool {
            Pool::Tasks if tasks > LETTERS_MAX => self.task_letters.first().copied(),
            Pool::Common if self.letters.len() - tasks > LETTERS_MAX => {
                self.letters.difference(&self.task_letters).next().copied()
            }
            Pool::Tasks | Pool::Common => None,
        }
    }

    fn delete_letter(&mut self, number: u64) {
        self.letters.remove(&number);
        self.task_letters.remove(&number);
        self.overlay.replicated().delete(keys::dead_letter(number));
    }
}

/// Shortens an error text to `ERROR_BYTES_MAX`, because the log and the state store it.
pub fn shorten(mut error: String) -> String {
    if error.len() > ERROR_BYTES_MAX {
        let end = (0..=ERROR_BYTES_MAX).rev().find(|at| error.is_char_boundary(*at)).unwrap_or(0);
        error.truncate(end);
        error.push('…');
    }
    error
}

#[cfg(test)]
mod tests;
