//! Cluster events as this node sees them: members join and leave, shards change owners, faults begin and end.
//!
//! ```text
//! gossip, links, members ─┐
//! Raft, per replica ──────┼─▶ Feed: the current state, and the last events ─▶ readers, each at its own pace
//! faults, auditor ────────┘
//! ```
//!
//! The [`Feed`] holds the current state, and applies every event to it under one lock. A reader starts with a
//! [`Snapshot`] and continues with the events after its number, so its view is always correct (list and watch, as in
//! Kubernetes). A reader that is too slow gets an error and takes a new snapshot. The feed stores nothing per reader,
//! so a slow reader delays no other.
//!
//! The events are those that one process has seen since its start. They are not replicated: another node numbers its
//! own events, and may see other events, or the same ones at other times. Gossip and links are polled; only a
//! difference between two polls is an event.

mod feed;
#[cfg(test)]
mod tests;
mod watch;

pub use feed::{EVENTS_KEPT, Feed, STANDING_MAX};
pub(super) use watch::follow_leader;

use super::{
    audit::Finding,
    types::{MemberStatus, faults::FaultStatus},
};
use quorate_entity::{NodeId, ShardId};
use serde::Serialize;
use std::{fmt, str::FromStr};

/// Identifies an event of a process. Written `<boot id, 16 hexadecimal digits>-<number>`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EventId {
    /// Random number of the process. Its peers see the same number.
    pub boot: u64,
    /// Starts with 1, without gaps. 0 is the position before the first event.
    pub number: u64,
}

/// The text is not the id of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an event id is 16 hexadecimal digits, `-` and a number")]
pub struct InvalidEventId;

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.boot, self.number)
    }
}

impl FromStr for EventId {
    type Err = InvalidEventId;

    fn from_str(text: &str) -> Result<Self, InvalidEventId> {
        let (boot, number) = text.split_once('-').ok_or(InvalidEventId)?;
        let boot = u64::from_str_radix(boot, 16).map_err(|_| InvalidEventId)?;
        let id = Self { boot, number: number.parse().map_err(|_| InvalidEventId)? };
        // Accept only the canonical form.
        if id.to_string() == text { Ok(id) } else { Err(InvalidEventId) }
    }
}

/// An event.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterEvent {
    /// The event's position among the events of this process.
    pub id: EventId,
    /// The time at which this node saw it, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The change that the event reports.
    pub news: News,
}

/// The change, with the resulting state.
#[derive(Debug, Clone, PartialEq)]
pub enum News {
    /// A member has changed.
    Membership {
        /// The kind of change.
        change: MemberChange,
        /// The member after the change.
        member: MemberSeen,
    },
    /// The owner of a shard has changed, or this node's replica was closed.
    Leadership {
        /// The kind of change.
        change: LeaderChange,
        /// The shard after the change.
        shard: ShardSeen,
    },
    /// A fault has begun or ended.
    Fault {
        /// The kind of change.
        change: FaultChange,
        /// The fault that began or ended.
        fault: Fault,
    },
}

/// A member as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberSeen {
    /// The member as `quorate members` shows it.
    pub status: MemberStatus,
    /// Random number of its process. `None` while this node does not know it.
    pub boot_id: Option<u64>,
}

/// A change of a member, as this node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub enum MemberChange {
    /// It was added to the member list.
    Joined,
    /// It was removed from the member list.
    Removed,
    /// Its process was restarted.
    Restarted,
    /// Its gossip state changed to `alive`.
    Alive,
    /// Its gossip state changed to `suspect`.
    Suspect,
    /// Its gossip state changed to `down`.
    Down,
    /// The link with it is up.
    Linked,
    /// The link with it is down.
    Unlinked,
    /// Its addresses changed, or its process became known.
    Updated,
}

/// A shard of which this node holds a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardSeen {
    /// The shard's number.
    pub shard: ShardId,
    /// Node and name.
    pub owner: Option<(NodeId, String)>,
    /// The Raft term, as this node's replica knows it.
    pub term: u64,
}

/// A change of a shard's leader, as this node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub enum LeaderChange {
    /// It has a new leader, or the same leader in a new term.
    Elected,
    /// It has no leader, as far as this node knows.
    Lost,
    /// This node no longer holds a replica of it. The shard continues on other nodes.
    Closed,
}

/// A fault of this node, or one that it has found.
#[derive(Debug, Clone, PartialEq)]
pub enum Fault {
    /// Injected on purpose.
    Injected(FaultStatus),
    /// A broken invariant.
    Violation(Finding),
    /// This node cannot continue, with the reason.
    NodeFailed(String),
}

/// The beginning or the end of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub enum FaultChange {
    /// The fault is now active.
    Began,
    /// The fault is no longer active.
    Ended,
}

/// The state after all events up to and including `id`.
#[derive(Debug, Clone, PartialEq)]
pub struct Snapshot {
    /// The last event that the snapshot includes. Its number is 0 if there was none.
    pub id: EventId,
    /// The time of the snapshot, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The members of the cluster, as this node sees them.
    pub members: Vec<MemberSeen>,
    /// The shards of which this node holds a replica.
    pub shards: Vec<ShardSeen>,
    /// The active faults.
    pub faults: Vec<Fault>,
}
