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
pub(crate) mod audit;
pub mod backup;
pub(crate) mod changed_entities;
pub(crate) mod dead_letters;
pub(crate) mod digest;
pub(crate) mod entry;
pub(crate) mod generations;
pub(crate) mod hold;
pub(crate) mod keys;
pub(crate) mod lists;
pub(crate) mod machine;
pub(crate) mod moving;
pub mod options;
pub(crate) mod overlay;
#[cfg(test)]
mod read_barrier_tests;
pub(crate) mod registry;
#[cfg(test)]
mod replication_tests;
pub(crate) mod running_hash;
pub(crate) mod samples;
mod scan;
pub(crate) mod snapshot;
pub(crate) mod standing;
mod stopped;
pub(crate) mod tap;
pub(crate) mod task_queue;

pub use applied::checkpointed_index;
pub use applied_entries::LogPlace;
pub use audit::Broken;
pub use dead_letters::{EffectId, InvalidEffectId};
pub use lists::{ENTRIES_MAX, ListEntry, ListPart, ListQuery, ListRequest};
pub use machine::{Found, ShardMachine};
pub use options::Options;
#[doc(hidden)]
pub use registry::reading::StateReading;
pub use registry::{Registry, TaskContext, TaskError, typed_handler};
pub use running_hash::{Compared, Mark, StateHash};
pub use tap::{Tap, Tapped};
pub use task_queue::TaskQueue;
