//! Dead letters: effects that were given up. They are part of the applied state. An operator can put them back into the
//! outbox.
//!
//! A retry gets a new number, because receivers treat all numbers below the lowest waiting one as received. A job
//! keeps the idempotency key of its handler. A tell cannot take effect twice: it is given up only while its receiver
//! reports that it has not accepted it.
//!
//! A letter stays until somebody retries or discards it. Only a cluster with a member of format 6 has a limit, which that
//! member enforces. The log entry names the [`Pool`] of each letter, so all replicas drop the same ones.
//!
//! A dead letter is no entity, so that an effect can leave the outbox, or return to it, in one log entry.

use super::Outgoing;
use crate::replica::rows::{RowKind, decode, encode, keys, overlay::Overlay};
use bytes::Bytes;
use quorate_entity::{EntityKey, ShardId, codec::Tail};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt, str::FromStr};

/// Maximum number of a shard's letters in [`Pool::Limited`]. One more removes the oldest.
pub const LIMITED_MAX: usize = 10_000;
/// Number of letters that a scan reads at once.
const SCAN_STEP: usize = 64;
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
    /// Must stay the last field.
    #[serde(default)]
    pub pool: Tail<Pool>,
}

/// Decides whether later dead letters can push a letter out. The names are stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pool {
    /// It was made before all members had the feature `KeptLetters`. Only other such letters push it out.
    #[default]
    Limited,
    /// Nothing pushes it out.
    #[serde(rename = "Tasks")]
    Kept,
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

/// A shard's dead letters. They are rows, so their number costs no memory, and no time when a replica opens.
#[derive(Default)]
pub struct DeadLetters {
    /// Number of the letters with numbers up to `counted_up_to`.
    count: usize,
    counted_up_to: u64,
    /// The numbers in [`Pool::Limited`]. They are read when that pool gets a letter.
    limited: Option<BTreeSet<u64>>,
}

impl DeadLetters {
    pub fn read(&self, rows: &Overlay, number: u64) -> Result<Option<DeadLetter>, Error> {
        rows.value(&keys::dead_letter(number))
    }

    /// Dead letters with numbers above `after`, oldest first.
    pub fn after(&self, rows: &Overlay, after: u64, limit: usize) -> Result<Vec<(u64, DeadLetter)>, Error> {
        scan(rows, after, limit)?.into_iter().map(|(number, row)| Ok((number, decode(&row)?))).collect()
    }

    /// The number of letters. It may be too low until [`DeadLetters::count_more`] has returned `false`.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Counts a few more of the stored letters. Returns `false` if all are counted.
    pub fn count_more(&mut self, rows: &Overlay) -> Result<bool, Error> {
        let page = scan(rows, self.counted_up_to, SCAN_STEP)?;
        self.count += page.len();
        self.counted_up_to = page.last().map_or(u64::MAX, |(number, _)| *number);
        Ok(!page.is_empty())
    }

    /// Stores a letter. If its pool is limited and has too many, drops the oldest ones.
    pub(super) fn add(&mut self, rows: &mut Overlay, number: u64, letter: &DeadLetter) -> Result<(), Error> {
        rows.replicated().put(keys::dead_letter(number), encode(letter)?);
        if number <= self.counted_up_to {
            self.count += 1;
        }
        if *letter.pool == Pool::Kept {
            return Ok(());
        }
        let mut limited = match self.limited.take() {
            Some(limited) => limited,
            None => read_limited(rows)?,
        };
        limited.insert(number);
        while limited.len() > LIMITED_MAX
            && let Some(oldest) = limited.pop_first()
        {
            tracing::error!(
                oldest,
                "a dead letter is dropped: a shard keeps {LIMITED_MAX} until all nodes are upgraded"
            );
            self.delete(rows, oldest);
        }
        self.limited = Some(limited);
        Ok(())
    }

    /// The letter must exist.
    pub(super) fn delete(&mut self, rows: &mut Overlay, number: u64) {
        rows.replicated().delete(keys::dead_letter(number));
        if number <= self.counted_up_to {
            self.count -= 1;
        }
        if let Some(limited) = &mut self.limited {
            limited.remove(&number);
        }
    }
}

/// The rows of the letters with numbers above `after`.
fn scan(rows: &Overlay, after: u64, limit: usize) -> Result<Vec<(u64, Bytes)>, Error> {
    let Some(first) = after.checked_add(1) else { return Ok(Vec::new()) };
    let page = rows.scan(&keys::dead_letter(first), RowKind::DeadLetter.end(), limit)?;
    Ok(page.into_iter().filter_map(|(key, row)| Some((keys::parse_number(&key)?, row))).collect())
}

fn read_limited(rows: &Overlay) -> Result<BTreeSet<u64>, Error> {
    let mut limited = BTreeSet::new();
    let mut after = 0;
    loop {
        let page = scan(rows, after, SCAN_STEP)?;
        let Some((last, _)) = page.last() else { return Ok(limited) };
        after = *last;
        // A damaged letter is reported when it is read. It must not stop the shard.
        let is_kept = |row: &Bytes| decode::<DeadLetter>(row).is_ok_and(|letter| *letter.pool == Pool::Kept);
        limited.extend(page.iter().filter(|(_, row)| !is_kept(row)).map(|(number, _)| *number));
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
