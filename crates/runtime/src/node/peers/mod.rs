//! What a node knows about the other nodes: their addresses, their gossip, their clocks and their processes.

pub mod addresses;
pub mod clocks;
pub mod distance;
pub mod gossip;
pub mod processes;
pub mod roster;
