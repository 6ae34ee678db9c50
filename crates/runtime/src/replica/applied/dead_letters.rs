//! Dead letters: effects that were given up. They are part of the applied state. An operator can put them back into the
//! outbox.
//!
//! A retry gets a new number, because receivers treat all numbers below the lowest waiting one as received. A job
//! keeps the idempotency key of its handler. A tell cannot take effect twice: it is given up only while its receiver
//! reports that it has not accepted it.
//!
//! Each letter is in a [`Pool`], and pushes out only letters of that pool. The log entry names the pool, so all replicas
//! drop the same letters, whichever release they run.
//!
//! A dead letter is no entity, so that an effect can leave the outbox, or return to it, in one log entry.

use super::Outgoing;
use crate::{
    replica::rows::{RowKind, decode, encode, keys, overlay::Overlay},
    request::AskPlace,
};
use quorate_entity::{EntityKey, ShardId, codec::Tail};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt, ops::Deref, str::FromStr};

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

/// The numbers of a shard's dead letters. The letters themselves are rows.
#[derive(Default)]
pub struct DeadLetters {
    numbers: BTreeSet<u64>,
    /// Those of `numbers` that are in [`Pool::Tasks`].
    tasks: BTreeSet<u64>,
}

impl DeadLetters {
    pub(super) fn load(rows: &Overlay) -> Result<Self, Error> {
        let mut loaded = Self::default();
        let mut start = keys::dead_letter(0);
        loop {
            let page = rows.scan(&start, RowKind::DeadLetter.end(), LOAD_STEP)?;
            let Some((last, _)) = page.last() else { return Ok(loaded) };
            start = keys::join(&[last, &[0]]);
            for (key, value) in &page {
                let Some(number) = keys::parse_number(key) else { continue };
                loaded.numbers.insert(number);
                // A damaged letter is reported when it is read. It must not keep the shard from opening.
                if decode::<DeadLetter>(value).is_ok_and(|letter| *letter.pool == Pool::Tasks) {
                    loaded.tasks.insert(number);
                }
            }
        }
    }

    pub fn read(&self, rows: &Overlay, number: u64) -> Result<Option<DeadLetter>, Error> {
        rows.value(&keys::dead_letter(number))
    }

    /// Dead letters with numbers above `after`, oldest first.
    pub fn after(&self, rows: &Overlay, after: u64, limit: usize) -> Result<Vec<(u64, DeadLetter)>, Error> {
        let numbers = self.numbers.range(after.saturating_add(1)..).take(limit);
        let read = numbers.map(|number| Ok(self.read(rows, *number)?.map(|letter| (*number, letter))));
        read.filter_map(Result::transpose).collect()
    }

    /// Stores a letter, and drops the oldest ones of its pool if that has too many. Returns the asks among those.
    pub(super) fn add(&mut self, rows: &mut Overlay, number: u64, letter: &DeadLetter) -> Result<Vec<AskPlace>, Error> {
        let (pool, mut dropped_asks) = (*letter.pool, Vec::new());
        rows.replicated().put(keys::dead_letter(number), encode(letter)?);
        self.numbers.insert(number);
        if pool == Pool::Tasks {
            self.tasks.insert(number);
        }
        while let Some(oldest) = self.excess(pool) {
            tracing::error!(oldest, ?pool, "there are more than {LETTERS_MAX} dead letters; the oldest is dropped");
            let dropped = rows.get(&keys::dead_letter(oldest))?.and_then(|row| decode::<DeadLetter>(&row).ok());
            dropped_asks.extend(dropped.and_then(|dropped| dropped.outgoing.delivery.ask_place()));
            self.delete(rows, oldest);
        }
        Ok(dropped_asks)
    }

    /// The oldest letter of a pool that has too many.
    fn excess(&self, pool: Pool) -> Option<u64> {
        let tasks = self.tasks.len();
        match pool {
            Pool::Tasks if tasks > LETTERS_MAX => self.tasks.first().copied(),
            Pool::Common if self.numbers.len() - tasks > LETTERS_MAX => {
                self.numbers.difference(&self.tasks).next().copied()
            }
            Pool::Tasks | Pool::Common => None,
        }
    }

    pub(super) fn delete(&mut self, rows: &mut Overlay, number: u64) {
        self.numbers.remove(&number);
        self.tasks.remove(&number);
        rows.replicated().delete(keys::dead_letter(number));
    }
}

impl Deref for DeadLetters {
    type Target = BTreeSet<u64>;

    fn deref(&self) -> &Self::Target {
        &self.numbers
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
