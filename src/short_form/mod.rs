//! The code that the output of `#[quorate::entity]` calls.

#[cfg(feature = "http")]
pub mod http;
pub mod probe;
pub mod unpack;
