//! Declares this node's build of the app to the catalog, and the forms that it has stored.
//!
//! A node reports a form within a second after it has stored it, and not before, so that no write depends on the
//! catalog's quorum. For that second, `status` may still call the way back open.

use crate::{
    catalog::Command,
    features::Feature,
    node::every_second::{every_second, next_check},
    owner::OtherShards as _,
    routing::InCluster,
};

/// Runs until the node stops.
pub async fn declare(member: InCluster) {
    let (router, registry) = (&member.router, member.router.registry());
    let (mut tick, mut links) = (every_second(), member.watch_links());
    while next_check(&mut tick, &mut links).await {
        let stored = router.stored_builds();
        if !registry.has_app_types() && stored.of(member.node).is_none() {
            continue;
        }
        let declared = registry.declared_build();
        if stored.is_changed_by(member.node, &declared) && router.supports(Feature::Rollouts) {
            // The view shows whether this has succeeded.
            _ = member.ask_catalog(&Command::DeclareBuild(member.node, declared)).await;
        }
    }
}
