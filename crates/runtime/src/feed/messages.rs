//! The values in the requests about the feed. Nodes send them to each other, so variants are only appended.

use super::{Position, changes::FeedChange};
use crate::request::Unavailable;
use serde::{Deserialize, Serialize};

/// Asks the owner for a page.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Read {
    pub start: Start,
    /// Empty for all published types.
    pub types: Vec<String>,
    pub limit: usize,
    pub has_events: bool,
    pub has_state: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Start {
    Now,
    Oldest,
    Snapshot,
    At(Position),
}

/// The place at which a position from before a resharding goes on, in each shard that descends from its own.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Succession {
    pub position: Position,
    pub shards_then: u16,
    pub shards_now: u16,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Page {
    pub changes: Vec<FeedChange>,
    pub next: Position,
    pub has_more: bool,
    pub behind_ms: u64,
}

/// The reason why the feed was not read or not set.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FeedError {
    /// No type is published.
    #[error("the feed is off")]
    Off,
    /// Changes after the cursor are beyond the retention, and were deleted. Start again with a snapshot.
    #[error("changes after the cursor are older than the retention, and were deleted; start again with `snapshot`")]
    CursorExpired,
    /// The cursor does not continue this feed. Go on with its [successors](crate::cluster::ShardFeed::successors), or
    /// start again with a snapshot if it has none.
    #[error(
        "the cursor is from another cluster, or from before a restore or a change of the published types; start again \
         with `snapshot`"
    )]
    Reset,
    /// The feed has never returned this cursor for this shard.
    #[error("this part of the feed has never returned this cursor")]
    InvalidCursor,
    /// The cluster has no shard with this number.
    #[error("the feed has only {parts} parts, numbered from 0")]
    UnknownPart {
        /// The number of shards.
        parts: u16,
    },
    /// A read names a type that is not published, or the settings name one that the app cannot publish.
    #[error("`{name}` is not one of these types: {}", .known.join(", "))]
    UnknownType {
        /// The name that was given.
        name: String,
        /// The names that are possible.
        known: Vec<String>,
    },
    /// The retention is outside of its limits.
    #[error("the retention must be from 1 second to 366 days")]
    InvalidRetention,
    /// These members are not known to run a build with the feed. Nothing happened.
    #[error("the feed needs this version on every member: upgrade, start or remove {}; nothing happened", .0.join(", "))]
    OldMembers(Vec<String>),
    /// A shard did not answer. The call can be repeated.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}
