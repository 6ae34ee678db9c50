//! HTTP clients: one for the nodes of a cluster, and one for card gateways and webhook receivers.

#![warn(missing_docs)]

pub mod node;
pub mod outbound;
