//! Old names inside of modules and types that still exist.

use crate::{Builder, Cluster, Config, cluster::Environment};

/// The environment of a simulated node.
#[deprecated(note = "use `quorate::cluster::Environment`")]
pub type Surroundings = Environment;

impl Cluster {
    /// One node in this process, in an environment that the caller provides.
    #[deprecated(note = "use `Cluster::simulated`")]
    pub fn surrounded(config: Config, environment: Environment) -> Builder {
        Self::simulated(config, environment)
    }
}

/// The HTTP client of the command line.
#[cfg(feature = "cli")]
#[deprecated(note = "use `quorate_client::node`")]
pub mod http {
    pub use quorate_client::node::{
        Answer, Client, Connection, Download, Error, Response, base_url, member_url, segment,
    };
}
