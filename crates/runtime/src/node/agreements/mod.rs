//! The values that the members share through the catalog. A node declares its own, and follows those of the cluster.

pub mod builds;
pub mod common_protocol;
pub mod settings;
pub mod tokens;
