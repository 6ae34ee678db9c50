//! [`Cluster`], its [`Builder`], and the types of their methods.

mod app;
mod builder;
mod handle;
#[cfg(feature = "http")]
mod routes;
#[cfg(feature = "http")]
pub(crate) mod serve;

#[allow(deprecated)]
pub use crate::deprecated::nested::Surroundings;
pub use app::{App, app};
pub use builder::Builder;
pub use handle::Cluster;
pub use quorate_net::transport::memory::Network;
pub use quorate_runtime::cluster::*;
/// The runtime's side of [`Builder`] and [`Cluster`], for crates that depend on `quorate-runtime` alone. `From`
/// converts them without loss.
pub use quorate_runtime::{Builder as AppBuilder, Cluster as AppCluster};
#[cfg(feature = "http")]
pub use serve::ServeError;
