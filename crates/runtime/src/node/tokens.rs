//! Keeps this node's copy of the stored access tokens current. It waits at the catalog's owner, so neither this node's
//! disk nor a replica that is behind can delay a revocation.

use super::parts::InCluster;
use crate::catalog::KnownTokens;
use std::{sync::Arc, time::Duration};

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Runs until the node stops.
pub(super) async fn follow(member: InCluster, tokens: Arc<KnownTokens>) {
    tokens.wanted.notified().await;
    loop {
        let known = tokens.version();
        match member.changed_catalog(known).await {
            Some(view) if view.version >= known => tokens.update(&view),
            _ => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }
}
