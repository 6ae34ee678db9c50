//! [`Position`]: a place in a shard's feed. It names only log entries and keys, so it is valid on every replica.

use super::messages::{FeedError, Start, Succession};
use crate::replica::applied::AppliedState;
use quorate_entity::EntityKey;
use serde::{Deserialize, Serialize};

/// Consumers store it in their cursors, so its encoding never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    epoch: u64,
    /// The last change of the published types before the consumer began.
    types_changed: u64,
    /// The log entry of the next change.
    pub index: u64,
    /// Number of the changes of that entry that were read.
    pub offset: usize,
    /// Set while entities of the snapshot remain. They come before the next change.
    pub snapshot: Option<InSnapshot>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InSnapshot {
    pub began_ms: u64,
    /// The last entity that was read.
    pub after: Option<EntityKey>,
}

impl Position {
    /// `None` if the feed is off.
    pub fn oldest(state: &AppliedState) -> Option<Self> {
        Self::at(state, state.feed.record().first)
    }

    /// `None` if the feed is off.
    pub fn newest(state: &AppliedState) -> Option<Self> {
        Self::at(state, state.next_feed_index())
    }

    pub fn of(start: Start, state: &AppliedState, now_ms: u64) -> Result<Self, FeedError> {
        let snapshot = Some(InSnapshot { began_ms: now_ms, after: None });
        let position = match start {
            Start::Now => Self::newest(state),
            Start::Oldest => Self::oldest(state),
            Start::Snapshot => Self::newest(state).map(|newest| Self { snapshot, ..newest }),
            Start::At(position) => Some(position),
        };
        position.ok_or(FeedError::Off)
    }

    /// FEED-NEVER-SKIPS: checks that the rows have every change of these types after the position. No types means all.
    pub fn check(&self, state: &AppliedState, types: &[String]) -> Result<(), FeedError> {
        let record = state.feed.record();
        if !record.is_on() {
            return Err(FeedError::Off);
        }
        if let Some(name) = types.iter().find(|name| !record.types.contains_key(*name)) {
            return Err(FeedError::UnknownType { name: name.clone(), known: record.types.keys().cloned().collect() });
        }
        let last_added = types.iter().filter_map(|name| record.types.get(name).copied()).max();
        if self.epoch != record.epoch || last_added.unwrap_or(record.types_changed) > self.types_changed {
            return Err(FeedError::Reset);
        }
        // The cluster has started from older copies of its disks.
        if self.index > state.next_feed_index() {
            return Err(FeedError::Reset);
        }
        if self.index < record.first {
            return Err(FeedError::CursorExpired);
        }
        Ok(())
    }

    /// The same place in this shard and its relatives, if the position is from a shard whose feed they continue.
    pub fn succession(self, state: &AppliedState) -> Option<Succession> {
        let ancestry = state.feed.ancestry();
        let (_, shards_then) = *ancestry.earlier.iter().find(|(epoch, _)| *epoch == self.epoch)?;
        let position = Self { epoch: state.feed.record().epoch, ..self };
        Some(Succession { position, shards_then, shards_now: ancestry.shards })
    }

    fn at(state: &AppliedState, index: u64) -> Option<Self> {
        let record = state.feed.record();
        let (epoch, types_changed) = (record.epoch, record.types_changed);
        record.is_on().then_some(Self { epoch, types_changed, index, offset: 0, snapshot: None })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::Registry;
    use crate::replica::{
        applied::feed::{FeedStep, Settings},
        entry::Item,
    };
    use quorate_entity::GroupId;
    use quorate_storage::MemoryStorage;
    use std::sync::Arc;

    #[test]
    fn position_beyond_the_end_of_the_log_is_reset() {
        let opened = AppliedState::open(Arc::new(MemoryStorage::new()), GroupId(3), Arc::new(Registry::default()));
        let mut state = opened.expect("it opens");
        let settings = Settings { revision: 1, types: vec!["order".to_owned()], retention_ms: 0 };
        state.apply(Item::Feed(FeedStep::Set { settings, epoch: 0 })).unwrap();
        let newest = Position::newest(&state).expect("the feed is on");
        assert_eq!(newest.check(&state, &[]), Ok(()));
        let beyond = Position { index: newest.index + 1, ..newest };
        assert_eq!(beyond.check(&state, &[]), Err(FeedError::Reset));
    }
}
