//! Keeps this node's copy of the stored access tokens current. It waits at the catalog's owner, so neither this node's
//! disk nor a replica that is behind can delay a revocation.

use crate::{catalog::KnownTokens, request::Consistency, routing::InCluster};
use std::{sync::Arc, time::Duration};

const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Anybody can send unknown tokens, so this limits the reads that they cause. One read serves all requests that wait.
const CONFIRMATION_PAUSE: Duration = Duration::from_millis(10);

/// Runs until the node stops.
pub(super) async fn follow(member: InCluster, tokens: Arc<KnownTokens>) {
    tokens.wanted.notified().await;
    futures::future::join(follow_changes(&member, &tokens), confirm_on_request(&member, &tokens)).await;
}

async fn follow_changes(member: &InCluster, tokens: &KnownTokens) {
    loop {
        let known = tokens.version();
        match member.changed_catalog(known).await {
            Some(view) if view.version >= known => tokens.update(&view),
            _ => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }
}

async fn confirm_on_request(member: &InCluster, tokens: &KnownTokens) {
    loop {
        tokens.confirmation_wanted.notified().await;
        while !confirm(member, tokens).await {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        tokio::time::sleep(CONFIRMATION_PAUSE).await;
    }
}

/// Returns false if the catalog's owner has not answered.
async fn confirm(member: &InCluster, tokens: &KnownTokens) -> bool {
    let read = tokens.begin_read();
    // A restore stores its tokens before it ends, so this comes before the read.
    let is_restoring = member.router.hosts().iter().any(|host| host.machine().is_restoring());
    let Some(view) = member.read_catalog(Consistency::Linearizable).await else { return false };
    tokens.update(&view);
    tokens.end_read(read, is_restoring);
    true
}
