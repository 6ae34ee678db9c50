//! The network of a cluster: links between its nodes, and gossip about its members.
//!
//! Both have an in-memory version for tests and simulations. [`impairment`] disturbs them on purpose.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::disallowed_methods))]

#[doc(hidden)]
pub mod __private;
pub mod files;
mod host_names;
pub mod impairment;
mod invalid;
pub mod membership;
pub mod transport;
pub mod yielding;

pub use invalid::Invalid;
