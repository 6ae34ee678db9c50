//! Decides a command on a copy of an entity's state. Nothing is stored, and no effect is sent.

use quorate_entity::{Context, Decision, Entity};
use quorate_runtime::cluster::{AskError, Cluster, Consistency};

/// The reply that the entity would give now, and its present version.
pub async fn reply<E: Entity>(
    cluster: &Cluster,
    id: &str,
    command: E::Command,
) -> Result<(E::Reply, u64), AskError<E::Rejection>> {
    let found = cluster.entity::<E>(id).state(Consistency::Linearizable).await?;
    let context = Context { id, version: found.version, now_ms: cluster.now_ms(), random: 0 };
    match E::decide(&found.state, command, &context) {
        Decision::Accept { reply, .. } => Ok((reply, found.version)),
        Decision::Reject(rejection) => Err(AskError::Rejected(rejection)),
    }
}
