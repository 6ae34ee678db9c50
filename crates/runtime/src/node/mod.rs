//! One node: its parts, its start and its stop.
//!
//! Each part owns its state, and holds handles only of the parts below it. No part holds the [`Node`]: the Tokio task
//! of `stop` keeps it alive until it has stopped.

mod agreements;
pub mod audit;
mod directory;
pub mod events;
mod every_second;
pub mod faults;
pub mod last_work;
mod lifecycle;
mod membership;
mod peer_requests;
mod peers;
mod replicas;
mod running;
mod start;
mod status;
mod stop;
pub mod types;

pub use self::{
    membership::restart::OpenEmpty,
    running::Node,
    start::{Engines, OpenGossip, OpenLinks},
};
