//! Released names that the routes no longer use, and the support for localstripe.

pub(crate) mod localstripe;
pub mod orders;
pub(crate) mod stock;
