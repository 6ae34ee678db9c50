//! The feed of committed changes.

pub mod changes;
pub mod messages;
mod position;
mod reader;
pub mod shard;
mod show;

pub use position::Position;
