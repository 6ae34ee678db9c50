//! The layer around the routes, and the responses to requests without a route.

pub mod cors;
pub mod fallback;
pub mod request;
