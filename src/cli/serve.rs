//! Starts a node with the apps of the command.

use crate::{Cluster, Config, shop::Shop, work::Work};
use quorate_runtime::cluster::StartError;

/// Starts a node with all apps of this package.
pub(super) async fn start(config: Config, owner_priority: u32, allow_faults: bool) -> Result<Cluster, StartError> {
    let mut builder = Cluster::builder(config).owner_priority(owner_priority).app(Shop::new()).app(Work::new());
    if allow_faults {
        tracing::warn!(
            "this node was started with --allow-faults: every client of its HTTP interface can inject faults"
        );
        builder = builder.allow_faults();
    }
    builder.start().await
}
