//! The public interface of the runtime: [`Cluster`], its builder, and references to entities.
//!
//! This module holds only what an app calls. The daemon behind the handle is in `node`.

mod advance;
pub mod backup;
pub(crate) mod builder;
mod certificates;
mod entity_ref;
mod extension;
mod handle;
mod hosted_ref;
mod internal;
mod leaving;
pub(crate) mod lists;
mod operations;
pub(crate) mod own_runtime;
mod ownership;
mod receipt;
mod requests;
#[doc(hidden)]
pub mod rollout;
mod shard_feed;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod upkeep;

pub use crate::{
    caller::{Answer, AskError, AskOptions, EntityStatus, Page, Recorded, Snapshot},
    clock::{Clock, ClockHand},
    comparison::{
        RefillError,
        requests::{ComparedRows, ReplicaStatus},
    },
    feed::{
        FEED_LIMIT_MAX, FEED_WAIT_MAX, FeedBatch, FeedCursor, FeedOptions, FeedPage, FeedPart, FeedSettings,
        FeedStatus,
        changes::{ChangeKind, FeedChange, FeedEvent, FeedJson},
        messages::FeedError,
    },
    hosted::{Hosted, Hosting},
    inspection::{
        HOLD_WAIT_MAX, Held, HoldError, HoldStatus, ResolveError, Resolved,
        effects::{DeadEffect, DeadLetterStatus, TaskState, TaskStatus},
        gauges::ShardGauge,
    },
    node::{
        audit::{Finding, ShardHash, Violation},
        events::{
            ClusterEvent, EVENTS_KEPT, EventId, Fault, FaultChange, Feed, InvalidEventId, LeaderChange, MemberChange,
            MemberSeen, News, STANDING_MAX, ShardSeen, Snapshot as ClusterSnapshot,
        },
        faults::{
            FAULT_DURATION_MAX, FAULTS_MAX, FaultDirection, FaultError, FaultKind, FaultPath, FaultStatus, FaultSwitch,
        },
        types::{CutLink, MemberStatus, NodeStatus, Phase, ShardProblem, ShardStatus},
    },
    replica::{
        applied::dead_letters::{EffectId, InvalidEffectId},
        applied_entries::LogPlace,
        changed_entities::Changed,
        integrity::{
            running_hash::{Mark, StateHash},
            standing::{Bar, Refill},
        },
        lists::IndexSet,
        registry::{TaskContext, TaskError},
        tap::{Tap, Tapped},
        task_queue::TaskQueue,
    },
    replication::RowSum,
    request::{Consistency, Idempotency, Receipt, Unavailable},
    resharding::{GrowError, Growth, GrowthPlan, MemberNeeds, MoveStatus, MoveStep},
    services::{ChangesOf, KeptReplyError, OwnedShard, OwnerService},
};
pub use builder::{Builder, Environment, StartError};
pub use entity_ref::{EntityRef, EventsError, Settling};
pub use extension::{Extension, NodeHandle};
pub use handle::Cluster;
pub use hosted_ref::HostedRef;
pub use leaving::{Removal, RemoveError};
pub use lists::{Listed, Listing};
pub use quorate_entity::Place;
pub use receipt::{InvalidReceipt, ReceiptStatus, Verdict};
pub use shard_feed::ShardFeed;

/// The types of the inspector, for operators' routes. They are no API.
#[doc(hidden)]
pub mod inspector {
    pub use crate::{
        inspection::{
            Inspector, JsonEvent, Pending,
            entities::{PendingTell, PendingTimer, Refusals},
        },
        replica::applied::{ListedId, RejectedTell},
    };
}
