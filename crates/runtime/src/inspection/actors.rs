//! The list in which operators see hosted actors, consumers, and the entities that have failed.

use crate::owner::{
    Session,
    failures::{ActorKind, Failure},
};
use quorate_entity::{EntityKey, NodeId, ShardId};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[doc(hidden)]
pub enum ActorState {
    Starting,
    Running,
    Restarting,
    Stopped,
}

/// The place and the state of an actor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct ActorStatus {
    pub key: EntityKey,
    pub kind: ActorKind,
    pub state: ActorState,
    pub node: NodeId,
    pub shard: ShardId,
    pub fence: Option<u64>,
    pub failure: Option<Failure>,
}

/// One line of the operators' list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct ActorLine {
    pub status: ActorStatus,
    /// The age of a hosted actor's oldest request that has not ended.
    pub oldest_request_ms: Option<u64>,
    /// The age of the oldest change that a consumer has read, and has not handled.
    pub lag_ms: Option<u64>,
}

/// A page of that list.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[doc(hidden)]
pub struct ActorQuery {
    /// The type and the id after which it begins.
    pub after: (String, String),
    pub only_failed: bool,
    pub limit: usize,
}

impl ActorLine {
    /// The line of a running actor of this shard.
    pub(crate) fn new(session: &Session, key: EntityKey, kind: ActorKind, failure: Option<Failure>) -> Self {
        let node = session.group.me();
        let status =
            ActorStatus { key, kind, state: ActorState::Running, node, shard: session.shard, fence: None, failure };
        Self { status, oldest_request_ms: None, lag_ms: None }
    }
}

impl ActorQuery {
    pub(crate) fn includes(&self, name: &str, id: &str) -> bool {
        (name, id) > (self.after.0.as_str(), self.after.1.as_str())
    }

    /// Sorts the lines of this page, and keeps one more than the limit, which shows that there is another page.
    pub(crate) fn cut(&self, lines: &mut Vec<ActorLine>) {
        lines.retain(|line| self.includes(&line.status.key.entity_type, &line.status.key.id));
        lines.retain(|line| !self.only_failed || line.status.failure.is_some());
        lines.sort_by_cached_key(|line| (line.status.key.entity_type.clone(), line.status.key.id.clone()));
        lines.truncate(self.limit.saturating_add(1));
    }
}
