//! Released types that the routes no longer use.

pub mod orders;
pub(crate) mod stock;
