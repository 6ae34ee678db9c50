//! Divides a backup among another number of shards, chunk by chunk, as it arrives.
//!
//! An entity and all rows about it go to its new shard. Effects and timers get new numbers there: those of each old shard
//! follow those of the shards before it.
//!
//! Effects are sent on only if their receiver does not have them yet. So the new shards need no record of what the old
//! ones have received. That is known at the end, so effects wait until then. There are few of them. The
//! outcome of an ask that was received goes to its gathering.
//!
//! The result depends only on the backup and the number of shards, so a restore can be repeated and continues.

use super::types::{CHUNK_BYTES, CHUNK_PAIRS, Origin, Pairs, ShardHead, Sum, encode_chunk};
use crate::replica::{
    Registry,
    applied::{
        Delivery, Outgoing, Timer,
        dead_letters::{self, DeadLetter},
    },
    rows::{RowKind, decode, encode, keys},
};
use bytes::Bytes;
use quorate_entity::{AskOutcome, ClusterId, EntityKey, GroupId, ShardId};
use quorate_storage::Error;
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

/// Maximum number of old chunks whose pairs may be in one new chunk.
const MERGED_MAX: usize = 8;

/// A chunk for a new shard, with its number there.
pub struct NewChunk {
    /// The new shard that gets the chunk.
    pub shard: ShardId,
    /// Starts with 0 in each new shard.
    pub number: u64,
    /// The encoded pairs.
    pub chunk: Bytes,
}

/// Converts the chunks of a backup into chunks for another number of shards.
pub struct Reshard {
    registry: Arc<Registry>,
    old: Vec<OldShard>,
    new: Vec<NewShard>,
    heads: Vec<ShardHead>,
    /// The number of old chunks since all new ones were sent.
    unflushed: usize,
    /// Effects that wait for delivery, by the index of their old shard and their number there.
    outbox: BTreeMap<(usize, u64), Outgoing>,
}

#[derive(Default)]
struct OldShard {
    /// The offset of its effect and timer numbers.
    effects_before: u64,
    timers_before: u64,
    received: HashMap<GroupId, Received>,
}

/// The effects of one source that a shard has received.
#[derive(Default)]
struct Received {
    below: u64,
    /// An ask has its outcome.
    numbers: BTreeMap<u64, Option<AskOutcome>>,
}

#[derive(Default)]
struct NewShard {
    pairs: Pairs,
    bytes: usize,
    sum: Sum,
}

impl Reshard {
    /// `heads` are those of the backup's shards, and `cluster` is where it was taken.
    pub fn new(registry: Arc<Registry>, cluster: ClusterId, heads: &[ShardHead], shards: u16) -> Self {
        let (mut old, mut origins) = (Vec::new(), Vec::new());
        let (mut effects, mut timers) = (0, 0);
        for head in heads {
            let moved = |origin: &Origin| Origin {
                effects: effects + origin.effects,
                offset: effects + origin.offset,
                ..*origin
            };
            origins.extend(head.origins.iter().map(moved));
            let last = Origin { effects: effects + head.effects, cluster, shard: head.shard, offset: effects };
            if origins.last().map_or(0, |before: &Origin| before.effects) < last.effects {
                origins.push(last);
            }
            old.push(OldShard { effects_before: effects, timers_before: timers, received: HashMap::new() });
            (effects, timers) = (effects + head.effects, timers + head.timers);
        }
        let head =
            |shard| ShardHead { shard: ShardId(shard), term: 0, index: 0, effects, timers, origins: origins.clone() };
        let heads = (0..shards).map(head).collect();
        Self {
            registry,
            old,
            new: (0..shards).map(|_| NewShard::default()).collect(),
            heads,
            unflushed: 0,
            outbox: BTreeMap::new(),
        }
    }

    /// The heads of the new shards.
    pub fn heads(&self) -> &[ShardHead] {
        &self.heads
    }

    /// Takes the next pairs of an old shard. Returns the chunks that are full.
    pub fn add(&mut self, old: ShardId, pairs: Pairs) -> Result<Vec<NewChunk>, Error> {
        let mut full = Vec::new();
        for (key, value) in pairs {
            if let Some((shard, key, value)) = self.place(usize::from(old.0), key, value)? {
                full.extend(self.push(shard, key, value)?);
            }
        }
        // The histories of a chunk's entities are folded in one step. The backup has limited that work per chunk, and a new
        // chunk has pairs of a few old ones.
        self.unflushed += 1;
        if self.unflushed >= self.new.len().min(MERGED_MAX) {
            self.unflushed = 0;
            full.extend(self.flush()?);
        }
        Ok(full)
    }

    /// The last chunks, after all old shards.
    pub fn finish(&mut self) -> Result<Vec<NewChunk>, Error> {
        let mut full = Vec::new();
        self.drop_received();
        for ((old, number), outgoing) in std::mem::take(&mut self.outbox) {
            let shard = self.shard_of(&outgoing.from)?;
            let key = keys::outbox(self.old[old].effects_before + number).into_vec();
            let value = encode(&self.renumbered(old, outgoing))?;
            full.extend(self.push(shard, key, value.into())?);
        }
        full.extend(self.flush()?);
        Ok(full)
    }

    /// The sum over all chunks of a new shard.
    pub fn sum(&self, shard: ShardId) -> Sum {
        self.new[usize::from(shard.0)].sum
    }

    /// The new shard, key and value of a pair; `None` if it is not restored, or not yet.
    fn place(&mut self, old: usize, key: Vec<u8>, value: Bytes) -> Result<Option<(usize, Vec<u8>, Bytes)>, Error> {
        let damaged = || Error::Corrupt { place: "backup".into(), detail: format!("a key cannot be read: {key:?}") };
        let OldShard { effects_before, timers_before, .. } = self.old[old];
        let of_entity =
            |kind: RowKind, key: &[u8]| keys::split_entity(kind, key).map(|(entity, _)| entity).ok_or_else(damaged);
        let number = || keys::parse_number(&key).ok_or_else(damaged);
        let (entity, key, value) = match RowKind::of(&key) {
            Some(kind @ (RowKind::Entity | RowKind::Event | RowKind::Answer | RowKind::Stopped)) => {
                (of_entity(kind, &key)?, key, value)
            }
            Some(RowKind::AnswerExpiry) => {
                let (_, answer) = keys::parse_answer_expiry(&key).ok_or_else(damaged)?;
                (of_entity(RowKind::Answer, &answer)?, key, value)
            }
            Some(RowKind::TimerName) => {
                let (due, number): (u64, u64) = decode(&value)?;
                (of_entity(RowKind::TimerName, &key)?, key, encode(&(due, number + timers_before))?.into())
            }
            Some(RowKind::Timer) => {
                let (due, number) = keys::parse_timer(&key).ok_or_else(damaged)?;
                (decode::<Timer>(&value)?.entity, keys::timer(due, number + timers_before).into_vec(), value)
            }
            Some(RowKind::DeadLetter) => {
                let letter: DeadLetter = decode(&value)?;
                let (entity, key) =
                    (letter.outgoing.from.clone(), keys::dead_letter(number()? + effects_before).into_vec());
                let letter = DeadLetter { outgoing: self.renumbered(old, letter.outgoing), ..letter };
                (entity, key, encode(&letter)?.into())
            }
            Some(RowKind::Outbox) => {
                self.outbox.insert((old, number()?), decode(&value)?);
                return Ok(None);
            }
            Some(RowKind::Received) => {
                let (source, number) = keys::parse_received(&key).ok_or_else(damaged)?;
                let received = self.old[old].received.entry(source).or_default();
                match number {
                    0 => received.below = decode(&value)?,
                    number => _ = received.numbers.insert(number, decode(&value).ok()),
                }
                return Ok(None);
            }
            _ => return Err(damaged()),
        };
        // Dead letters get new ids, so the answers to requests about them are of no use.
        let is_kept = &*entity.entity_type != dead_letters::KEY_TYPE;
        is_kept.then(|| Ok((self.shard_of(&entity)?, key, value))).transpose()
    }

    fn shard_of(&self, entity: &EntityKey) -> Result<usize, Error> {
        let shard = self.registry.shard_of(entity, self.new.len() as u16);
        shard.map(|shard| usize::from(shard.0)).map_err(|why| Error::Refused { detail: why.to_string() })
    }

    /// Removes the tells and asks that their receivers have.
    fn drop_received(&mut self) {
        let received = |(&(old, number), outgoing): (&(usize, u64), &Outgoing)| {
            Some((old, number, self.received(outgoing.delivery.tell()?.0, old, number)?))
        };
        for (old, number, outcome) in self.outbox.iter().filter_map(received).collect::<Vec<_>>() {
            if let Some(place) = self.outbox.remove(&(old, number)).and_then(|removed| removed.delivery.ask_place())
                && let Some(Outgoing { delivery: Delivery::Gathering(gathering), .. }) =
                    self.outbox.get_mut(&(old, place.gathering))
            {
                gathering.fill(place.index.into(), outcome);
            }
        }
    }

    /// `None` if the receiver does not have the effect. Only an ask has another outcome than `Lost`.
    fn received(&self, receiver: &EntityKey, source: usize, number: u64) -> Option<AskOutcome> {
        // No tell has reached a receiver without a shard.
        let shard = self.registry.shard_of(receiver, self.old.len() as u16).ok()?;
        let received = self.old[usize::from(shard.0)].received.get(&GroupId(source as u16))?;
        match received.numbers.get(&number) {
            Some(outcome) => Some(outcome.clone().unwrap_or(AskOutcome::Lost)),
            None => (number < received.below).then_some(AskOutcome::Lost),
        }
    }

    fn renumbered(&self, old: usize, mut outgoing: Outgoing) -> Outgoing {
        let offset = self.old[old].effects_before;
        match &mut outgoing.delivery {
            Delivery::Task(task) => task.first_number = task.first_number.map(|first| first + offset),
            Delivery::Ask { place, .. } => place.gathering += offset,
            Delivery::Tell { .. } | Delivery::Gathering(_) => {}
        }
        outgoing
    }

    fn push(&mut self, shard: usize, key: Vec<u8>, value: Bytes) -> Result<Option<NewChunk>, Error> {
        let bytes = key.len() + value.len();
        let new = &self.new[shard];
        let is_full = new.pairs.len() == CHUNK_PAIRS || !new.pairs.is_empty() && new.bytes + bytes > CHUNK_BYTES;
        let full = if is_full { self.close(shard)? } else { None };
        let new = &mut self.new[shard];
        new.pairs.push((key, value));
        new.bytes += bytes;
        Ok(full)
    }

    fn flush(&mut self) -> Result<Vec<NewChunk>, Error> {
        (0..self.new.len()).filter_map(|shard| self.close(shard).transpose()).collect()
    }

    fn close(&mut self, shard: usize) -> Result<Option<NewChunk>, Error> {
        let new = &mut self.new[shard];
        let pairs = std::mem::take(&mut new.pairs);
        new.bytes = 0;
        if pairs.is_empty() {
            return Ok(None);
        }
        let chunk = encode_chunk(&pairs)
            .map_err(|error| Error::Corrupt { place: "backup".into(), detail: error.to_string() })?;
        let number = new.sum.chunks;
        new.sum = new.sum.and(&chunk, pairs.len());
        Ok(Some(NewChunk { shard: self.heads[shard].shard, number, chunk }))
    }
}
