//! The parts that the routes of every app use: the state, requests, responses and problems.

pub mod body;
pub mod change;
pub mod conditions;
mod draining;
pub mod extract;
pub mod headers;
mod idempotency_key;
pub mod identity;
pub mod lists;
pub(crate) mod memory;
pub(crate) mod notes;
pub(crate) mod peer;
pub mod problem;
pub mod reply;
pub mod resource;
pub mod rights;
pub mod schemas;
pub mod sse;
mod state;
pub mod table;
pub mod time;

pub use draining::Draining;
pub use idempotency_key::IdempotencyKey;
pub use state::Api;
pub(crate) use state::Texts;
