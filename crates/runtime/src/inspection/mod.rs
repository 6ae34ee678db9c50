//! The requests of operators about a shard's effects, entities and actors, the hold of a cluster, and the owner's
//! metrics.

pub mod actors;
pub mod consumers;
pub mod effects;
pub mod entities;
pub mod gauges;
pub mod hold;
