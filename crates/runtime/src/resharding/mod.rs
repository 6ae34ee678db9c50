//! Moves to more shards: the catalog's owner leads one, and the owners of the old shards send their rows.

pub mod coordinator;
mod estimate;
mod pace;
pub mod resources;
mod sender;
pub mod shard;
