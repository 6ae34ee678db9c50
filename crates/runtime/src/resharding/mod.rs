//! Resharding: the catalog's owner leads it, and the owners of the old shards send their rows.

mod control;
pub mod coordinator;
mod estimate;
mod pace;
pub mod resources;
mod sender;
pub mod shard;

pub use control::{GrowError, Growth, GrowthPlan, MemberNeeds, MoveStatus, MoveStep, Resharding};
