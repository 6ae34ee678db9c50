//! Finds the owner of an entity, on this node or another one, and sends requests to it.

mod actors;
mod backup;
mod forwarding;
mod inspection;
mod lists;
mod rollout;
mod router;
mod tells;

pub use inspection::Renew;
pub use router::{Measure, Router, Routes};
