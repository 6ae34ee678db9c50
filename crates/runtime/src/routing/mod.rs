//! Finds the owner of an entity, on this node or another one, and sends requests to it.

mod commands;
mod forwarding;
mod member;
mod reads;
pub mod request;
mod requests;
mod rollout;
mod router;
pub mod shard_requests;

pub use member::{InCluster, KnownView};
pub use request::{Handler, Receiver, Refusal, Request, Tags};
pub use requests::Renew;
pub use router::{Router, Routes, pause};
