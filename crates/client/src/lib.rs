//! HTTP clients: one for the nodes of a cluster, and one for card gateways and webhook receivers.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::disallowed_methods))]

pub mod node;
pub mod outbound;
