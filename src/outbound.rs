//! The section `[outbound]`: the authorities that a node trusts for card gateways and webhook receivers.

pub use quorate_client::outbound::{Options, Trust};
