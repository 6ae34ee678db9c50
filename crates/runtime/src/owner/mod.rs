//! The path of a command at a shard's owner: it decides commands, proposes the changes, and delivers their effects.
//!
//! ```text
//! ShardHost ─▶ Owner ─▶ entities: decide ─▶ proposer ─▶ replication
//!                           ▲                               │ committed and applied
//!                           └── delivery · timers · jobs ◀──┘
//! ```
//!
//! OWN-TERM-FIRST: a session starts only after the replica has applied an entry of the owner's term. It ends with the
//! term, and its actors are discarded with it.
//!
//! Backups, the feed and the other parts above this module keep their state in [`Attached`].

mod attached;
mod delivery;
mod drain;
mod entities;
pub mod failures;
mod host;
pub mod jobs;
mod lifecycle;
mod lost;
mod other_shards;
mod outbox;
mod proposer;
mod received;
mod retry_limit;
mod session;
mod spawner;
mod threads;
mod timers;
pub mod unreadable;
mod uptime;

pub use attached::Attached;
pub use drain::{DRAIN_MAX, FINISH_MAX, InProgress};
pub use entities::RETENTION_KEY;
pub use host::ShardHost;
pub use lifecycle::{Owner, Setup, Surroundings};
pub use other_shards::OtherShards;
pub use proposer::Pause;
pub use session::Session;
pub use spawner::Spawner;
pub use threads::Threads;
