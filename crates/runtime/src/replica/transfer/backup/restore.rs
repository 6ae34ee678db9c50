//! Restores a shard from a backup into an empty shard, through the log, so that every replica gets it.
//!
//! ```text
//! Begin ─▶ serves nothing ─▶ Chunk* ─▶ End: whole ─▶ Open: serves what was restored
//! ```
//!
//! Every step can be repeated, for example by another coordinator after a crash. A step that was done before returns
//! the same result.

use super::{
    cursor::Cursor,
    emptiness::{Ignored, has_feed_settings, is_feed_setting, leases_and_cursors},
    types::{BackupId, COPIED_STOP, Origin, ShardHead, Sum, copied_kinds},
    validation,
};
use crate::replica::{
    applied::{EntityWriter, Meta, feed::AppliedFeed},
    entry::{Outcome, Proposal},
    lists,
    rows::{RowKind, encode, keys, overlay::Overlay},
};
use bytes::Bytes;
use quorate_entity::{ClusterId, EntityKey, ShardId, codec::Tail};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// Number of list rows deleted for each deleted pair. It is higher than the usual number per entity, so that few rows
/// are left at the end.
const ROWS_PER_PAIR: usize = 8;
/// Maximum size of unwritten changes at which folded states are kept in memory. A replica that was away applies many
/// chunks before its next checkpoint, which must fit into one write.
const UNWRITTEN_MAX: usize = 16 << 20;

/// The backup of a shard that has its origins only from its parents.
const NO_BACKUP: BackupId = BackupId(0);

/// One step of a restore, in a request and in a log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Restore {
    /// Begins the restore. The shard must be empty, and serves nothing from now on. From format 6 on, the log has
    /// another item for it.
    Begin {
        /// The cluster from which the backup was taken.
        cluster: ClusterId,
        /// The counters and origins with which the shard continues.
        head: ShardHead,
    },
    /// Adds the next pairs, as the backup contains them.
    Chunk {
        /// Starts with 0 in each shard.
        number: u64,
        /// The encoded pairs.
        chunk: Bytes,
    },
    /// Checks that all pairs have arrived: their sum must be this one.
    End {
        /// The expected sum over all chunks of the shard.
        sum: Sum,
    },
    /// Ends the restore. The shard serves again.
    Open,
    /// Cancels the restore: deletes up to `limit` rows. When none is left, the shard is empty and serves again.
    Clear {
        /// Maximum number of rows that this step deletes.
        limit: u32,
    },
    /// Checks if a restore could begin. Never part of a log entry.
    Probe,
    /// Like `Open`, and sets the shard's version floor. The leader proposes it in place of `Open` if every member reads
    /// format 3.
    OpenAbove {
        /// A version above those of all undone writes: the time of the restore in microseconds.
        version_floor: u64,
    },
}

/// The reason why a step was refused. Nothing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Declined {
    /// The shard is not empty.
    NotEmpty,
    /// Another backup is being restored into it.
    OtherBackup,
    /// The step does not follow the previous one.
    OutOfOrder,
    /// The sum of the restored pairs differs from the backup's.
    Damaged,
}

impl Declined {
    /// The reason with this number.
    pub fn numbered(number: u64) -> Self {
        match number {
            0 => Self::NotEmpty,
            1 => Self::OtherBackup,
            2 => Self::OutOfOrder,
            _ => Self::Damaged,
        }
    }
}

/// The result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreAnswer {
    /// The step succeeded.
    Done,
    /// This backup was completely restored before.
    Before,
    /// The shard refused the step. Nothing has changed.
    Declined(Declined),
}

/// The progress of a restore, stored with every step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoring {
    backup: BackupId,
    cluster: ClusterId,
    head: ShardHead,
    sum: Sum,
    has_ended: bool,
    /// True if the feed was set in this cluster before the restore. Those settings stay.
    keeps_feed: Tail<bool>,
}

/// The permanent record of a shard that was restored, or that has a parent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restored {
    backup: BackupId,
    /// Sorted by effect number.
    origins: Vec<Origin>,
}

/// The present restore of a shard, and the record of the last one.
#[derive(Default)]
pub struct Restores {
    now: Option<Restoring>,
    past: Option<Restored>,
    version_floor: u64,
}

impl Restored {
    /// The record of a shard that continues the numbers of the one with this head.
    fn after(backup: BackupId, cluster: ClusterId, head: ShardHead) -> Self {
        let mut origins = head.origins;
        if origins.last().is_none_or(|last| last.effects < head.effects) {
            origins.push(Origin { effects: head.effects, cluster, shard: head.shard, offset: 0 });
        }
        Self { backup, origins }
    }
}

impl Restores {
    pub(crate) fn load(rows: &Overlay) -> Result<Self, Error> {
        let now = rows.value(keys::RESTORING)?;
        let past = rows.value(keys::ORIGINS)?;
        let version_floor = rows.value(keys::VERSION_FLOOR)?.unwrap_or_default();
        Ok(Self { now, past, version_floor })
    }

    /// True if a restore has begun and the shard does not serve yet.
    pub fn under_way(&self) -> bool {
        self.now.is_some()
    }

    /// The backup that is being restored.
    pub fn backup(&self) -> Option<BackupId> {
        self.now.as_ref().map(|now| now.backup)
    }

    /// Number of chunks that the present restore has added.
    pub(crate) fn chunks(&self) -> u64 {
        self.now.as_ref().map_or(0, |now| now.sum.chunks)
    }

    /// True if clients may hold receipts for entries of another cluster's log.
    pub fn has_past(&self) -> bool {
        self.past.as_ref().is_some_and(|past| past.backup != NO_BACKUP)
    }

    /// A version above those of all writes that the last restore has undone: its time in microseconds. 0 if there is none.
    pub fn version_floor(&self) -> u64 {
        self.version_floor
    }

    /// The other shards that assigned effect numbers: those of restored backups, and parents.
    pub fn origins(&self) -> &[Origin] {
        self.past.as_ref().map_or(&[], |past| &past.origins)
    }

    /// The cluster and shard that assigned this effect number, if it was not the present one, and their own number for
    /// it.
    pub fn origin_of(&self, effect: u64) -> Option<(ClusterId, ShardId, u64)> {
        let origin = self.origins().iter().find(|origin| effect <= origin.effects)?;
        Some((origin.cluster, origin.shard, effect.saturating_sub(origin.offset)))
    }

    /// Checks a chunk before it is proposed, and returns the reason against it. All replicas apply the log, so it must
    /// not contain a chunk that none can read.
    pub(crate) fn refusal(&self, backup: BackupId, chunk: &[u8]) -> Option<Outcome> {
        match (&self.now, &self.past) {
            (Some(now), _) if now.backup != backup => Some(Outcome::Declined(Declined::OtherBackup)),
            (Some(now), _) if validation::read_chunk(&now.head, chunk).is_some() => None,
            (Some(_), _) => Some(Outcome::Declined(Declined::Damaged)),
            (None, Some(past)) if past.backup == backup => Some(Outcome::Duplicate),
            (None, _) => Some(Outcome::Declined(Declined::OutOfOrder)),
        }
    }

    /// The result that a `Begin` would have now.
    pub(crate) fn probe(&self, backup: BackupId, is_empty: bool) -> Outcome {
        match (&self.now, &self.past) {
            (Some(_), _) => Outcome::Done,
            (None, Some(past)) if past.backup == backup => Outcome::Duplicate,
            (None, _) if is_empty => Outcome::Done,
            (None, _) => Outcome::Declined(Declined::NotEmpty),
        }
    }

    /// The record for the children of this shard. With it, their jobs keep the idempotency keys that they have here.
    pub(crate) fn past_of_children(&self, cluster: ClusterId, head: ShardHead) -> Restored {
        Restored::after(self.past.as_ref().map_or(NO_BACKUP, |past| past.backup), cluster, head)
    }

    /// Stores the record that a child gets from its parent.
    pub(crate) fn inherit(rows: &mut Overlay, past: &Restored, version_floor: u64) -> Result<Self, Error> {
        rows.replicated().put(keys::ORIGINS, encode(past)?);
        rows.replicated().put(keys::VERSION_FLOOR, encode(&version_floor)?);
        Self::load(rows)
    }
}

/// Applies the steps of a restore. When the restore has ended, the other parts of the state must load their rows again.
pub(crate) struct RestoreWriter<'a> {
    pub restores: &'a mut Restores,
    pub entities: EntityWriter<'a>,
    pub meta: &'a mut Meta,
    pub feed: &'a mut AppliedFeed,
    /// The index of the log entry that is being applied.
    pub entry_index: u64,
}

impl RestoreWriter<'_> {
    /// `may_begin` says whether the step is a valid `Begin`, and the shard is empty by the rule `ignored`.
    pub fn step(
        &mut self,
        backup: BackupId,
        step: Restore,
        ignored: Ignored,
        may_begin: bool,
    ) -> Result<Outcome, Error> {
        let (now, past) = (&self.restores.now, &self.restores.past);
        let has_it = past.as_ref().is_some_and(|past| past.backup == backup);
        let declined = |why| Ok(Outcome::Declined(why));
        match (step, now) {
            (Restore::Clear { limit }, Some(now)) if now.backup == backup => {
                self.clear(limit as usize, *now.keeps_feed)
            }
            (Restore::Clear { .. } | Restore::Probe, _) => Ok(Outcome::Done),
            (_, None) if has_it => Ok(Outcome::Duplicate),
            (_, Some(now)) if now.backup != backup => declined(Declined::OtherBackup),
            (Restore::Begin { .. }, Some(_)) => Ok(Outcome::Done),
            (Restore::Begin { cluster, head }, None) if may_begin => {
                let has_new_rule = ignored == Ignored::LeasesAndFeed;
                let keeps_feed = Tail(has_new_rule && has_feed_settings(self.entities.overlay, self.feed)?);
                self.erase_leases_and_cursors()?;
                self.entities.cache.clear();
                // Ends the session of the present owner, which does not know the numbers that are restored. A shard that
                // waits for a restore has none, and must go on waiting if this one is cancelled.
                if self.meta.proposal.session > 0 || !has_new_rule {
                    self.meta.proposal = Proposal { session: self.meta.proposal.session + 1, number: 0 };
                }
                self.note(Restoring { backup, cluster, head, sum: Sum::default(), has_ended: false, keeps_feed })
            }
            (Restore::Begin { .. }, None) => declined(Declined::NotEmpty),
            (Restore::Chunk { number, .. }, Some(now)) if number < now.sum.chunks => Ok(Outcome::Done),
            (Restore::Chunk { number, chunk }, Some(now)) if number == now.sum.chunks && !now.has_ended => {
                let now = now.clone();
                self.take_chunk(now, &chunk)
            }
            (Restore::End { sum }, Some(now)) if now.sum == sum => {
                let now = Restoring { has_ended: true, ..now.clone() };
                self.note(now)
            }
            (Restore::End { .. }, Some(_)) => declined(Declined::Damaged),
            (Restore::Open, Some(now)) if now.has_ended => {
                let now = now.clone();
                self.open_restored(now)
            }
            (Restore::OpenAbove { version_floor }, Some(now)) if now.has_ended => {
                let now = now.clone();
                self.entities.overlay.replicated().put(keys::VERSION_FLOOR, encode(&version_floor)?);
                self.open_restored(now)
            }
            (Restore::Chunk { .. } | Restore::Open | Restore::OpenAbove { .. }, Some(_)) | (_, None) => {
                declined(Declined::OutOfOrder)
            }
        }
    }

    fn note(&mut self, now: Restoring) -> Result<Outcome, Error> {
        self.entities.overlay.replicated().put(keys::RESTORING, encode(&now)?);
        self.restores.now = Some(now);
        Ok(Outcome::Done)
    }

    fn take_chunk(&mut self, now: Restoring, chunk: &[u8]) -> Result<Outcome, Error> {
        // The leader has checked the chunk. If this replica cannot read it, a later build wrote it.
        let Some(pairs) = validation::read_chunk(&now.head, chunk) else {
            let place = format!("restored chunk of group {}", self.entities.overlay.group().0);
            return Err(Error::Corrupt { place, detail: "this build cannot read it".into() });
        };
        let sum = now.sum.and(chunk, pairs.len());
        let is_kept = self.entities.overlay.dirty_bytes() < UNWRITTEN_MAX;
        for (key, value) in pairs {
            if *now.keeps_feed && is_feed_setting(&key) {
                continue;
            }
            let entity = keys::parse_entity(&key);
            self.entities.overlay.replicated().put(key, value);
            if let Some(entity) = entity {
                self.fold_restored(&entity, is_kept)?;
            }
        }
        // Move the folded states to the overlay, so that they count as unwritten and are part of the next checkpoint.
        self.entities.settle()?;
        self.note(Restoring { sum, ..now })
    }

    /// Computes an entity's state and list rows from its restored history.
    fn fold_restored(&mut self, key: &EntityKey, is_kept: bool) -> Result<(), Error> {
        self.entities.cache.remove(key);
        let entity = self.entities.entity(key)?;
        if is_kept {
            entity.touch();
        }
        self.entities.list_copied(key, &[])?;
        if !is_kept {
            // Its record contains no state, so it is folded again at the next request.
            self.entities.cache.remove(key);
        }
        Ok(())
    }

    fn erase_leases_and_cursors(&mut self) -> Result<(), Error> {
        for key in leases_and_cursors(self.entities.overlay)? {
            self.entities.entity(&key)?;
            self.entities.erase(&key)?;
        }
        self.meta.next_effect = 0;
        Ok(())
    }

    fn open_restored(&mut self, now: Restoring) -> Result<Outcome, Error> {
        let Restoring { backup, cluster, head, keeps_feed, .. } = now;
        if *keeps_feed {
            self.feed.restart(self.entities.overlay, self.entry_index, backup.0 as u64)?;
        }
        (self.meta.next_effect, self.meta.next_timer) = (head.effects, head.timers);
        let past = Restored::after(backup, cluster, head);
        self.entities.overlay.replicated().put(keys::ORIGINS, encode(&past)?);
        self.entities.overlay.replicated().delete(keys::RESTORING);
        *self.restores = Restores::load(self.entities.overlay)?;
        Ok(Outcome::Done)
    }

    /// Returns `Done` when nothing is left, and `Changed` while there is more.
    fn clear(&mut self, limit: usize, keeps_feed: bool) -> Result<Outcome, Error> {
        self.entities.cache.clear();
        self.entities.lists.unlisted = lists::Unlisted::default();
        let mut left = limit;
        for kind in copied_kinds() {
            let mut rows = Cursor::of(kind);
            while left > 0
                && let Some((key, value)) = rows.next(self.entities.overlay)?
            {
                let is_own_stop = kind == RowKind::Stopped && value != COPIED_STOP;
                if is_own_stop || (keeps_feed && is_feed_setting(&key)) {
                    continue;
                }
                left -= 1;
                if let Some((entity, sequence)) = keys::parse_history(&key) {
                    self.entities.overlay.detach_from(&entity, sequence)?;
                }
                self.entities.overlay.replicated().delete(key);
            }
        }
        let rows = self.entities.overlay.scan(RowKind::List.prefix(), RowKind::List.end(), limit * ROWS_PER_PAIR)?;
        let has_more = left == 0 || rows.len() == limit * ROWS_PER_PAIR;
        rows.into_iter().for_each(|(key, _)| self.entities.overlay.local().delete(key));
        if has_more {
            return Ok(Outcome::Changed { version: 0 });
        }
        self.entities.overlay.replicated().delete(keys::RESTORING);
        self.restores.now = None;
        Ok(Outcome::Done)
    }
}
