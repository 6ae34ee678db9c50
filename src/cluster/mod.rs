//! [`Cluster`], its [`Builder`], and the types of their methods.

mod actors;
mod app;
mod builder;
mod handle;
#[cfg(feature = "http")]
mod routes;
#[cfg(feature = "http")]
pub(crate) mod serve;
#[cfg(feature = "http")]
mod waiting;

#[allow(deprecated)]
pub use crate::compat::nested::Surroundings;
pub use actors::Placed;
pub use app::{App, app};
pub use builder::Builder;
pub use handle::Cluster;
pub use quorate_net::transport::memory::Network;
pub use quorate_runtime::cluster::{
    Answer, AskError, AskOptions, Bar, ChangeKind, Changed, ChangesOf, Clock, ClockHand, ClusterEvent, ClusterSnapshot,
    ComparedRows, Consistency, CutLink, DeadEffect, DeadLetterStatus, EVENTS_KEPT, EffectId, EntityRef, EntityStatus,
    Environment, EventId, EventsError, Extension, FAULT_DURATION_MAX, FAULTS_MAX, FEED_LIMIT_MAX, FEED_WAIT_MAX, Fault,
    FaultChange, FaultDirection, FaultError, FaultKind, FaultPath, FaultStatus, FaultSwitch, Feed, FeedBatch,
    FeedChange, FeedCursor, FeedError, FeedEvent, FeedJson, FeedOptions, FeedPage, FeedPart, FeedSettings, FeedStatus,
    Finding, GrowError, Growth, GrowthPlan, HOLD_WAIT_MAX, Held, HoldError, HoldStatus, Hosted, HostedRef, Hosting,
    Idempotency, InvalidEffectId, InvalidEventId, InvalidReceipt, KeptReplyError, LeaderChange, Listed, Listing,
    LogPlace, Mark, MemberChange, MemberNeeds, MemberSeen, MemberStatus, MoveStatus, MoveStep, News, NodeHandle,
    NodeStatus, OwnedShard, OwnerService, Page, Phase, Place, Receipt, ReceiptStatus, Recorded, Refill, RefillError,
    Removal, RemoveError, ReplicaStatus, ResolveError, Resolved, RowSum, STANDING_MAX, Settling, ShardFeed, ShardHash,
    ShardProblem, ShardSeen, ShardStatus, Snapshot, StartError, StateHash, Tap, Tapped, TaskContext, TaskError,
    TaskQueue, TaskState, TaskStatus, Unavailable, Verdict, Violation, backup,
};
#[doc(hidden)]
pub use quorate_runtime::cluster::{IndexSet, IndexWalk, ShardGauge};
/// The runtime's side of [`Builder`] and [`Cluster`], for crates that depend on `quorate-runtime` alone. `From`
/// converts them without loss.
pub use quorate_runtime::{Builder as AppBuilder, Cluster as AppCluster};
#[cfg(feature = "http")]
pub use serve::ServeError;
