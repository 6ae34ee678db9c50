//! Released types that the routes no longer use.

pub mod orders;
