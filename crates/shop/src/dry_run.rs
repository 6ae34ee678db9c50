//! Dry runs: a command is decided on a copy of an entity's state. Nothing is stored, and no effect is sent.

use axum::{extract::FromRequestParts, http::request::Parts};
use quorate_entity::{Context, Decision, Entity};
use quorate_http::{
    auth::audit::note_dry_run,
    extract::Params,
    problem::{Code, Problem},
};
use quorate_runtime::cluster::{AskError, Cluster, Consistency, Snapshot};
use utoipa::IntoParams;

/// The query parameter `dry_run`. It takes the query away, so that the extractors after it find none.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DryRun {
    /// Change nothing, and answer with the order as it would be, and with `would_refund`.
    #[param(required = false)]
    pub dry_run: bool,
}

impl<S: Sync> FromRequestParts<S> for DryRun {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let mut params = Params::of(&parts.uri)?;
        let dry_run = params.flag("dry_run")?;
        params.finish()?;
        if dry_run {
            note_dry_run();
        }
        parts.uri = parts.uri.path().parse().map_err(|_| Problem::new(Code::Internal, "the path is not a URI"))?;
        Ok(Self { dry_run })
    }
}

/// The present state of an entity, and the reply that it would give.
pub async fn reply<E: Entity>(
    cluster: &Cluster,
    id: &str,
    command: E::Command,
) -> Result<(Snapshot<E::State>, E::Reply), AskError<E::Rejection>> {
    let found = cluster.entity::<E>(id).state(Consistency::Linearizable).await?;
    let context = Context { id, version: found.version, now_ms: cluster.now_ms(), random: 0 };
    match E::decide(&found.state, command, &context) {
        Decision::Accept { reply, .. } => Ok((found, reply)),
        Decision::Reject(rejection) => Err(AskError::Rejected(rejection)),
    }
}
