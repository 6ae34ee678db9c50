//! The requests of operators about a shard's effects, entities and actors, the hold of a cluster, and the owner's
//! metrics.

pub mod actors;
mod all_effects;
pub mod consumers;
pub mod effects;
pub mod entities;
pub mod gauges;
pub mod hold;
mod holding;
mod inspector;

pub use all_effects::{AllEffects, ResolveError, Resolved};
pub use holding::{HOLD_WAIT_MAX, Held, HoldError, HoldStatus, Holds};
pub use inspector::{Inspector, JsonEvent, Pending};
