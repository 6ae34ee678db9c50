//! The route that makes this node the owner of its shards, so that a test can read through its replicas.

use crate::{
    api::{
        change::Change,
        problem::{Code, Problem},
        schemas::ProblemResponse,
    },
    routes,
    routes::Routes,
};
use axum::Json;
use quorate_entity::ShardId;
use quorate_runtime::cluster::FAULT_DURATION_MAX;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![take_shards]
}

/// Makes a node the owner of its shards.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"duration_ms": 10_000}))]
pub struct TakeShards {
    /// After this time, the shards return to their preferred owners.
    #[schema(minimum = 1, maximum = 600_000)]
    duration_ms: u64,
}

/// The shards that a node has taken.
#[derive(Serialize, ToSchema)]
pub struct TakenShards {
    /// Their numbers, in ascending order.
    #[schema(value_type = Vec<u16>)]
    shards: Vec<ShardId>,
}

/// Make this node the owner of every shard that it has a voting replica of.
///
/// Linearizable reads then show the data of this node's replicas. Like a fault, it needs `--allow-faults`. The response
/// is 503 if an owner has not handed its shard over within 10 s. The node may then own some of the shards.
#[utoipa::path(
    put, operation_id = "take_shards", path = "/admin/v1/ownership", tag = "administration",
    request_body = TakeShards,
    responses(
        (status = 200, description = "This node owns these shards", body = TakenShards),
        (status = 403, response = ProblemResponse),
    )
)]
pub async fn take_shards(change: Change<TakeShards>) -> Result<Json<TakenShards>, Problem> {
    let cluster = &change.api.cluster;
    cluster.faults()?;
    change.conditions.refuse_version("ownership has no version")?;
    let keep = Duration::from_millis(change.value.duration_ms);
    if keep.is_zero() || keep > FAULT_DURATION_MAX {
        let detail = format!("must be from 1 to {}, is {}", FAULT_DURATION_MAX.as_millis(), change.value.duration_ms);
        return Err(Problem::field(Code::ValidationFailed, "duration_ms", detail));
    }
    Ok(Json(TakenShards { shards: cluster.take_shards(keep).await? }))
}
