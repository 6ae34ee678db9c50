//! Starts a node with the apps of the command.

use crate::{Cluster, config::Loaded, shop::Shop, work::Work};
use quorate_runtime::cluster::StartError;

/// Starts a node with all apps of this package.
pub(super) async fn start(loaded: Loaded, allow_faults: bool) -> Result<Cluster, StartError> {
    let mut builder = loaded.into_builder().app(Shop::new()).app(Work::new());
    if allow_faults {
        tracing::warn!(
            "this node was started with --allow-faults: every client of its HTTP interface can inject faults"
        );
        builder = builder.allow_faults();
    }
    builder.start().await
}
