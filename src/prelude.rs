//! The names that most programs need: `use quorate::prelude::*`.

#[cfg(feature = "program")]
pub use crate::Program;
#[cfg(feature = "http")]
pub use crate::http::{
    IdempotencyKey,
    problem::{Code, Problem},
};
#[cfg(feature = "shop")]
pub use crate::shop::Shop;
#[cfg(feature = "work")]
pub use crate::work::Work;
pub use crate::{
    calls::WorldCalls as _,
    cluster::{
        App, AskError, AskOptions, Builder, Cluster, Consistency, EntityRef, Hosted, Hosting, Idempotency, Listing,
        Placed, TaskContext, TaskError, TaskQueue, Unavailable,
    },
    config::Config,
    entity::{Context, Decision, Draft, Effect, Entity, NoReply, Replies, Row, TaskOutcome},
    testing::World,
};
