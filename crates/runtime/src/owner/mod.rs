//! The part of a shard that runs only on its owner: it decides commands, proposes the changes, and delivers their
//! effects.
//!
//! ```text
//! ShardHost ─▶ Session ─▶ EntityActor: decide ─▶ Proposer ─▶ replication
//!                 ▲                                              │ committed and applied
//!                 └──── outbox · timers · jobs ◀─── replica ◀────┘
//! ```
//!
//! OWN-TERM-FIRST: a session starts only after the replica has applied an entry of the owner's term. It ends with the
//! term, and its actors are discarded with it.

pub mod actor;
mod bulk_writes;
pub mod comparison;
pub mod consumers;
pub mod cut;
mod drain;
pub mod failures;
pub mod feed;
pub mod gauges;
pub mod hold;
pub mod host;
pub mod hosted;
pub mod inspection;
pub mod inspector;
pub mod jobs;
mod large_commands;
mod large_decisions;
mod lists;
mod local_tells;
pub mod moving;
mod other_shards;
mod outbox;
mod proposer;
mod received;
mod restorer;
mod retry_limit;
pub mod rollout;
mod scheduler;
pub mod services;
pub mod session;
mod spawner;
mod threads;
mod timers;
mod turns;
mod uptime;

pub use cut::{CutAnswer, CutAsk};
pub use drain::FINISH_MAX;
pub use host::{Parts, ShardHost};
pub use inspection::{Answer, Ask, ShardRequest};
pub use other_shards::OtherShards;
pub use services::Services;
pub use spawner::Spawner;
pub use threads::Threads;
