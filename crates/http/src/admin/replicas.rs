//! The routes that show which replicas are wrong, and that let an operator name one.

use crate::{
    api::{
        Api,
        change::Change,
        extract::Params,
        problem::{Code, Problem},
        reply::List,
        schemas::ProblemResponse,
        time::rfc3339,
    },
    routes,
    routes::Routes,
};
use axum::{
    Json,
    extract::{Path, State},
    http::Uri,
};
use quorate_entity::{NodeId, ShardId};
use quorate_runtime::{
    Cluster,
    cluster::{Refill, RefillError, ReplicaStatus, RowSum},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![replicas, refill]
}

/// A replica, compared with the other replicas of its shard.
#[derive(Serialize, ToSchema)]
#[schema(as = Replica)]
pub struct ReplicaView {
    /// The catalog has the number 65535.
    #[schema(value_type = u16)]
    shard: ShardId,
    /// The name of the node that has it.
    node: String,
    #[schema(inline)]
    state: ReplicaState,
    /// For `barred`: the finding.
    reason: Option<String>,
    #[schema(format = DateTime)]
    barred_at: Option<String>,
    /// The names of the nodes whose replicas differ from this one.
    differs_from: Vec<String>,
    /// The last comparison of all its rows. No value before the first one since the node started.
    #[schema(inline)]
    compared: Option<ComparedView>,
    /// The last time that its rows were replaced because they were wrong.
    #[schema(inline)]
    last_refill: Option<RefillView>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ReplicaState {
    /// No replica is known to differ from it, or a majority agrees with it.
    Sound,
    /// It is wrong. It serves nothing, and waits for its refill.
    Barred,
    /// It differs from another replica, and no majority agrees with either. An operator must choose.
    Disputed,
}

#[derive(Serialize, ToSchema)]
struct ComparedView {
    #[schema(format = DateTime)]
    at: String,
    /// The log entry after which the rows were read.
    index: u64,
    #[serde(flatten)]
    #[schema(inline)]
    rows: RowsView,
}

#[derive(Serialize, ToSchema)]
struct RefillView {
    #[schema(format = DateTime)]
    at: String,
    /// The finding that barred the replica.
    reason: String,
    /// The last entry that the old rows had applied, and their running hash.
    old_index: u64,
    old_hash: String,
    #[schema(inline)]
    old_rows: RowsView,
    #[schema(inline)]
    new_rows: RowsView,
}

#[derive(Serialize, ToSchema)]
struct RowsView {
    rows: u64,
    /// 16 hexadecimal digits.
    checksum: String,
}

/// Names the replica to refill.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"node": "n2"}))]
pub struct RefillReplica {
    /// The name of the node that gets this request. It keeps a load balancer from choosing the replica.
    node: String,
}

/// List the replicas of all shards, and the results of their comparisons.
///
/// The list has the replicas on this node, and on the members that answer it within a second.
#[utoipa::path(
    get, operation_id = "list_replicas", path = "/admin/v1/replicas", tag = "administration",
    responses(
        (status = 200, description = "The replicas, by shard and node", body = List<ReplicaView>),
        (status = 400, response = ProblemResponse),
    )
)]
pub async fn replicas(State(api): State<Api>, uri: Uri) -> Result<Json<List<ReplicaView>>, Problem> {
    Params::none(&uri)?;
    Ok(Json(views(&api.cluster, |_| true).await))
}

/// Bar this node's replica of a shard, so that it is refilled from the shard's owner.
///
/// Its present rows are deleted. Use it for the wrong replicas when replicas differ and no majority agrees.
#[utoipa::path(
    put, operation_id = "refill_replica", path = "/admin/v1/replicas/{shard}/refill", tag = "administration",
    params(("shard" = u16, Path, description = "The shard's number", minimum = 0, maximum = 65535, example = 0)),
    request_body = RefillReplica,
    responses(
        (status = 200, description = "The replica is barred. These are the shard's replicas", body = List<ReplicaView>),
        (status = 404, response = ProblemResponse), (status = 409, response = ProblemResponse),
    )
)]
pub async fn refill(
    Path(shard): Path<String>,
    change: Change<RefillReplica>,
) -> Result<Json<List<ReplicaView>>, Problem> {
    change.conditions.refuse_version("a replica has no version")?;
    let shard = ShardId(shard.parse().map_err(|_| Problem::new(Code::NotFound, "there is no shard with this number"))?);
    let cluster = &change.api.cluster;
    if change.value.node != cluster.name() {
        let detail = format!("this is node {}; send the request to the node whose replica is wrong", cluster.name());
        return Err(Problem::new(Code::Conflict, detail));
    }
    cluster.refill(shard).await?;
    Ok(Json(views(cluster, |replica| replica.shard == shard).await))
}

async fn views(cluster: &Cluster, keep: impl Fn(&ReplicaStatus) -> bool) -> List<ReplicaView> {
    let (replicas, members) = (cluster.replicas().await, cluster.members());
    let name = |node: NodeId| {
        members.iter().find(|member| member.node == node).map_or_else(|| node.to_string(), |member| member.name.clone())
    };
    let view = |replica: ReplicaStatus| ReplicaView {
        shard: replica.shard,
        node: name(replica.node),
        state: match (&replica.bar, replica.is_disputed) {
            (Some(_), _) => ReplicaState::Barred,
            (None, true) => ReplicaState::Disputed,
            (None, false) => ReplicaState::Sound,
        },
        barred_at: replica.bar.as_ref().map(|bar| rfc3339(bar.since_ms)),
        reason: replica.bar.map(|bar| bar.reason),
        differs_from: replica.differs_from.into_iter().map(name).collect(),
        compared: replica.compared.map(|compared| ComparedView {
            at: rfc3339(compared.at_ms),
            index: compared.index,
            rows: compared.rows.into(),
        }),
        last_refill: replica.last_refill.map(RefillView::from),
    };
    List { data: replicas.into_iter().filter(keep).map(view).collect(), has_more: false }
}

impl From<Refill> for RefillView {
    fn from(Refill { bar, at_ms, old_rows, new_rows, .. }: Refill) -> Self {
        Self {
            at: rfc3339(at_ms),
            reason: bar.reason,
            old_index: bar.hash.index,
            old_hash: format!("{:016x}", bar.hash.hash),
            old_rows: old_rows.into(),
            new_rows: new_rows.into(),
        }
    }
}

impl From<RowSum> for RowsView {
    fn from(sum: RowSum) -> Self {
        Self { rows: sum.rows, checksum: format!("{:016x}", sum.checksum) }
    }
}

impl From<RefillError> for Problem {
    fn from(error: RefillError) -> Self {
        match error {
            RefillError::Unavailable(unavailable) => unavailable.into(),
            RefillError::NoReplica(_) => Self::new(Code::NotFound, error.to_string()),
            _ => Self::new(Code::Conflict, error.to_string()),
        }
    }
}
