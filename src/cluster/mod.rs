//! [`Cluster`], its [`Builder`], and the types of their methods.

mod actors;
mod app;
mod builder;
mod handle;
#[cfg(feature = "http")]
mod overlay;
#[cfg(feature = "http")]
mod routes;
#[cfg(feature = "http")]
pub(crate) mod serve;
#[cfg(feature = "http")]
mod waiting;

pub use actors::Placed;
pub use app::{App, app};
pub use builder::Builder;
pub use handle::Cluster;
pub use quorate_net::transport::memory::Network;
pub(crate) use quorate_runtime::Builder as AppBuilder;
pub use quorate_runtime::Cluster as Handle;
pub use quorate_runtime::cluster::{
    Answer, AskError, AskOptions, ChangeKind, Changed, ChangesOf, Clock, ClockHand, Consistency, DeadEffect,
    DeadLetterStatus, EffectId, EntityRef, EventsError, Extension, FeedBatch, FeedChange, FeedCursor, FeedError,
    FeedEvent, FeedJson, FeedOptions, FeedPage, FeedPart, FeedSettings, FeedStatus, GrowError, Growth, GrowthPlan,
    Held, HoldError, Hosted, HostedRef, Hosting, Idempotency, Listed, Listing, MemberNeeds, MemberStatus, MoveStatus,
    MoveStep, NodeHandle, OwnedShard, OwnerService, Page, Receipt, ReceiptStatus, Recorded, ResolveError, Resolved,
    Settling, ShardFeed, Snapshot, StartError, Tap, Tapped, TaskContext, TaskError, TaskQueue, TaskState, TaskStatus,
    Unavailable, Verdict,
};
#[cfg(feature = "http")]
pub use serve::ServeError;

/// The types of [`Handle::backup`], [`Handle::restore`] and [`Builder::salvage`].
pub mod backup {
    pub use quorate_runtime::cluster::backup::{
        Backup, BackupHeader, BackupReader, BrokenOff, Coverage, DamagedBackup, RestoreError, RestoredBackup, Salvage,
        SalvageError, SalvagedShard, Section,
    };
}
