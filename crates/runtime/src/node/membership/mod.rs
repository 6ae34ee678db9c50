//! How a node becomes a member of its cluster and stays one, and how it lets other nodes do so.

pub mod down_members;
pub mod follower;
pub mod introductions;
pub mod readiness;
pub mod restart;
pub mod starts;
