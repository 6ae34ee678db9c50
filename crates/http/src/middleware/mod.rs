//! The layer around the routes, and the responses to requests without a route.

pub mod admission;
pub mod cors;
pub mod fallback;
pub mod memory;
mod outcome;
pub mod own;
pub mod request;
