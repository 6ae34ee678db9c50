//! Released names and stored forms that the shop converts at its boundary, and the support for localstripe.

pub(crate) mod localstripe;
pub(crate) mod order;
pub mod orders;
pub(crate) mod stock;
