//! The part of a shard that runs on every replica: it applies the committed log to the state.
//!
//! ```text
//! committed entry ─▶ ShardMachine ─▶ AppliedState ─▶ Overlay ─▶ storage
//!                                   refuses duplicates, folds events, adds effects to the outbox
//! ```
//!
//! GAPLESS: a change contains the version that it was decided on, and apply refuses it if the entity has another one.
//! Replicas that applied the same entries have the same state: nothing here reads a clock or a random number.

pub(crate) mod applied;
pub(crate) mod applied_entries;
pub(crate) mod changed_entities;
pub(crate) mod entry;
pub(crate) mod generations;
pub(crate) mod integrity;
pub(crate) mod lists;
pub(crate) mod machine;
#[cfg(test)]
pub(crate) mod observed_storage;
pub mod options;
#[cfg(test)]
mod read_barrier_tests;
pub(crate) mod registry;
#[cfg(test)]
mod replication_tests;
pub(crate) mod rows;
pub(crate) mod tap;
pub(crate) mod task_queue;
pub(crate) mod transfer;

pub use applied::checkpointed_index;
pub use applied::dead_letters::{EffectId, InvalidEffectId};
pub use applied_entries::LogPlace;
pub use integrity::audit::Broken;
pub use integrity::running_hash::{Compared, Mark, StateHash};
pub use lists::{ENTRIES_MAX, ListEntry, ListPart, ListQuery, ListRequest};
pub use machine::{Found, ShardMachine};
pub use options::Options;
pub use registry::{Registry, TaskContext, TaskError, typed_handler};
pub use tap::{Tap, Tapped};
pub use task_queue::TaskQueue;
pub use transfer::backup;
