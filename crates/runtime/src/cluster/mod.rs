//! The public interface of the runtime: [`Cluster`], its builder, and references to entities.
//!
//! This module holds only what an app calls. The daemon behind the handle is in `node`.

mod actors;
mod advance;
pub mod backup;
pub(crate) mod builder;
mod certificates;
mod entity_ref;
mod extension;
mod feed;
mod growth;
mod handle;
mod hold;
mod inspection;
#[doc(hidden)]
pub mod inspector;
mod leaving;
pub(crate) mod lists;
pub(crate) mod own_runtime;
mod owner_requests;
mod ownership;
mod receipt;
mod replicas;
#[doc(hidden)]
pub mod rollout;
mod settings;
mod steps;
#[cfg(test)]
mod tests;
mod tokens;
mod types;
pub(crate) mod upkeep;

pub use crate::{
    clock::{Clock, ClockHand},
    comparison::requests::{ComparedRows, ReplicaStatus},
    feed::{
        changes::{ChangeKind, FeedChange, FeedEvent, FeedJson},
        messages::FeedError,
    },
    hosted::{Hosted, Hosting},
    inspection::{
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
        lists::{IndexSet, IndexWalk},
        registry::{TaskContext, TaskError},
        tap::{Tap, Tapped},
        task_queue::TaskQueue,
    },
    replication::RowSum,
    services::{ChangesOf, KeptReplyError, OwnedShard, OwnerService},
};
pub use actors::HostedRef;
pub use builder::{Builder, Environment, StartError};
pub use entity_ref::{EntityRef, EventsError, Settling};
pub use extension::{Extension, NodeHandle};
pub use feed::{
    FEED_LIMIT_MAX, FEED_WAIT_MAX, FeedBatch, FeedCursor, FeedOptions, FeedPage, FeedPart, FeedSettings, FeedStatus,
    ShardFeed,
};
pub use growth::{GrowError, Growth, GrowthPlan, MemberNeeds, MoveStatus, MoveStep};
pub use handle::Cluster;
pub use hold::{HOLD_WAIT_MAX, Held, HoldError, HoldStatus};
pub use inspection::{Page, ResolveError, Resolved};
pub use leaving::{Removal, RemoveError};
pub use lists::{Listed, Listing};
pub use quorate_entity::Place;
pub use receipt::{InvalidReceipt, ReceiptStatus, Verdict};
pub use replicas::RefillError;
pub use types::{
    Answer, AskError, AskOptions, Consistency, EntityStatus, Idempotency, Receipt, Recorded, Snapshot, Unavailable,
};
